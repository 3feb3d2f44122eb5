package realserver

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// gate simulates a hung backend. Its hook blocks the first call until release is closed, and
// ignores the context.
type gate struct {
	called           atomic.Bool
	arrived, release chan struct{}
}

func newGate() *gate { return &gate{arrived: make(chan struct{}), release: make(chan struct{})} }

func (h *gate) hook(context.Context) error {
	if h.called.CompareAndSwap(false, true) {
		close(h.arrived)
		<-h.release
	}
	return nil
}

// An activity timeout does not stop the running attempt.
func TestCreate_OverlappingAttemptsMakeOneInstance(t *testing.T) {
	timing := fastTiming()
	timing.Create = activities.Limits{Attempt: shortAttempt, Total: time.Minute}
	fx := newFixture(t, timing)
	first := newGate()
	fx.backend.Before(providers.OpCreate, first.hook)
	fx.startWorker()
	fx.apply("apply", spec)
	<-first.arrived
	fx.awaitRunning() // by the second attempt
	close(first.release)
	// The backend now executes the request of the first attempt.
	_, err := fx.backend.Provider.Create(t.Context(), fx.backend.Requests()[0])
	require.NoError(t, err)
	require.Equal(t, 2, fx.backend.Calls(providers.OpCreate))
	require.Len(t, fx.backend.Instances(), 1)
	fx.deleteAndVerify()
}

func TestCreate_RetryFindsInstanceOfTimedOutAttempt(t *testing.T) {
	timing := fastTiming()
	timing.Create = activities.Limits{Attempt: time.Second, Total: time.Minute}
	fx := newFixture(t, timing)
	first := newGate()
	fx.backend.After(providers.OpCreate, first.hook)
	fx.startWorker()
	fx.apply("apply", spec)
	<-first.arrived
	fx.awaitRunning()
	close(first.release)
	require.Equal(t, 1, fx.backend.Requests()[1].Attempt, "a retry keeps the attempt number")
	require.Len(t, fx.backend.Instances(), 1)
	fx.deleteAndVerify()
}

func TestDelete_ResumesAfterWorkerStops(t *testing.T) {
	timing := fastTiming()
	timing.Call = activities.Limits{Attempt: 2 * time.Second, Total: time.Minute}
	fx := newFixture(t, timing)
	stop := fx.startWorker()
	fx.apply("apply", spec)
	fx.awaitRunning()
	first := newGate()
	defer close(first.release)
	fx.backend.Before(providers.OpDelete, first.hook)
	_, err := fx.Delete(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	<-first.arrived
	stop() // does not wait for activities
	fx.startWorker()
	fx.awaitDeleted()
	require.GreaterOrEqual(t, fx.backend.Calls(providers.OpDelete), 2)
}

// Cancellation reaches an activity only in a heartbeat response.
func TestDelete_CancelsHungWatch(t *testing.T) {
	timing := fastTiming()
	timing.Steady = proxy.PollSchedule{Poll: 200 * time.Millisecond, Max: 200 * time.Millisecond, Lease: time.Hour}
	fx := newFixture(t, timing)
	fx.throttle = time.Second
	fx.startRunning()
	cancelled := make(chan struct{})
	hanging := make(chan struct{})
	var called atomic.Bool
	fx.backend.Before(providers.OpGet, func(ctx context.Context) error {
		if called.CompareAndSwap(false, true) {
			close(hanging)
			<-ctx.Done()
			close(cancelled)
		}
		return nil
	})
	<-hanging
	_, err := fx.Delete(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	select {
	case <-cancelled:
	case <-time.After(waitFor):
		t.Fatal("the watch was not cancelled")
	}
	fx.awaitDeleted()
}

func TestCreate_DoesNotRetryPermanentError(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.backend.Before(providers.OpCreate, fake.FailingWith(providers.ErrPermanent, "no machine type x9"))
	fx.startWorker()
	fx.apply("apply", spec)
	require.Eventually(t, func() bool { return fx.get().Status.Phase == v1.PhaseBlocked }, waitFor, tick)
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate))
	failed := 0
	for _, ev := range fx.history("").Events {
		if a := ev.GetActivityTaskFailedEventAttributes(); a != nil {
			failed++
			require.Equal(t, enums.RETRY_STATE_NON_RETRYABLE_FAILURE, a.GetRetryState())
		}
	}
	require.Equal(t, 1, failed)
	fx.deleteAndVerify()
}

func TestCreate_BacksOffOnQuotaError(t *testing.T) {
	fx := newFixture(t, proxy.DefaultTiming())
	fx.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded))
	fx.startWorker()
	fx.apply("apply", spec)
	require.Eventually(t, func() bool { return fx.reason() == v1.ReasonQuotaExceeded }, waitFor, tick)
	c, _ := fx.get().Status.Condition(v1.ConditionProvisioned)
	require.GreaterOrEqual(t, fx.get().Status.NextAttemptAt.Sub(c.LastTransitionTime), time.Minute)
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate))
	fx.deleteAndVerify()
}

