package realserver

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/activities/adoption"
	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
	"github.com/egressfleet/egressfleet/workflows/feedback"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestPool_Lifecycle(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.spec.Template.Spec.CloudInit.Inline = sentinel
	p.start()
	created := p.applyPool()
	require.False(t, created.Settled())
	require.True(t, created.Spec.Template.Spec.CloudInit.IsRedacted())
	p.awaitComplete()

	scaled := p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.ScalePool(ctx, "default", p.name, v1.Scale{Replicas: new(2)}, fleet.Request{ID: "scale", IfGeneration: 1})
	})
	require.False(t, scaled.Settled())
	p.spec = scaled.Spec // with the placeholder
	p.spec.Template.Labels = map[string]string{"team": "shop"}
	p.applyPool()
	require.Equal(t, 2, p.awaitComplete().Status.DistinctExitIPs)
	require.Equal(t, 2, p.creates(), "labels change in place")

	require.False(t, p.rotate("rotate").Settled())
	require.NoError(t, p.temporal.SignalWorkflow(t.Context(), p.poolID(), "", pool.SignalRenew, nil))
	require.Equal(t, created.Metadata.UID, p.awaitComplete().Metadata.UID)
	require.True(t, p.rotate("rotate").Settled(), "a repeated request has no effect in the next run")
	require.Equal(t, 4, p.creates())
	require.EqualValues(t, 3, p.peak.Load())
	require.Len(t, p.members(), 2)
	for _, member := range p.members() {
		require.Equal(t, p.name, member.Metadata.Pool)
		require.Equal(t, p.spec.Template.Labels, member.Metadata.Labels)
	}
	require.Equal(t, sentinel, string(p.backend.Requests()[3].CloudInit))

	timeline, err := retry(t.Context(), func() ([]v1.PoolEvent, error) {
		return p.PoolTimeline(t.Context(), "default", p.name)
	})
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(timeline, func(e v1.PoolEvent) bool { return e.Reason == "RotateRequested" }))
	p.deletePool()
	require.Equal(t, 2, p.replay(p.poolID()))
	_, err = p.GetPool(t.Context(), "default", p.name)
	require.ErrorIs(t, err, fleet.ErrNoPool)
}

func TestPool_WithoutSurgeNeverExceedsReplicas(t *testing.T) {
	p := newPoolFixture(t, 2)
	p.spec.Rollout = v1.Rollout{MaxSurge: "0", MaxUnavailable: "1"}
	p.spec.Template.Spec.DrainTimeout = "2s"
	p.start()
	p.applyPool()
	p.awaitComplete()
	p.spec.Template.Spec.Port++
	p.applyPool()
	p.awaitComplete()
	require.Equal(t, 4, p.creates())
	require.EqualValues(t, 2, p.peak.Load())
	p.deletePool()
}

func TestPool_BrokenTemplateCostsNoReadyMember(t *testing.T) {
	p := newPoolFixture(t, 3)
	p.start()
	p.applyPool()
	p.awaitComplete()
	working := p.spec
	p.spec.Template.Spec.Port, p.spec.Template.Spec.Deadlines.FirstHealthy = closedPort, "1s"
	p.applyPool()
	status := p.awaitPool(func(got v1.Pool) bool { return got.Status.Phase == v1.PoolStalled }).Status
	stalled, _ := status.Condition(v1.ConditionStalled)
	require.Equal(t, v1.ReasonMembersNotReady, stalled.Reason)
	require.Equal(t, 3, status.ReadyReplicas)

	p.spec = working
	p.applyPool()
	p.awaitComplete()
	require.Equal(t, 4, p.creates(), "the surge, and no replacement of a ready member")
	p.deletePool()
}

func TestPool_FailsOverToAnotherProvider(t *testing.T) {
	p := newPoolFixture(t, 2)
	p.spec.Spread = []v1.SpreadEntry{{Provider: "missing"}, {Provider: "fake"}}
	p.start()
	p.applyPool()
	spread := p.awaitComplete().Status.Spread
	require.Equal(t, v1.ReasonProviderNotConfigured, spread[0].Reason)
	require.Equal(t, 2, spread[1].ReadyReplicas)
	p.deletePool()
}

