package feedback

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/mock"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/temporal"
	sdktest "go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/workflow"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
)

// testEnv runs the workflow against a stubbed fleet of ten proxies.
type testEnv struct {
	*sdktest.TestWorkflowEnvironment
	t             *testing.T
	capacityCalls []feedbackact.CapacityInput
	actCalls      []feedbackact.ActInput
	capacityErr   error
	usable        int
}

func newTestEnv(t *testing.T) *testEnv {
	t.Helper()
	t.Parallel()
	s := &testEnv{TestWorkflowEnvironment: workflowenv.New(), t: t, usable: 10}
	s.SetStartTime(epoch)
	s.SetStartWorkflowOptions(client.StartWorkflowOptions{ID: WorkflowID("test"), TaskQueue: "q"})
	s.RegisterWorkflowWithOptions(Run, workflow.RegisterOptions{Name: WorkflowType})
	s.RegisterActivityWithOptions(s.capacity, activity.RegisterOptions{Name: "LookAtPool"})
	s.RegisterActivityWithOptions(s.act, activity.RegisterOptions{Name: "ActOnFeedback"})
	return s
}

func (s *testEnv) capacity(_ context.Context, in feedbackact.CapacityInput) (out feedbackact.Capacity, err error) {
	s.capacityCalls = append(s.capacityCalls, in)
	out.Providers = map[string]feedbackact.Counts{"gcp": {Total: 10, Usable: s.usable - len(in.Leaving)}}
	for _, a := range in.Instances {
		out.StillUsable = append(out.StillUsable, a.Key())
	}
	return out, s.capacityErr
}

func (s *testEnv) act(_ context.Context, in feedbackact.ActInput) (feedbackact.ActResult, error) {
	s.actCalls = append(s.actCalls, in)
	return feedbackact.ActResult{}, nil
}

func (s *testEnv) signalAfter(after time.Duration, reports ...feedbackmsg.Report) {
	s.RegisterDelayedCallback(func() {
		s.SignalWorkflow(SignalReports, feedbackmsg.Batch{
			Policy: policy, Reports: reports,
		})
	}, after)
}

// runUntil executes the workflow, cancels it after until and returns its error.
func (s *testEnv) runUntil(until time.Duration) error {
	s.RegisterDelayedCallback(s.CancelWorkflow, until)
	s.ExecuteWorkflow(WorkflowType, Input{})
	require.True(s.t, s.IsWorkflowCompleted())
	return s.GetWorkflowError()
}

func (s *testEnv) bans(revision int64) (b feedbackmsg.Snapshot) {
	value, err := s.QueryWorkflow(QueryBans, revision)
	require.NoError(s.t, err)
	require.NoError(s.t, value.Get(&b))
	return b
}

func (s *testEnv) outcomes() (names []string) {
	for _, o := range s.actCalls {
		for _, v := range o.Decisions {
			if v.Refused == "" {
				names = append(names, v.Action+" "+v.Name)
			} else {
				names = append(names, v.Refused+" "+v.Name)
			}
		}
	}
	return names
}

func TestRun_ActsOnceAtThreshold(t *testing.T) {
	s := newTestEnv(t)
	s.signalAfter(time.Second, reportsFor(2, "a", v1.ReportBanned, epoch)...)
	s.signalAfter(2*time.Second, reportsFor(3, "a", v1.ReportBanned, epoch)...)
	s.signalAfter(3*time.Second, reportsFor(9, "a", v1.ReportBanned, epoch)...) // within the cooldown
	require.True(t, temporal.IsCanceledError(s.runUntil(10*time.Minute)))
	require.Equal(t, []string{"replace a"}, s.outcomes())
	require.Len(t, s.capacityCalls, 1)
	require.Contains(t, s.actCalls[0].Request, "feedback-")
	require.Contains(t, s.actCalls[0].Decisions[0].Reason, "by 3 domains")
}

func TestRun_RateLimitsEvaluations(t *testing.T) {
	s := newTestEnv(t)
	s.usable = 8 // exactly the floor
	for i := range 60 {
		s.signalAfter(time.Duration(i+1)*time.Second,
			reportsFor(3, "a", v1.ReportBanned, epoch.Add(time.Duration(i)*time.Second))...)
	}
	require.Error(t, s.runUntil(2*time.Minute))
	require.Equal(t, []string{"floor a"}, s.outcomes())
	require.LessOrEqual(t, len(s.capacityCalls), 5)
	require.GreaterOrEqual(t, len(s.capacityCalls), 3)
}

func TestRun_CountsRecentActionsAsUnusable(t *testing.T) {
	s := newTestEnv(t)
	var reports []feedbackmsg.Report
	for i := range 10 {
		reports = append(reports, reportsFor(3, fmt.Sprintf("p%d", i), v1.ReportBanned, epoch)...)
	}
	s.signalAfter(time.Second, reports...)
	require.Error(t, s.runUntil(5*time.Minute))
	require.Equal(t, 2, len(s.outcomes())-8, "two actions and eight refusals")
	require.Equal(t, []string{"default/p0", "default/p1"}, s.capacityCalls[1].Leaving)
}

func TestRun_RetriesAfterCapacityError(t *testing.T) {
	s := newTestEnv(t)
	s.capacityErr = temporal.NewNonRetryableApplicationError("unavailable", "Permanent", nil)
	s.signalAfter(time.Second, reportsFor(3, "a", v1.ReportBanned, epoch)...)
	s.RegisterDelayedCallback(func() { s.capacityErr = nil }, time.Minute)
	require.Error(t, s.runUntil(5*time.Minute))
	require.Equal(t, []string{"replace a"}, s.outcomes())
	require.Greater(t, len(s.capacityCalls), 1)
}

