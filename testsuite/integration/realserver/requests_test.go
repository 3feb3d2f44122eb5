package realserver

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestReplace_IsIdempotent(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	first := fx.get().Status
	_, err := fx.Replace(t.Context(), "default", fx.name, "its address is banned", fleet.Request{ID: "once"})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return fx.backend.Calls(providers.OpCreate) == 2 }, waitFor, tick)
	fx.awaitRunning()
	require.Len(t, fx.backend.Instances(), 1)
	require.True(t, fx.get().Status.InstanceCreatedAt.After(first.InstanceCreatedAt))
	again, err := fx.Replace(t.Context(), "default", fx.name, "its address is banned", fleet.Request{ID: "once"})
	require.NoError(t, err)
	require.NotEmpty(t, again.Metadata.UID)
	fx.awaitRunning()
	require.Equal(t, 2, fx.backend.Calls(providers.OpCreate))
	require.Contains(t, fx.timelineReasons(), "ReplaceRequested")
	fx.deleteAndVerify()
}

func TestReplace_ConflictsWithoutInstance(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startBlocked()
	_, err := fx.Replace(t.Context(), "default", fx.name, "", fleet.Request{})
	var conflict *fleet.ConflictError
	require.ErrorAs(t, err, &conflict)
	require.Equal(t, "status.providerID", conflict.Field)
	fx.backend.Heal()
	_, err = fx.Retry(t.Context(), "default", fx.name, "the image is there now", fleet.Request{})
	require.NoError(t, err)
	fx.awaitRunning()
	require.Contains(t, fx.timelineReasons(), "RetryRequested")
	fx.deleteAndVerify()
}

func TestUpdates_AreVisibleDuringSlowProviderCall(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	get := newGate()
	fx.backend.Before(providers.OpGet, get.hook)
	_, err := fx.Retry(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	<-get.arrived
	_, err = fx.Hold(t.Context(), "default", fx.name, v1.Hold{Reason: "Suspicious"}, fleet.Request{})
	require.NoError(t, err)
	require.True(t, fx.get().Status.Held, "the hold must be visible at once")
	changed := spec
	changed.HealthCheck.Target = "target:443"
	fx.apply("change", changed)
	require.EqualValues(t, 2, fx.get().Metadata.Generation)
	close(get.release)
	fx.deleteAndVerify()
}

// A stale generation is rejected, unless the request is a retry of one that succeeded.
func TestUpdates_CheckGeneration(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	changed := spec
	changed.HealthCheck.Target = "target:443"
	first, second := fleet.Request{IfGeneration: 1}, fleet.Request{IfGeneration: 2}
	one := fleet.Request{ID: "one", IfGeneration: 1}
	_, _, err := fx.Apply(t.Context(), fx.proxyWith(changed), one)
	require.NoError(t, err)
	again, _, err := fx.Apply(t.Context(), fx.proxyWith(changed), one)
	require.NoError(t, err, "retry after a lost response")
	require.EqualValues(t, 2, again.Metadata.Generation)
	fx.continueAsNew(fx.runID())
	_, _, err = fx.Apply(t.Context(), fx.proxyWith(changed), one)
	require.NoError(t, err, "retry after continue-as-new")

	_, _, err = fx.Apply(t.Context(), fx.proxyWith(spec), first)
	var conflict *fleet.ConflictError
	require.ErrorAs(t, err, &conflict)
	require.True(t, conflict.IsPrecondition())
	require.Equal(t, `metadata.generation: "2" does not match the expected generation 1`, conflict.Error())
	_, err = fx.Delete(t.Context(), "default", fx.name, "", first)
	require.ErrorAs(t, err, &conflict)
	_, err = fx.Hold(t.Context(), "default", fx.name, v1.Hold{}, first)
	require.ErrorAs(t, err, &conflict)
	_, err = fx.Hold(t.Context(), "default", fx.name, v1.Hold{}, second)
	require.NoError(t, err)
	_, _, err = fx.Apply(t.Context(), v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: fx.name + "-x"}, Spec: spec,
	}, first)
	require.ErrorIs(t, err, fleet.ErrNotFound, "a conditional apply must not create")
	fx.deleteAndVerify()
}