func TestPool_RollsOutChangedSecret(t *testing.T) {
	p := newPoolFixture(t, 1)
	ref := v1.SecretRef{Name: "proxy", Key: "user-data"}
	p.secrets, p.spec.Template.Spec.CloudInit.SecretRef = t.TempDir(), &ref
	p.start()
	p.applyPool()
	p.awaitPool(func(got v1.Pool) bool { return got.Status.Phase == v1.PoolStalled })
	require.Zero(t, p.creates())
	for i, content := range []string{"one", "two"} {
		activitytest.WriteSecret(t, p.secrets, ref, []byte(content))
		require.Eventually(t, func() bool { return p.creates() > i }, waitFor, tick)
		p.awaitPool(func(got v1.Pool) bool {
			return got.Settled() && len(p.backend.Instances()) == 1 && got.Status.DeletingReplicas == 0
		})
		require.Equal(t, content, string(p.backend.Requests()[i].CloudInit))
	}
	require.Equal(t, 2, p.creates())
	require.EqualValues(t, 2, p.peak.Load(), "the new member comes first")
	p.deletePool()
}

func TestPool_TakesBackAdoptedMembers(t *testing.T) {
	p := newPoolFixture(t, 2)
	p.spec.Template.Labels, p.spec.Template.Spec.CloudInit.Inline = map[string]string{"team": "shop"}, sentinel
	p.start()
	p.applyPool()
	p.awaitComplete()
	require.NoError(t, p.temporal.TerminateWorkflow(t.Context(), p.poolID(), "", "test"))
	// One member survives, and the other is restored from its marks.
	lost := p.backend.Instances()[0]
	require.NoError(t, p.temporal.TerminateWorkflow(t.Context(), proxy.IDPrefix("")+lost.Owner, "", "test"))
	require.NoError(t, p.Adopt(t.Context(), adoption.Marks{
		Provider: "fake", ID: lost.ID, UID: lost.UID, Owner: lost.Owner, SpecMark: lost.SpecMark, Orphan: true,
	}))
	require.Eventually(t, func() bool {
		listing, err := p.Follow(t.Context())
		adopted := func(m *v1.Proxy) bool {
			_, ok := m.Status.Condition(v1.ConditionAdopted)
			return ok && m.Metadata.UID == lost.UID
		}
		missing := v1.MissingPool{Namespace: "default", Name: p.name, Members: 2}
		return err == nil && slices.ContainsFunc(listing.Proxies, adopted) &&
			slices.Contains(fleetview.MissingPools(nil, listing.Proxies), missing)
	}, waitFor, tick)

	p.applyPool()
	p.awaitComplete()
	require.Equal(t, 2, p.creates())
	require.Len(t, p.members(), 2)
	for _, member := range p.members() {
		require.Equal(t, p.spec.Template.Labels, member.Metadata.Labels)
	}
	p.deletePool()
}

func TestPool_WakesOnUseAndEndsOnCancel(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.spec.Idle.After = "1h"
	p.start()
	_, err := p.temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{ID: p.poolID(), TaskQueue: p.queue},
		pool.WorkflowType, pool.Input{State: &pool.State{Spec: p.spec, Generation: 1, Asleep: true}})
	require.NoError(t, err)
	require.Equal(t, v1.PoolIdle, p.awaitComplete().Status.Phase)
	require.Zero(t, p.creates())
	for range 3 {
		require.NoError(t, p.UsePool(t.Context(), "default", p.name))
	}
	p.awaitPool(func(got v1.Pool) bool { return got.Status.Phase == v1.PoolReady })
	require.Equal(t, 1, p.creates())

	lost := p.backend.Instances()[0]
	require.NoError(t, p.temporal.TerminateWorkflow(t.Context(), proxy.IDPrefix("")+lost.Owner, "", "test"))
	p.backend.Lose(lost.ID)
	require.Eventually(t, func() bool { return p.creates() == 2 }, waitFor, tick, "a terminated member is replaced")
	require.NoError(t, p.temporal.CancelWorkflow(t.Context(), p.poolID(), ""))
	p.awaitPoolGone()
}

