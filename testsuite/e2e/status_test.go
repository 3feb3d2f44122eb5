package e2e

import (
	"net/http"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestStatus_FollowsEditsAndDeadProcesses(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	f.Start()
	f.WaitProblems()
	require.EventuallyWithT(t, func(c *assert.CollectT) { // the phase follows the members
		out, _ := f.TryRun("egressfleet", "status")
		want := `Proxy URL +http://` + f.GatewayAddress + `\nPools +default: Ready, 2 of 2 ready\n(?s:.*)All is well`
		require.Regexp(c, want, out)
	}, fleettest.StatusTimeout, time.Second)

	files := []string{"egressfleet.yaml", "providers.yaml", "tokens.yaml", "pool.yaml"}
	valid := map[string]string{}
	for _, file := range files {
		valid[file] = f.Read(file)
		f.Write(file, valid[file]+"mistyped: 1\n")
	}
	f.WaitProblems(slices.Repeat([]string{v1.ProblemInvalidEdit}, len(files))...)
	for _, p := range f.FleetStatus(t).Problems {
		require.Contains(t, p.Cause, "unknown key")
	}
	require.Contains(t, f.GetAsAdmin(f.URL+"/v1/status"), "pool.yaml is invalid")

	// Without its last good version, the providers file keeps the worker down. Temporal still knows the Pool.
	f.Install(fleettest.WorkerProgram, "rm -f state/gateway/last-good.json")
	f.Signal(fleettest.WorkerProgram, syscall.SIGKILL)
	s, _ := f.WaitProblem(v1.ProblemWorkerDown, "mistyped")
	require.Len(t, s.Pools, 1)
	f.Install(fleettest.WorkerProgram, "")
	for file, text := range valid {
		f.Write(file, text)
	}
	f.WaitProblems(v1.ProblemProcessRestarted)

	f.Edit("pool.yaml", "replicas: 2", "replicas: 1")
	f.WaitProblem(v1.ProblemUnappliedEdit, "egressfleet apply -f pool.yaml")
	f.Write("egressfleet.yaml", valid["egressfleet.yaml"]+"gc: {interval: 11m}\n")
	f.WaitProblem(v1.ProblemUnappliedEdit, `gc.interval.*egressfleet restart`)
	f.Edit("egressfleet.yaml", "port: 8888", "port: 8889")
	f.WaitProblem(v1.ProblemUnappliedEdit, `gateway.port .set by EGRESSFLEET_GATEWAY_PORT`)
	f.CLI("apply", "-f", "pool.yaml")
	f.CLI("token", "create", "while-up", "--scope", "gateway")
	f.CLI("restart")
	f.WaitProblems(v1.ProblemProcessRestarted)
	f.CLIAfterRestart("scale", "default", "--replicas", "2") // which is no edit of the file
	f.WaitProblems(v1.ProblemProcessRestarted)

	require.NoError(t, os.Remove(f.Path("state/problems.sock")))
	fleettest.Eventually(t, func() bool { return len(f.FleetStatus(t).Problems) == 1 })
	require.Equal(t, http.StatusUnauthorized, f.Status("/v1/status"))

	f.Stop()
	f.WaitProblems(v1.ProblemFleetStopped)
}