func TestDelete_OutlastsOutage(t *testing.T) {
	timing := fastTiming()
	timing.Call = activities.Limits{Attempt: time.Second, Total: time.Second}
	fx := newFixture(t, timing)
	fx.startRunning()
	fx.backend.Before(providers.OpDelete, fake.Failing(providers.ErrTransient))
	_, err := fx.Delete(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return fx.backend.Calls(providers.OpDelete) >= 4 }, waitFor, tick)
	require.Equal(t, enums.WORKFLOW_EXECUTION_STATUS_RUNNING, fx.describe().WorkflowExecutionInfo.Status)
	fx.backend.Heal()
	fx.awaitDeleted()
}

func TestCancel_DuringCreateLeavesNothing(t *testing.T) {
	timing := fastTiming()
	timing.Create = activities.Limits{Attempt: shortAttempt, Total: shortAttempt}
	fx := newFixture(t, timing)
	first := newGate()
	defer close(first.release)
	fx.backend.After(providers.OpCreate, first.hook)
	fx.startWorker()
	fx.apply("apply", spec)
	<-first.arrived
	require.Len(t, fx.backend.Instances(), 1)
	require.NoError(t, fx.temporal.CancelWorkflow(t.Context(), fx.id(), ""))
	fx.awaitDeleted()
}

func TestProxy_HoldExpiresAndCleanupIsSkipped(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	updateResult, err := fx.tryUpdate("hold", proxy.UpdateHold, proxy.HoldInput{Reason: "Banned", For: "2s"})
	require.NoError(t, err)
	require.True(t, updateResult.Proxy.Status.Held) // a later read could come after the expiry
	require.Eventually(t, func() bool { return !fx.get().Status.Held }, waitFor, tick)
	fx.backend.Break(providers.ErrTransient)
	fx.update(proxy.UpdateDelete, proxy.DeleteInput{Reason: "host burnt down", SkipCleanup: true})
	var r proxy.Result
	require.NoError(t, fx.temporal.GetWorkflow(t.Context(), fx.id(), "").Get(t.Context(), &r))
	require.Contains(t, r.LeftBehind, fx.backend.Instances()[0].ID)
	require.Equal(t, "host burnt down", r.Reason)
	fx.replay(fx.id())
}

func TestSkipCleanup_DoesNotWaitForProviderCall(t *testing.T) {
	for op, prepare := range map[string]func(*fixture){
		providers.OpCreate: func(fx *fixture) { fx.startWorker(); fx.apply("apply", spec) },
		providers.OpDelete: func(fx *fixture) { fx.startRunning(); fx.requestDelete() },
	} {
		t.Run(op, func(t *testing.T) {
			timing := fastTiming()
			timing.Create = activities.Limits{Attempt: time.Hour, Total: time.Hour} // the call outlasts the test
			timing.Call = timing.Create
			fx := newFixture(t, timing)
			call := newGate()
			defer close(call.release)
			fx.backend.Before(op, call.hook)
			prepare(fx)
			<-call.arrived
			fx.update(proxy.UpdateDelete, proxy.DeleteInput{Reason: "host burnt down", SkipCleanup: true})
			ctx, cancel := context.WithTimeout(t.Context(), waitFor)
			defer cancel()
			var r proxy.Result
			require.NoError(t, fx.temporal.GetWorkflow(ctx, fx.id(), "").Get(ctx, &r))
			require.NotEmpty(t, r.LeftBehind)
			fx.replay(fx.id())
		})
	}
}

// The old hold's timer and the new hold can arrive in one workflow task.
func TestHold_IgnoresTimerOfPreviousHold(t *testing.T) {
	fx := newFixture(t, fastTiming())
	stop := fx.startWorker()
	fx.apply("apply", spec)
	fx.awaitRunning()
	fx.update(proxy.UpdateHold, proxy.HoldInput{For: "1s"})
	stop()
	require.Eventually(t, func() bool {
		_, byType := fx.countEvents("")
		return byType[enums.EVENT_TYPE_TIMER_FIRED] == 1
	}, waitFor, tick)
	held := make(chan error)
	go func() {
		_, err := fx.tryUpdate("another", proxy.UpdateHold, proxy.HoldInput{Reason: "Banned"})
		held <- err
	}()
	fx.startWorker()
	require.NoError(t, <-held)
	fx.action("afterwards", proxy.UpdateRetry) // forces another workflow task
	require.True(t, fx.get().Status.Held)
	fx.deleteAndVerify()
}

func TestSkipCleanup_DoesNotWaitForARead(t *testing.T) {
	timing := fastTiming()
	timing.Call = activities.Limits{Attempt: time.Hour, Total: time.Hour} // the call outlasts the test
	fx := newFixture(t, timing)
	fx.startRunning()
	read := newGate()
	defer close(read.release)
	fx.backend.Before(providers.OpGet, read.hook)
	fx.requestDelete()
	<-read.arrived
	fx.update(proxy.UpdateDelete, proxy.DeleteInput{Reason: "host burnt down", SkipCleanup: true})
	var r proxy.Result
	require.NoError(t, fx.temporal.GetWorkflow(t.Context(), fx.id(), "").Get(t.Context(), &r))
	require.Contains(t, r.LeftBehind, fx.backend.Instances()[0].ID)
}
