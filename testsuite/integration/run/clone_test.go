//go:build tools

package run

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClone_RunsAfterTheCommandThatItsErrorNames(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	f.Run("egressfleet", "init", "--provider", "local")
	for _, ignored := range []string{"secrets", "state", "token"} {
		require.NoError(t, os.RemoveAll(f.Path(ignored)))
	}
	require.Contains(t, f.start("--", "true").awaitExit(125).Error, `"egressfleet init" makes the missing secrets`)

	f.Run("egressfleet", "init")
	f.start("--", "true").endWithoutPages()
}
