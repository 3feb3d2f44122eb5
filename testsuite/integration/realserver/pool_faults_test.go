package realserver

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/workflowservice/v1"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
	"github.com/egressfleet/egressfleet/workflows/feedback"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// One deploy edits a label and the cloud-init. The secret lands just after the Pool has read it, and
// is broken.
func TestPool_LabelEditLeavesAChangedSecretToTheRollout(t *testing.T) {
	p := newPoolFixture(t, 2)
	ref := v1.SecretRef{Name: "proxy", Key: "user-data"}
	p.secrets, p.spec.Template.Spec.CloudInit.SecretRef = t.TempDir(), &ref
	activitytest.WriteSecret(t, p.secrets, ref, []byte("works"))
	p.fleet.beforeApply = sync.OnceFunc(func() {
		p.portsClosed.Store(true) // ready members are not checked again
		activitytest.WriteSecret(t, p.secrets, ref, []byte("broken"))
	})
	p.start()
	p.applyPool()
	p.awaitComplete()
	p.spec.Template.Labels, p.spec.Template.Spec.Deadlines.FirstHealthy = map[string]string{"release": "2"}, "2s"
	p.applyPool()
	require.Equal(t, 2, p.awaitStalled(v1.ReasonMembersNotReady).Status.ReadyReplicas)
	require.Zero(t, p.backend.Calls(providers.OpDelete))
	p.deletePool()
}

// Creates succeed at the backend but their answers are lost, and it cannot be listed.
func TestPool_LostCreatesStayWithinTheSurge(t *testing.T) {
	p := newPoolFixture(t, 2)
	p.timing.Create.Total, p.timing.Call.Total = 2*time.Second, 2*time.Second
	p.start()
	p.applyPool()
	p.awaitComplete()
	p.backend.After(providers.OpCreate, fake.Failing(providers.ErrTransient))
	p.backend.Before(providers.OpList, fake.Failing(providers.ErrTransient))
	for i, reason := range []string{v1.ReasonTransientError, v1.ReasonWaitingForDeletes, v1.ReasonWaitingForDeletes} {
		p.rotate(strconv.Itoa(i))
		p.awaitStalled(reason)
	}
	require.Len(t, p.backend.Instances(), 3)
	p.backend.Heal()
	p.deletePool()
}

func TestPool_WorksWithoutVisibility(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.start()
	p.applyPool()
	p.awaitComplete()
	p.fleet.listFails.Store(true)
	p.rotate("rotate")
	// The Pool itself waits for half a minute: first for the listing to return, and then for it to show
	// the new member. All of waitFor must come on top of that, because a starved Temporal can record
	// the start of a watch that it never delivers, and repeats it only after its timeout of 40 seconds.
	stalled := p.awaitPoolWithin(30*time.Second+waitFor, stalledOn(v1.ReasonVisibilityUnavailable))
	require.Equal(t, 1, stalled.Status.ReadyReplicas)
	require.Len(t, p.backend.Instances(), 2, "the gateways know only the old member")

	p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.ScalePool(ctx, "default", p.name, v1.Scale{Replicas: new(0)}, fleet.Request{})
	})
	require.Eventually(t, func() bool { return len(p.backend.Instances()) == 0 }, waitFor, tick)
	p.fleet.listFails.Store(false)
	p.deletePool()
}

func TestPool_KeepsTheListedMemberWhileVisibilityLags(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.start()
	p.applyPool()
	p.awaitComplete()
	p.fleet.frozen.Store(&[]*v1.Proxy{&p.members()[0]})
	p.rotate("rotate")
	status := func(got v1.Pool) bool { return got.Status.Phase == v1.PoolStalled || got.Status.DeletingReplicas > 0 }
	require.Eventually(t, func() bool {
		got, err := p.GetPool(t.Context(), "default", p.name)
		return err == nil && status(got)
	}, 2*waitFor, tick)
	p.awaitStalled(v1.ReasonVisibilityUnavailable)
	require.Len(t, p.backend.Instances(), 2)
	p.fleet.frozen.Store(nil)
	p.awaitComplete()
	p.deletePool()
}

