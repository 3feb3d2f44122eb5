package providercheck

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/converter"

	providercheckact "github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
)

func TestTransitions_ComparesRuns(t *testing.T) {
	t.Parallel()
	result := func(targets ...providers.TargetStatus) []providercheckact.Result {
		return []providercheckact.Result{{Provider: "p", Supported: true, Targets: targets}}
	}
	up := providers.TargetStatus{Target: "a", Ready: true, Reason: providers.ReasonReachable}
	down := providers.TargetStatus{Target: "a", Reason: providers.ReasonTimeout, Message: "after 5 s"}
	refused := providers.TargetStatus{Target: "a", Reason: providers.ReasonForbidden}
	for name, tc := range map[string]struct {
		before, after []providercheckact.Result
		want          []Transition
	}{
		"nothing":          {result(up), result(up), nil},
		"down":             {result(up), result(down), []Transition{{"p", "a", "Reachable", "Timeout", "after 5 s"}}},
		"reason changed":   {result(down), result(refused), []Transition{{"p", "a", "Timeout", "Forbidden", ""}}},
		"target added":     {nil, result(up), []Transition{{"p", "a", "", "Reachable", ""}}},
		"target removed":   {result(up), result(), []Transition{{"p", "a", "Reachable", "", ""}}},
		"provider removed": {result(up), nil, []Transition{{"p", "a", "Reachable", "", ""}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, tc.want, transitions(tc.before, tc.after))
		})
	}
}

// With a heartbeat timeout, one hung provider would discard every result.
func TestRun_HasNoHeartbeatTimeout(t *testing.T) {
	t.Parallel()
	env := workflowenv.New()
	env.RegisterActivityWithOptions(func(context.Context, []string) ([]providercheckact.Result, error) {
		return []providercheckact.Result{{Provider: "p"}}, nil
	}, activity.RegisterOptions{Name: "CheckProviders"})
	started := make(chan activity.Info, 1)
	env.SetOnActivityStartedListener(func(info *activity.Info, _ context.Context, _ converter.EncodedValues) {
		started <- *info
	})
	env.ExecuteWorkflow(Run, Input{})
	require.NoError(t, env.GetWorkflowError())
	info := <-started
	require.Zero(t, info.HeartbeatTimeout)
	require.Greater(t, info.StartToCloseTimeout, 33*time.Second, "check timeout plus grace period")
	require.Less(t, info.StartToCloseTimeout, Interval)
}