func TestPool_RefusesInvalidRequests(t *testing.T) {
	p := newPoolFixture(t, 0)
	p.start()
	const input = `{"spec": {"replicas": -1, "template": {"spec": {"provider": "fake", "port": 1}}}}`
	run, err := p.temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{ID: p.poolID(), TaskQueue: p.queue},
		pool.WorkflowType, json.RawMessage(input))
	require.NoError(t, err)
	require.ErrorContains(t, run.Get(t.Context(), nil), "spec.replicas")
	_, err = p.RotatePool(t.Context(), "default", p.name, "", fleet.Request{})
	require.ErrorIs(t, err, fleet.ErrNoPool)

	p.spec.Spread = []v1.SpreadEntry{{Max: 2}}
	p.applyPool()
	_, err = retry(t.Context(), func() (v1.Pool, error) {
		return p.ScalePool(t.Context(), "default", p.name, v1.Scale{Replicas: new(3)}, fleet.Request{})
	})
	var field *v1.FieldError
	require.ErrorAs(t, err, &field)
	require.Equal(t, "spec.replicas", field.Field)
	_, err = retry(t.Context(), func() (v1.Pool, error) {
		return p.RotatePool(t.Context(), "default", p.name, "", fleet.Request{IfGeneration: 7})
	})
	var conflict *fleet.ConflictError
	require.ErrorAs(t, err, &conflict)
	require.True(t, conflict.IsPrecondition())
	p.deletePool()
}

func TestPool_DeleteIsQueuedWithoutWorker(t *testing.T) {
	p := newPoolFixture(t, 1)
	stop := p.start()
	p.applyPool()
	p.awaitComplete()
	stop()
	_, err := p.DeletePool(t.Context(), "default", p.name, v1.Deletion{}, fleet.Request{})
	require.NoError(t, err)
	p.startWorker()
	p.awaitPoolGone()
}

func TestPool_MassBansReplaceEachMemberOnce(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.hasProvider = func(provider string) bool { return provider == fx.name }
	fx.Client = fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))
	fx.activities = []any{&feedbackact.Activities{Fleet: fleetadapter.Feedback{Client: fx.Client}}}
	p := poolOn(fx, 3) // too few for the feedback floor, which does not apply to members
	p.spec.Template.Spec.Provider = fx.name
	p.start()
	p.applyPool()
	p.awaitComplete()

	batch := feedbackmsg.Batch{Policy: feedbackmsg.Policy{Replace: 1, Budget: 60, Floor: 80}}
	old := p.members()
	for _, member := range slices.Repeat(old, 20) {
		batch.Reports = append(batch.Reports, feedbackmsg.Report{
			Provider: fx.name, Namespace: "default", Name: member.Metadata.Name, UID: member.Metadata.UID,
			CreatedAt: member.Status.InstanceCreatedAt, EgressIP: member.Status.IP, Domain: "shop.example",
			Kind: v1.ReportBanned, At: member.Status.Since,
		})
	}
	require.NoError(t, p.SendFeedback(t.Context(), batch))
	minReady := 3
	p.awaitPool(func(got v1.Pool) bool {
		minReady = min(minReady, got.Status.ReadyReplicas)
		return p.creates() == 6
	})
	require.Equal(t, 3, minReady)
	p.awaitComplete()
	require.Equal(t, 6, p.creates())
	require.EqualValues(t, 4, p.peak.Load())
	for _, member := range old {
		require.NoError(t, p.WaitGone(t.Context(), "default", member.Metadata.Name))
	}
	p.deletePool()
	require.NoError(t, p.temporal.CancelWorkflow(t.Context(), feedback.WorkflowID(fx.name), ""))
	require.Error(t, p.temporal.GetWorkflow(t.Context(), feedback.WorkflowID(fx.name), "").Get(t.Context(), nil))
}

