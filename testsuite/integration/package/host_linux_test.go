//go:build tools

package packaging

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// onHost runs a command in the repository and returns its output.
func onHost(t *testing.T, argv ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir = fleettest.RepoPath(t, ".")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%v\n%s", argv, out)
	return strings.TrimSpace(string(out))
}
