package fleettest

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// StatusTimeout allows for the health rounds that mark a proxy as down, and for a provider check.
const StatusTimeout = 5 * time.Minute

// RecoveryTimeout allows for the five minutes between the attempts of a failed delete.
const RecoveryTimeout = 10 * time.Minute

// CLI runs the CLI, requires success and returns its output.
func (e *Env) CLI(args ...string) string {
	e.T.Helper()
	return e.Run("egressfleet", args...)
}

// CLIAfterRestart is like CLI, but repeats the command once if it exits with the code for "retry later".
//
// A write waits eight seconds for a worker, which may not be enough just after a restart. If the worker was killed
// during a workflow task, Temporal waits ten seconds for that task. If Temporal was away, the SDK backs off for about
// as long before the worker polls again.
func (e *Env) CLIAfterRestart(args ...string) {
	e.T.Helper()
	out, err := e.TryRun("egressfleet", args...)
	if err != nil {
		require.EqualError(e.T, err, "exit status 5", out)
		e.CLI(args...)
	}
}

// CLIJSON runs the CLI with "-o json", and returns only its standard output. A slow command also reports its progress.
func (e *Env) CLIJSON(args ...string) []byte {
	e.T.Helper()
	var stderr strings.Builder
	cmd := e.Command("egressfleet", append(args, "-o", "json")...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(e.T, err, "%v\n%s", args, &stderr)
	return out
}

// CLIFails runs the CLI, expects it to fail and returns its output.
func (e *Env) CLIFails(args ...string) string {
	e.T.Helper()
	out, err := e.TryRun("egressfleet", args...)
	require.Error(e.T, err, out)
	return out
}

// FleetStatus runs "status", and requires an exit code that agrees with its problems. It is not for a
// folder that has had runs, whose state changes the exit code too.
func (e *Env) FleetStatus(c require.TestingT) (s v1.FleetStatus) {
	out, err := e.Command("egressfleet", "status", "-o", "json").Output()
	require.NoError(c, json.Unmarshal(out, &s), "%v: %s", err, out)
	require.Equal(c, len(s.Problems) > 0, err != nil, "%v: %s", err, out)
	return s
}

// WaitProblem waits until "status" has a problem of a kind whose text matches, and returns that status and problem.
func (e *Env) WaitProblem(kind, pattern string) (s v1.FleetStatus, p v1.FleetProblem) {
	e.T.Helper()
	require.EventuallyWithT(e.T, func(c *assert.CollectT) {
		s = e.FleetStatus(c)
		i := slices.IndexFunc(s.Problems, func(p v1.FleetProblem) bool {
			return p.Kind == kind && assert.Regexp(new(assert.CollectT), pattern, p.Summary+" | "+p.Cause+" | "+p.Next)
		})
		require.GreaterOrEqual(c, i, 0, "no %s matches %s in %+v", kind, pattern, s.Problems)
		p = s.Problems[i]
	}, StatusTimeout, time.Second)
	text, _ := e.TryRun("egressfleet", "status")
	e.T.Log("\n" + text)
	return s, p
}

// WaitProblems waits until "status" has exactly these kinds of problem.
func (e *Env) WaitProblems(kinds ...string) {
	e.T.Helper()
	require.EventuallyWithT(e.T, func(c *assert.CollectT) {
		problems := e.FleetStatus(c).Problems
		var got []string
		for _, p := range problems {
			got = append(got, p.Kind)
		}
		require.Equal(c, kinds, got, "%+v", problems)
	}, StatusTimeout, time.Second)
}

// WaitFirstProblem is like WaitProblem, but requires that no other problem is listed before that one.
func (e *Env) WaitFirstProblem(kind, pattern string) v1.FleetProblem {
	e.T.Helper()
	s, p := e.WaitProblem(kind, pattern)
	require.Equal(e.T, p, s.Problems[0])
	return p
}

// RunStep runs the first command of a problem's next step.
func (e *Env) RunStep(p v1.FleetProblem) {
	e.T.Helper()
	command := regexp.MustCompile(`"egressfleet ([^"]+)"`).FindStringSubmatch(p.Next)
	require.NotNil(e.T, command, p.Next)
	e.CLI(strings.Fields(command[1])...)
}

// CreateCA runs `egressfleet ca create`. It returns the certificate's file and the flags of a gateway that uses it.
func CreateCA(t *testing.T, args ...string) (certificate string, flags []string) {
	t.Helper()
	env := New(t)
	env.Run("egressfleet", append([]string{"ca", "create"}, args...)...)
	return env.Path("ca.crt"), []string{
		"--gateway-intercept-certificate", env.Path("ca.crt"), "--gateway-intercept-key", env.Path("ca.key"),
		"--gateway-intercept-site-ca", env.Write("sites.pem", string(testsite.CA(t).PEM)),
	}
}
