package e2e

import (
	"encoding/json"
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

// statusTimeout allows for the health rounds that mark a proxy as down, and for a provider check.
const statusTimeout = 5 * time.Minute

// fleetStatus runs "status", and requires an exit code that agrees with its problems.
func (f *fixture) fleetStatus(c require.TestingT) (s v1.FleetStatus) {
	out, err := f.Command("starter", "status", "-o", "json").Output()
	require.NoError(c, json.Unmarshal(out, &s), "%v: %s", err, out)
	require.Equal(c, len(s.Problems) > 0, err != nil, "%v: %s", err, out)
	return s
}

// waitProblem waits until "status" has a problem of a kind whose text matches, and returns that status and problem.
func (f *fixture) waitProblem(kind, pattern string) (s v1.FleetStatus, p v1.FleetProblem) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		s = f.fleetStatus(c)
		i := slices.IndexFunc(s.Problems, func(p v1.FleetProblem) bool {
			return p.Kind == kind && assert.Regexp(new(assert.CollectT), pattern, p.Summary+" | "+p.Cause+" | "+p.Next)
		})
		require.GreaterOrEqual(c, i, 0, "no %s matches %s in %+v", kind, pattern, s.Problems)
		p = s.Problems[i]
	}, statusTimeout, time.Second)
	text, _ := f.TryRun("starter", "status")
	f.T.Log("\n" + text)
	return s, p
}

// waitProblems waits until "status" has exactly these kinds of problem.
func (f *fixture) waitProblems(kinds ...string) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		problems := f.fleetStatus(c).Problems
		var got []string
		for _, p := range problems {
			got = append(got, p.Kind)
		}
		require.Equal(c, kinds, got, "%+v", problems)
	}, statusTimeout, time.Second)
}

func TestStatus_FollowsEditsAndDeadProcesses(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	f.start()
	f.waitProblems()
	require.EventuallyWithT(t, func(c *assert.CollectT) { // the phase follows the members
		out, _ := f.TryRun("starter", "status")
		require.Regexp(c, `Proxy URL +http://`+f.gateway+`\nPools +default: Ready, 2 of 2 ready\n(?s:.*)All is well`, out)
	}, statusTimeout, time.Second)

	files := []string{"egressfleet.yaml", "providers.yaml", "tokens.yaml", "pool.yaml"}
	valid := map[string]string{}
	for _, file := range files {
		valid[file] = f.Read(file)
		f.Write(file, valid[file]+"mistyped: 1\n")
	}
	f.waitProblems(slices.Repeat([]string{v1.ProblemInvalidEdit}, len(files))...)
	for _, p := range f.fleetStatus(t).Problems {
		require.Contains(t, p.Cause, "unknown key")
	}
	require.Contains(t, f.getAsAdmin(f.URL+"/v1/status"), "pool.yaml is invalid")

	// Without its last good version, the providers file keeps the worker down. Temporal still knows the Pool.
	f.install(workerProgram, "rm -f state/gateway/last-good.json")
	f.signal(workerProgram, syscall.SIGKILL)
	s, _ := f.waitProblem(v1.ProblemWorkerDown, "mistyped")
	require.Len(t, s.Pools, 1)
	f.install(workerProgram, "")
	for file, text := range valid {
		f.Write(file, text)
	}
	f.waitProblems(v1.ProblemProcessRestarted)

	f.edit("pool.yaml", "replicas: 2", "replicas: 1")
	f.waitProblem(v1.ProblemUnappliedEdit, "egressfleet apply -f pool.yaml")
	f.Write("egressfleet.yaml", valid["egressfleet.yaml"]+"gc: {interval: 11m}\n")
	f.waitProblem(v1.ProblemUnappliedEdit, `gc.interval.*egressfleet restart`)
	f.edit("egressfleet.yaml", "port: 8888", "port: 8889")
	f.waitProblem(v1.ProblemUnappliedEdit, `gateway.port .set by EGRESSFLEET_GATEWAY_PORT`)
	f.starter("apply", "-f", "pool.yaml")
	f.starter("token", "create", "while-up", "--scope", "gateway")
	f.starter("restart")
	f.waitProblems(v1.ProblemProcessRestarted)
	f.starter("scale", "default", "--replicas", "2") // which is no edit of the file
	f.waitProblems(v1.ProblemProcessRestarted)

	require.NoError(t, os.Remove(f.Path("state/problems.sock")))
	fleettest.Eventually(t, func() bool { return len(f.fleetStatus(t).Problems) == 1 })
	require.Equal(t, http.StatusUnauthorized, f.Status("/v1/status"))

	f.stop()
	f.waitProblems(v1.ProblemFleetStopped)
}