func TestRun_SpendsBudgetWhenActionFails(t *testing.T) {
	s := newTestEnv(t)
	s.OnActivity("ActOnFeedback", mock.Anything, mock.Anything).Return(feedbackact.ActResult{},
		temporal.NewNonRetryableApplicationError("unavailable", "Permanent", errors.New("lost")))
	s.signalAfter(time.Second, append(reportsFor(3, "a", "banned", epoch), reportsFor(3, "b", "banned", epoch)...)...)
	s.signalAfter(time.Minute, reportsFor(3, "c", "banned", epoch)...)
	require.Error(t, s.runUntil(3*time.Minute))
	require.Len(t, s.capacityCalls, 5)
	require.Len(t, s.capacityCalls[len(s.capacityCalls)-1].Instances, 1, "a and b spent the budget, so c remains")
}

func TestQueryBans_OmitsCurrentRevision(t *testing.T) {
	s := newTestEnv(t)
	s.signalAfter(time.Second, report("a", "example.com", v1.ReportBanned, epoch))
	s.RegisterDelayedCallback(func() {
		b := s.bans(0)
		require.Equal(t, map[string]map[string]int64{"example.com": {"203.0.113.7": epoch.Add(time.Hour).Unix()}}, b.Bans)
		require.Equal(t, feedbackmsg.Snapshot{Revision: b.Revision}, s.bans(b.Revision))
		require.NotEmpty(t, s.bans(b.Revision+1).Bans)
	}, time.Minute)
	require.Error(t, s.runUntil(2*time.Minute))
}

func TestRun_CarriesStateAcrossContinueAsNew(t *testing.T) {
	s := newTestEnv(t)
	s.signalAfter(time.Second,
		append(reportsFor(3, "a", v1.ReportBanned, epoch), report("b", "x.example", "slow", epoch))...)
	s.signalAfter(time.Minute, report("c", "last.example", "banned", epoch))
	s.RegisterDelayedCallback(func() {
		s.SetContinueAsNewSuggested(true)
		s.SignalWorkflow(SignalReports, feedbackmsg.Batch{Policy: policy}) // triggers a workflow task
	}, time.Minute+time.Second)
	err := s.runUntil(time.Hour)
	var next *workflow.ContinueAsNewError
	require.ErrorAs(t, err, &next)
	var in Input
	require.NoError(t, converter.GetDefaultDataConverter().FromPayloads(next.Input, &in))
	require.Contains(t, in.State.Bans, "last.example")
	require.Contains(t, in.State.Bans, "site-0.example")
	require.Contains(t, in.State.Reports, "default/b")
	require.Len(t, in.State.Actions, 1)

	second := &testEnv{t: t, usable: 10}
	second.TestWorkflowEnvironment = workflowenv.New()
	second.SetStartTime(epoch.Add(time.Minute))
	second.SetStartWorkflowOptions(client.StartWorkflowOptions{ID: WorkflowID("test"), TaskQueue: "q"})
	second.RegisterWorkflowWithOptions(Run, workflow.RegisterOptions{Name: WorkflowType})
	second.RegisterActivityWithOptions(second.capacity, activity.RegisterOptions{Name: "LookAtPool"})
	second.RegisterActivityWithOptions(second.act, activity.RegisterOptions{Name: "ActOnFeedback"})
	second.signalAfter(time.Second, reportsFor(9, "a", v1.ReportBanned, epoch)...)
	second.RegisterDelayedCallback(func() { require.Contains(t, second.bans(0).Bans, "last.example") }, 2*time.Second)
	second.RegisterDelayedCallback(second.CancelWorkflow, time.Minute)
	second.ExecuteWorkflow(WorkflowType, in)
	require.Empty(t, second.outcomes(), "the cooldown carries over")
}

func TestRun_ContinuesAsNewAfterMaxAge(t *testing.T) {
	s := newTestEnv(t)
	s.signalAfter(maxRunAge+time.Minute, report("a", "example.com", v1.ReportBanned, epoch.Add(maxRunAge)))
	var next *workflow.ContinueAsNewError
	require.ErrorAs(t, s.runUntil(2*maxRunAge), &next)
}

func TestRun_RejectsInvalidID(t *testing.T) {
	s := newTestEnv(t)
	s.SetStartWorkflowOptions(client.StartWorkflowOptions{ID: "feedback/No_Label", TaskQueue: "q"})
	require.ErrorContains(t, s.runUntil(time.Minute), `workflow ID: "feedback/No_Label" is not feedback/<installation>`)
}

func TestRun_StoresPlainBansWithoutActing(t *testing.T) {
	s := newTestEnv(t)
	batch := feedbackmsg.Batch{Policy: policy}
	for i := range 2 * policy.Replace {
		for _, key := range []string{"static-0a", "a@2", "a@1", "b@1"} {
			batch.Bans = append(batch.Bans, feedbackmsg.Ban{
				Owner: "owner", Domain: fmt.Sprintf("site-%d.example", i), Key: key, At: epoch,
			})
		}
	}
	s.RegisterDelayedCallback(func() { s.SignalWorkflow(SignalReports, batch) }, time.Second)
	require.True(t, temporal.IsCanceledError(s.runUntil(time.Minute)))
	until := epoch.Add(policy.BanFor).Unix()
	require.Equal(t, map[string]int64{"static-0a": until, "a@2": until, "b@1": until}, s.bans(0).Bans["site-0.example"])
	require.Empty(t, s.capacityCalls)
}