func TestPool_FeedbackHoldsStayWithinTheBudget(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.hasProvider = func(provider string) bool { return provider == fx.name }
	fx.Client = fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))
	fx.activities = []any{&feedbackact.Activities{Fleet: fleetadapter.Feedback{Client: fx.Client}}}
	p := poolOn(fx, 3)
	p.spec.Template.Spec.Provider, p.spec.Rollout.MaxUnavailable = fx.name, "1"
	p.start()
	p.applyPool()
	p.awaitComplete()

	batch := feedbackmsg.Batch{Policy: feedbackmsg.Policy{Hold: 1, Budget: 60, HoldFor: time.Hour}}
	for _, member := range p.members() {
		batch.Reports = append(batch.Reports, feedbackmsg.Report{
			Provider: fx.name, Namespace: "default", Name: member.Metadata.Name, UID: member.Metadata.UID,
			CreatedAt: member.Status.InstanceCreatedAt, Domain: "shop.example", Kind: v1.ReportSlow, At: member.Status.Since,
		})
	}
	require.NoError(t, p.SendFeedback(t.Context(), batch))
	id := feedback.WorkflowID(fx.name)
	p.awaitPool(func(got v1.Pool) bool { return got.Status.ReadyReplicas < 3 })
	require.Eventually(t, func() bool {
		d, err := p.temporal.DescribeWorkflow(t.Context(), id, "")
		return err == nil && len(d.RawResponse.PendingActivities) == 0
	}, waitFor, tick)
	held := 0
	for _, member := range p.members() {
		if member.Status.Held {
			held++
		}
	}
	require.Equal(t, 1, held)
	p.deletePool()
	require.NoError(t, p.temporal.CancelWorkflow(t.Context(), id, ""))
	require.Error(t, p.temporal.GetWorkflow(t.Context(), id, "").Get(t.Context(), nil))
}

func TestPool_StaysListedWhileItContinuesAsNew(t *testing.T) {
	p := newPoolFixture(t, 0)
	p.start()
	p.applyPool()
	lagging := fleet.New(dialWithHook(t, "", nil, func(_ string, req any, call func() error) error {
		if list, ok := req.(*workflowservice.ListWorkflowExecutionsRequest); ok { // no new run is indexed
			list.Query = "ExecutionStatus != 'Running' AND (" + list.Query + ")"
		}
		return call()
	}), "test")
	listed := func() bool {
		pools, err := lagging.ListPools(t.Context(), "default")
		require.NoError(t, err)
		return slices.ContainsFunc(pools, func(got v1.Pool) bool { return got.Metadata.Name == p.name })
	}
	require.NoError(t, p.temporal.SignalWorkflow(t.Context(), p.poolID(), "", pool.SignalRenew, nil))
	require.Eventually(t, listed, waitFor, tick)
	p.deletePool()
	require.False(t, listed())
}

func TestProxy_LeavesDiscoveryWhileItsProviderHangs(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	release, gets := make(chan struct{}), fx.backend.Calls(providers.OpGet)
	fx.backend.Before(providers.OpGet, func(context.Context) error { <-release; return nil })
	fx.signal(proxy.SignalHint, proxy.Hint{})
	require.Eventually(t, func() bool { return fx.backend.Calls(providers.OpGet) > gets }, waitFor, tick)
	require.NoError(t, fx.Report(t.Context(), fx.get(), proxy.HealthReport{Reason: v1.ReasonUnreachable}))
	require.Eventually(t, func() bool { return fx.get().Status.Healthy != nil }, waitFor, tick)
	require.Equal(t, v1.ReasonCreated, fx.reason(), "the call has not ended")
	close(release)
	fx.deleteAndVerify()
}
