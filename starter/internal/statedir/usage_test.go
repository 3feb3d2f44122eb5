package statedir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/budget"
)

func TestCarryUsage_FollowsEachChangeOfTheSettingOnce(t *testing.T) {
	t.Parallel()
	d := At(t.TempDir())
	usageIn := func(dir string) (all []string) {
		for _, path := range budget.StateFiles(dir) {
			if text, err := os.ReadFile(path); err == nil {
				all = append(all, string(text))
			}
		}
		return all
	}
	require.NoError(t, os.Mkdir(d.Path(GatewayDir), DirMode))
	require.NoError(t, os.WriteFile(d.Path(GatewayDir, "budgets.json"), []byte("first"), FileMode))
	require.ErrorContains(t, d.CarryUsage(filepath.Join(os.DevNull, "typo")), "gateway.stateDir")

	custom := filepath.Join(t.TempDir(), "new")
	for range 2 {
		require.NoError(t, d.CarryUsage(custom))
		require.Equal(t, []string{"first"}, usageIn(custom))
	}
	require.NoError(t, os.WriteFile(filepath.Join(custom, "budgets.json"), []byte("second"), FileMode))
	require.NoError(t, d.CarryUsage(""))
	require.Contains(t, usageIn(d.Path(GatewayDir)), "second")
}
