package realserver

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/workflow"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/workflows/feedback"
	"github.com/egressfleet/egressfleet/workflows/installation"
)

// bans returns a report that a site has banned the proxy, for each proxy. It first waits for Visibility, by which the
// workflow counts them.
func (f *feedbackFixture) bans() (reports []feedbackmsg.Report) {
	f.t.Helper()
	var running []v1.Proxy
	require.Eventually(f.t, func() bool {
		listed, err := f.fleet.List(f.t.Context(), "default")
		running = slices.DeleteFunc(listed, func(p v1.Proxy) bool { return p.Spec.Provider != f.name || !p.Settled() })
		return err == nil && len(running) == len(f.names)
	}, waitFor, tick)

	for _, p := range running {
		reports = append(reports, feedbackmsg.Report{
			Provider: f.name, Namespace: "default", Name: p.Metadata.Name, UID: p.Metadata.UID,
			CreatedAt: p.Status.InstanceCreatedAt, EgressIP: p.Status.IP, Domain: "site.example", Kind: v1.ReportBanned,
			At: time.Now(),
		})
	}
	return reports
}

// send sends reports under a policy by which one ban replaces a proxy.
func (f *feedbackFixture) send(budget int, reports ...feedbackmsg.Report) {
	f.t.Helper()
	policy := feedbackmsg.Policy{BanFor: time.Hour, Window: time.Hour, Replace: 1, Budget: budget}
	require.NoError(f.t, f.fleet.SendFeedback(f.t.Context(), feedbackmsg.Batch{Policy: policy, Reports: reports}))
}

// awaitEvaluation waits for the timer that follows an evaluation.
func (f *feedbackFixture) awaitEvaluation() {
	f.t.Helper()
	require.Eventually(f.t, func() bool {
		events := fetchHistory(f.t, f.temporal, workflow.Execution{ID: feedback.WorkflowID(f.name)}).Events
		return events[len(events)-1].GetTimerStartedEventAttributes() != nil
	}, waitFor, tick)
}

func TestFeedback_RefusesBeyondItsBudgetAmongManyCandidates(t *testing.T) {
	f := newFeedbackFixture(t, 2)
	reports := f.bans()[:1]
	for i := range 60 {
		gone := reports[0]
		gone.Namespace = "another"
		gone.Name = fmt.Sprintf("gone-%d", i)
		reports = append(reports, gone)
	}
	f.send(0, reports...)
	f.awaitEvaluation()
	require.Len(t, f.decisions(), 1, "proxies that are gone get no decision, and do not displace another namespace's")
	require.Equal(t, feedbackact.RefusedBudget, f.decisions()[0].Refused)
	require.Zero(t, f.backend.Calls(providers.OpDelete))
}

func TestFeedback_RefusesBeyondTheDisruptionBudget(t *testing.T) {
	f := newFeedbackFixture(t, 3)
	f.send(10, f.bans()[:2]...)
	f.awaitEvaluation()
	require.Equal(t, feedbackact.RefusedDisruption, f.decisions()[1].Refused)
	require.Eventually(t, func() bool { return len(f.backend.Requests()) == len(f.names)+1 }, waitFor, tick)
}

func TestFeedback_DecidesNothingAboutAnEarlierInstance(t *testing.T) {
	f := newFeedbackFixture(t, 2)
	earlier := f.bans()[0]
	earlier.CreatedAt = earlier.CreatedAt.Add(-time.Hour)
	f.send(1, earlier)
	f.awaitEvaluation()
	require.Empty(t, f.decisions())
}

func TestFeedback_OutlastsAFailedActivity(t *testing.T) {
	for _, name := range []string{"LookAtPool", "ActOnFeedback"} {
		t.Run(name, func(t *testing.T) {
			f := newFeedbackFixture(t, 2, name)
			f.send(1, f.bans()[0])
			f.awaitEvaluation()
			require.Zero(t, f.backend.Calls(providers.OpDelete))
		})
	}
}

// The shared server suggests continue-as-new only after thousands of events, which are too many to record.
func TestFeedback_KeepsItsBansThroughContinueAsNew(t *testing.T) {
	fx := newFixture(t, fastTiming())
	args := append(devserver.OnePartition(), "--dynamic-config-value", "limit.historyCount.suggestContinueAsNew=20")
	own, err := devserver.Start(context.WithoutCancel(t.Context()), args...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = own.Stop() })
	fx.address = own.Address
	fx.connect(codec.Options{})
	fx.startWorker()

	const bans = 20
	for i := range bans {
		ban := feedbackmsg.Ban{Owner: "default", Domain: "site.example", Key: fmt.Sprintf("127.9.9.%d", i), At: time.Now()}
		batch := feedbackmsg.Batch{Policy: feedbackmsg.Policy{BanFor: time.Hour}, Bans: []feedbackmsg.Ban{ban}}
		require.NoError(t, fx.SendFeedback(t.Context(), batch))
	}
	id := feedback.WorkflowID("test")
	require.Eventually(t, func() bool {
		started := fetchHistory(t, fx.temporal, workflow.Execution{ID: id}).Events[0]
		return started.GetWorkflowExecutionStartedEventAttributes().GetContinuedExecutionRunId() != ""
	}, waitFor, tick)
	require.Eventually(t, func() bool {
		var stored feedbackmsg.Snapshot
		result, err := fx.temporal.QueryWorkflow(t.Context(), id, "", feedback.QueryBans, 0)
		return err == nil && result.Get(&stored) == nil && len(stored.Bans["site.example"]) == bans
	}, waitFor, tick)
}

func TestRecords_FailUnderAnotherID(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	options := client.StartWorkflowOptions{ID: fx.name, TaskQueue: fx.queue}
	for _, workflowType := range []string{feedback.WorkflowType, installation.WorkflowType} {
		run, err := fx.temporal.ExecuteWorkflow(t.Context(), options, workflowType)
		require.NoError(t, err)
		require.ErrorContains(t, run.Get(t.Context(), nil), "workflow ID")
	}
}