func TestMember_WaitsForItsPortAndRetires(t *testing.T) {
	p := newPoolFixture(t, 0)
	p.portsClosed.Store(true)
	p.start()
	owner, operations := p.name, fleet.MembersOf(p.Client)
	p.name = fmt.Sprintf("%s-member", owner)
	member := p.proxyWith(spec)
	member.Metadata.Pool = owner
	uid, err := operations.StartMember(t.Context(), member)
	require.NoError(t, err)
	again, err := operations.StartMember(t.Context(), member)
	require.NoError(t, err)
	require.Equal(t, uid, again)

	p.awaitRunning()
	require.NoError(t, p.Report(t.Context(), p.get(), proxy.HealthReport{Undecided: true, Reason: v1.ReasonNoTarget}))
	require.NoError(t, operations.DeleteMember(t.Context(), v1.Metadata{Namespace: "default", Name: p.name, UID: "other"},
		v1.Deletion{}, false))
	require.Eventually(t, func() bool {
		var handled int
		result, err := p.temporal.QueryWorkflow(t.Context(), p.id(), "", proxy.QueryMessages)
		return err == nil && result.Get(&handled) == nil && handled == 2
	}, waitFor, tick)
	require.Equal(t, v1.PhaseRunning, p.get().Status.Phase, "the delete named another UID")
	require.True(t, p.get().Status.AwaitingProbe, "a health round does not check the port")
	p.portsClosed.Store(false)
	require.Eventually(t, func() bool { return p.get().Settled() }, waitFor, tick)

	for range 2 {
		p.update(proxy.UpdateReplace, proxy.ReplaceInput{Reason: "banned", Of: proxy.IdentityOf(p.get())})
	}
	retiring := func() bool { _, ok := p.get().Status.Condition(v1.ConditionRetiring); return ok }
	require.Eventually(t, retiring, waitFor, tick)
	require.True(t, p.get().Settled(), "it serves until its Pool has added another member")
	p.update(proxy.UpdateReplace, proxy.ReplaceInput{Reason: "by hand"})
	require.Eventually(t, func() bool { return p.creates() == 2 && p.get().Settled() }, waitFor, tick)
	require.False(t, retiring())

	p.deleteAndVerify()
	late, err := operations.StartMember(t.Context(), member)
	require.NoError(t, err)
	require.Empty(t, late, "a late attempt must not revive the member")
}

func TestPool_RepairsWithItsFallback(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.spec.Rollout.MinReady = "1s"
	p.start()
	p.applyPool()
	p.awaitComplete()
	working := p.members()[0]
	p.spec.Template.Spec.Port = closedPort
	p.spec.Template.Spec.Deadlines.FirstHealthy = "3s"
	p.applyPool()
	stalled, _ := p.awaitStalled(v1.ReasonMembersNotReady).Status.Condition(v1.ConditionStalled)
	require.Contains(t, stalled.Message, "repairs use the last template that worked")

	_, err := p.Delete(t.Context(), "default", working.Metadata.Name, "test", fleet.Request{})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		return slices.ContainsFunc(p.members(), func(m v1.Proxy) bool {
			return m.Metadata.UID != working.Metadata.UID && m.Spec.Port == spec.Port && m.Settled()
		})
	}, waitFor, tick)
	p.deletePool()
}

func TestPool_FallsAsleepAfterItsGracePeriod(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.spec.Idle.After = "1h"
	p.start()
	state := &pool.State{
		Spec: p.spec, Generation: 1, LastUsed: time.Now().Add(-2 * time.Hour), SleepAt: time.Now().Add(3 * time.Second),
	}
	_, err := p.temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{ID: p.poolID(), TaskQueue: p.queue},
		pool.WorkflowType, pool.Input{State: state})
	require.NoError(t, err)
	// A Pool that notices the end of its grace period late starts another, of a minute.
	p.awaitPoolWithin(3*waitFor, func(got v1.Pool) bool {
		return got.Status.Phase == v1.PoolIdle && len(p.backend.Instances()) == 0
	})

	p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.ScalePool(ctx, "default", p.name, v1.Scale{Replicas: new(1)}, fleet.Request{})
	})
	woken := p.awaitPool(func(got v1.Pool) bool { return got.Status.Phase == v1.PoolReady })
	require.EqualValues(t, 1, woken.Metadata.Generation, "the replicas are unchanged")
	p.deletePool()
}

func TestPool_EndsItsDrainsOnASecondDelete(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.spec.Template.Spec.DrainTimeout = "1h"
	p.start()
	p.applyPool()
	p.awaitComplete()
	p.spec.Rotation.MaxAge = "24h"
	p.applyPool()
	p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.DeletePool(ctx, "default", p.name, v1.Deletion{}, fleet.Request{})
	})
	require.Eventually(t, func() bool {
		return slices.ContainsFunc(p.members(), func(m v1.Proxy) bool { return m.Status.Draining() })
	}, waitFor, tick)
	p.deletePool()
	require.Equal(t, 1, p.creates())
}
