package testcache

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// runProbe runs the package testdata/probe with a bare `go test`, and returns the output.
func runProbe(t *testing.T, probe string) string {
	t.Helper()
	isCount := func(flag string) bool { return strings.HasPrefix(flag, "-count=") }
	flags := slices.DeleteFunc(strings.Fields(os.Getenv("GOFLAGS")), isCount) // the gate turns the cache off
	cmd := exec.CommandContext(t.Context(), "go", "test", "./testdata/probe")
	cmd.Env = append(os.Environ(), "PROBE="+probe, "GOFLAGS="+strings.Join(flags, " "))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

func TestDisable_KeepsTestsThatUseProgramsOutOfTheCache(t *testing.T) {
	Disable()
	for probe, wantCached := range map[string]bool{
		"NoProgram":          true,
		"TemporalInTestMain": false,
		"BuildInTest":        false,
		"FleetInTest":        false,
	} {
		t.Run(probe, func(t *testing.T) {
			runProbe(t, probe)
			second := runProbe(t, probe)
			require.Equal(t, wantCached, strings.Contains(second, "(cached)"), second)
		})
	}
}