func TestHold_Expires(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	held, err := fx.Hold(t.Context(), "default", fx.name, v1.Hold{Reason: "billing", For: "1s"}, fleet.Request{})
	require.NoError(t, err)
	require.True(t, held.Status.Held, "the response includes the hold")
	_, usable := v1.EndpointOf(held)
	require.False(t, usable, "a held proxy is not in discovery")
	require.Eventually(t, func() bool {
		_, usable := v1.EndpointOf(fx.get())
		return usable
	}, waitFor, tick, "the hold must expire")
	require.Equal(t, []string{"HoldRequested", "Resumed"}, fx.timelineReasons()[len(fx.timelineReasons())-2:])
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate), "a hold keeps the instance")
	fx.deleteAndVerify()
}

func TestHold_LastsUntilResumed(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	longest := v1.Hold{For: v1.Duration(v1.MaxHold.String())}
	_, err := fx.Hold(t.Context(), "default", fx.name, longest, fleet.Request{})
	require.NoError(t, err)
	_, err = fx.Hold(t.Context(), "default", fx.name, v1.Hold{Reason: "Suspicious"}, fleet.Request{})
	require.NoError(t, err)
	c, _ := fx.get().Status.Condition(v1.ConditionHeld)
	require.Equal(t, "Suspicious", c.Reason)
	p, err := fx.Resume(t.Context(), "default", fx.name, "false alarm", fleet.Request{})
	require.NoError(t, err)
	require.False(t, p.Status.Held)
	fx.deleteAndVerify()
}

// The Temporal CLI bypasses the fleet client's validation.
func TestHold_IsValidatedByWorkflow(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	for _, in := range []any{
		proxy.HoldInput{For: v1.Duration((v1.MaxHold + time.Second).String())},
		proxy.HoldInput{For: v1.Duration((v1.MinHold - time.Millisecond).String())},
		proxy.HoldInput{For: "soon"},
	} {
		h, err := fx.temporal.UpdateWorkflow(t.Context(), client.UpdateWorkflowOptions{
			WorkflowID: fx.id(), UpdateName: proxy.UpdateHold, Args: []any{in},
			WaitForStage: client.WorkflowUpdateStageCompleted,
		})
		if err == nil {
			err = h.Get(t.Context(), nil)
		}
		require.ErrorContains(t, err, "for: ")
	}
	require.False(t, fx.get().Status.Held)
	fx.deleteAndVerify()
}

func TestLeaveBehind_ReportsInstance(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	fx.backend.Before(providers.OpDelete, fake.FailingWith(providers.ErrPermanent, "the zone is gone"))
	_, err := fx.Delete(t.Context(), "default", fx.name, "not needed any more", fleet.Request{})
	require.NoError(t, err)
	id := fx.get().Status.ProviderID
	_, err = fx.Replace(t.Context(), "default", fx.name, "", fleet.Request{})
	require.ErrorIs(t, err, fleet.ErrConflict, "it is being deleted")
	_, err = fx.LeaveBehind(t.Context(), "default", fx.name, "the zone is closed for good", fleet.Request{})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), waitFor)
	defer cancel()
	var left *fleet.LeftError
	require.ErrorAs(t, fx.WaitGone(ctx, "default", fx.name), &left)
	require.Equal(t, "instance "+id+" on provider fake", left.Left)
	require.Equal(t, "the zone is closed for good", left.Reason)
	c, _ := left.Proxy.Status.Condition(v1.ConditionDeleting)
	require.Equal(t, v1.ReasonLeftBehind, c.Reason)
	require.Len(t, fx.backend.Instances(), 1, "left for garbage collection")
	_, err = fx.Get(t.Context(), "default", fx.name)
	require.ErrorIs(t, err, fleet.ErrNotFound)
	fx.replay(fx.id())
}

func TestLeaveBehind_BeforeCreateLeavesNothing(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.applyWithoutWorker()
	_, err := fx.LeaveBehind(t.Context(), "default", fx.name, "never mind", fleet.Request{})
	require.NoError(t, err)
	fx.startWorker()
	fx.awaitDeleted()
	require.Zero(t, fx.backend.Calls(providers.OpCreate))
}

