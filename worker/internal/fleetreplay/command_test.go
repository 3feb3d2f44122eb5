package fleetreplay

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// requireExit runs a command, and returns its output.
func requireExit(t *testing.T, want int, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if _, hasExited := errors.AsType[*exec.ExitError](err); !hasExited {
		require.NoError(t, err)
	}
	require.Equal(t, want, cmd.ProcessState.ExitCode(), "%s", out)
	return string(out)
}

func replayCommand(e *fleettest.Env, args ...string) *exec.Cmd {
	return e.Command(fleettest.WorkerProgram, append([]string{"replay"}, args...)...)
}

func TestCommand_FindsTheFleetOfItsFolder(t *testing.T) {
	t.Parallel()
	target := testsite.Hello(t).Secure
	f := fleettest.NewFolder(t, "--provider", "local", "--health-target", target.Listener.Addr().String())
	f.Trust(target)
	require.Contains(t, requireExit(t, 2, replayCommand(f.Env)), "is not running")

	// Only the environment of "up" has its ports and its keys. That of the command leads elsewhere.
	writeKey(t, f.Path("keys"), "first", "a")
	f.Setenv("EGRESSFLEET_CODEC_KEYS", "keys")
	up := f.StartFleet("up")
	unusedPort := strconv.Itoa(fleettest.Port(t))
	f.Vars = []string{"TEMPORAL_ADDRESS=127.0.0.1:" + unusedPort, "EGRESSFLEET_INSTALLATION=other"}
	require.NoError(t, os.Rename(f.Path("providers.yaml"), f.Path("providers.away")))

	out := requireExit(t, 0, replayCommand(f.Env))
	require.Regexp(t, `^replaying installation \S+ in namespace default of Temporal at 127.0.0.1:\d+ `, out)
	require.Regexp(t, `every open workflow replays: .*1 Installation, 1 Pool, .*\d Proxy`, out)

	fromElsewhere := replayCommand(f.Env, "--config", f.Path("egressfleet.yaml"))
	fromElsewhere.Dir = t.TempDir()
	requireExit(t, 0, fromElsewhere)

	writeKey(t, f.Path("wrong"), "first", "b")
	require.Contains(t, requireExit(t, 2, replayCommand(f.Env, "--codec-keys", "wrong")), "pool/default/default was not")

	requireExit(t, 0, replayCommand(f.Env, "--temporal-namespace", "default")) // with the folder's address and keys
	otherPort := strconv.Itoa(fleettest.Port(t))
	require.Contains(t, requireExit(t, 2, replayCommand(f.Env, "--temporal-port", otherPort)),
		"cannot connect to Temporal at 127.0.0.1:"+otherPort)

	fromBelow := func() *exec.Cmd {
		cmd := replayCommand(f.Env)
		cmd.Dir = f.Path("keys")
		return cmd
	}
	require.Contains(t, requireExit(t, 2, fromBelow()), "cannot connect to Temporal at 127.0.0.1:"+unusedPort)
	f.Vars = nil
	requireExit(t, 0, fromBelow())
	require.NoError(t, os.Chmod(f.Dir, os.ModeSticky|0o777)) // as /tmp
	require.Contains(t, requireExit(t, 2, fromBelow()), "run this command in a fleet folder")
	require.NoError(t, os.Chmod(f.Dir, 0o700))

	up.Interrupt()
	require.Contains(t, requireExit(t, 2, replayCommand(f.Env)), "is not running")
}

func TestCommand_LeavesAnEmptyTemporalAndItsDirectoryAlone(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocalWithoutTemporal(t)
	f.StartBareTemporal()
	f.WriteConfig("e2e", fmt.Sprintf("roles: [api, gateway, worker]\ngateway: {port: %d, stateDir: gateway}\n",
		fleettest.Port(t)))
	taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", f.MetricsPort))
	require.NoError(t, err)
	defer taken.Close()
	describe := func() []string {
		files, err := os.ReadDir(f.Dir)
		require.NoError(t, err)
		return strings.Fields(fmt.Sprintln(files,
			f.Run("temporal", "workflow", "list"), f.Run("temporal", "schedule", "list"),
			f.Run("temporal", "operator", "search-attribute", "list")))
	}
	before := describe()

	require.Contains(t, requireExit(t, 2, replayCommand(f, "--config", "worker.yaml")), "found no open workflow")
	require.Contains(t, requireExit(t, 2, replayCommand(f, "--installation", "e2e")), "found no open workflow")
	require.ElementsMatch(t, before, describe())

	f.Setenv("TEMPORAL_NAMESPACE", "missing")
	require.Contains(t, requireExit(t, 2, replayCommand(f, "--config", "worker.yaml")), "missing is not found")
}

func TestCommand_ExitsWithTwoForAWrongCommandLine(t *testing.T) {
	t.Parallel()
	f := fleettest.New(t)
	f.Setenv("TEMPORAL_ADDRESS", fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t)))
	for want, args := range map[string][]string{
		"run this command in a fleet folder": nil,
		"takes no arguments":                 {"worker.yaml"},
		"unknown flag":                       {"--all"},
		"no such file":                       {"--config", "worker.yaml"},
		"key directory":                      {"--installation", "e2e", "--codec-keys", "keys"},
		"has no workflows":                   {"--role", "gateway", "--gateway-upstreams-file", "list"},
	} {
		require.Contains(t, requireExit(t, 2, replayCommand(f, args...)), want)
	}
}