func TestLeaveBehind_FallsBackToSignalWithoutWorker(t *testing.T) {
	fx := newFixture(t, fastTiming())
	stop := fx.startWorker()
	fx.apply("apply", spec)
	fx.awaitRunning()
	stop()
	_, err := fx.LeaveBehind(t.Context(), "default", fx.name, "no worker", fleet.Request{})
	require.NoError(t, err)
	fx.startWorker()
	ctx, cancel := context.WithTimeout(t.Context(), waitFor)
	defer cancel()
	var left *fleet.LeftError
	require.ErrorAs(t, fx.WaitGone(ctx, "default", fx.name), &left)
	require.Equal(t, "no worker", left.Reason)
	var signalled proxy.DeleteInput
	for _, e := range fx.history("").Events { // the server may drop an update, so the signal must carry the request
		if in := e.GetWorkflowExecutionSignaledEventAttributes().GetInput(); in != nil {
			require.NoError(t, converter.GetDefaultDataConverter().FromPayloads(in, &signalled))
		}
	}
	require.True(t, signalled.SkipCleanup)
	fx.replay(fx.id())
}

func TestTimeline_IsOrderedAndEndsWithProxy(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	events, err := fx.Timeline(t.Context(), "default", fx.name)
	require.NoError(t, err)
	require.Greater(t, len(events), 1)
	for i := range events[1:] {
		require.False(t, events[i+1].At.Before(events[i].At), "oldest first")
	}
	fx.deleteAndVerify()
	_, err = fx.Timeline(t.Context(), "default", fx.name)
	require.ErrorIs(t, err, fleet.ErrNotFound, "a deleted proxy has no timeline")
}

func TestRequests_NeedProxyAndWorker(t *testing.T) {
	fx := newFixture(t, fastTiming())
	send := func(name string, timeout time.Duration) map[string]error {
		errs := map[string]error{}
		try := func(op string, call func(context.Context) error) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			errs[op] = call(ctx)
		}
		try("replace", func(ctx context.Context) error {
			_, err := fx.Client.Replace(ctx, "default", name, "", fleet.Request{})
			return err
		})
		try("retry", func(ctx context.Context) error {
			_, err := fx.Client.Retry(ctx, "default", name, "", fleet.Request{})
			return err
		})
		try("hold", func(ctx context.Context) error {
			_, err := fx.Client.Hold(ctx, "default", name, v1.Hold{}, fleet.Request{})
			return err
		})
		try("resume", func(ctx context.Context) error {
			_, err := fx.Client.Resume(ctx, "default", name, "", fleet.Request{})
			return err
		})
		try("timeline", func(ctx context.Context) error { _, err := fx.Client.Timeline(ctx, "default", name); return err })
		return errs
	}
	for op, err := range send("missing", waitFor) {
		require.ErrorIs(t, err, fleet.ErrNotFound, op)
	}
	_, err := fx.LeaveBehind(t.Context(), "default", "missing", "why not", fleet.Request{})
	require.ErrorIs(t, err, fleet.ErrNotFound)
	fx.applyWithoutWorker()
	for op, err := range send(fx.name, time.Second) {
		require.ErrorIs(t, err, fleet.ErrUnavailable, op)
		require.NotErrorIs(t, err, fleet.ErrNotFound, op)
	}
	fx.startWorker()
	fx.deleteAndVerify()
}

func (fx *fixture) applyWithoutWorker() {
	fx.t.Helper()
	var err error
	// On a busy machine the deadline can pass before the server has started the workflow.
	require.Eventually(fx.t, func() bool {
		ctx, cancel := context.WithTimeout(fx.t.Context(), 2*time.Second)
		defer cancel()
		_, _, err = fx.Client.Apply(ctx, fx.proxyWith(spec), fleet.Request{ID: "apply"})
		_, missing := fx.temporal.DescribeWorkflow(fx.t.Context(), fx.id(), "")
		return missing == nil && errors.Is(err, fleet.ErrNoWorker)
	}, waitFor, tick, "the workflow starts, and the error says that no worker responded")
	require.ErrorIs(fx.t, err, fleet.ErrUnavailable)
}

// startBlocked starts a worker and a proxy whose create fails permanently.
func (fx *fixture) startBlocked() {
	fx.t.Helper()
	fx.backend.Before(providers.OpCreate, fake.FailingWith(providers.ErrPermanent, "no such image"))
	fx.startWorker()
	fx.apply("apply", spec)
	require.Eventually(fx.t, func() bool { return fx.get().Status.Phase == v1.PhaseBlocked }, waitFor, tick)
}

func (fx *fixture) timelineReasons() (all []string) {
	fx.t.Helper()
	events, err := fx.Timeline(fx.t.Context(), "default", fx.name)
	require.NoError(fx.t, err)
	for _, e := range events {
		all = append(all, e.Reason)
	}
	return all
}
