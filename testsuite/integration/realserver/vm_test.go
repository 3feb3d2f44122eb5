package realserver

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// vmFixture has a backend like a cloud's: an instance boots until the test calls Finish, and shuts down until it calls
// FinishDeletes. The proxy notices a change of a running instance without a drift sweep.
type vmFixture struct{ *fixture }

func newVMFixture(t *testing.T) vmFixture {
	t.Helper()
	fx := newFixture(t, fastTiming().WithSteadyPoll(200*time.Millisecond))
	fx.backend = fake.WithFaults(fake.New("fake", fake.WithProvisioning(), fake.WithSlowDelete()))
	return vmFixture{fx}
}

func (v vmFixture) start(s v1.ProxySpec) {
	v.t.Helper()
	v.startWorker()
	v.apply("apply", s)
}

// boot lets the instance of the nth create run, once the proxy has seen it booting.
func (v vmFixture) boot(n int) (id string) {
	v.t.Helper()
	id = v.awaitInstance(n)
	require.Eventually(v.t, func() bool {
		status := v.get().Status
		return status.Phase == v1.PhaseProvisioning && !status.InstanceCreatedAt.IsZero()
	}, waitFor, tick)
	v.backend.Finish(id)
	v.awaitState(v1.PhaseRunning, v1.ReasonCreated)
	return id
}

// finishDelete removes the instance, once the proxy has asked for that and has polled it since.
func (v vmFixture) finishDelete() {
	v.t.Helper()
	require.Eventually(v.t, func() bool {
		all := v.backend.Instances()
		return len(all) == 1 && all[0].Deleting
	}, waitFor, tick)
	v.awaitPolls(2)
	v.backend.FinishDeletes()
}

func (v vmFixture) shutDown() {
	v.t.Helper()
	v.requestDelete()
	v.finishDelete()
	v.awaitDeleted()
}

// continueWith starts a new run from the proxy's own state, as continue-as-new does, after edit has changed it. The
// workflow branches on some constant durations of minutes, and this stands in for waiting that long.
func (fx *fixture) continueWith(edit func(*proxy.State)) {
	fx.t.Helper()
	first := fx.runID()
	fx.signal(proxy.SignalHint, proxy.Hint{Renew: true})
	require.Eventually(fx.t, func() bool { return fx.runID() != first }, waitFor, tick)
	started := fx.history("").Events[0].GetWorkflowExecutionStartedEventAttributes()
	var in proxy.Input
	require.NoError(fx.t, converter.GetDefaultDataConverter().FromPayloads(started.Input, &in))
	require.NoError(fx.t, fx.temporal.TerminateWorkflow(fx.t.Context(), fx.id(), "", "test"))

	edit(in.State)
	fx.startWith(&in)
}

// startWith starts the Proxy workflow without the checks of the fleet client.
func (fx *fixture) startWith(in *proxy.Input) client.WorkflowRun {
	fx.t.Helper()
	options := client.StartWorkflowOptions{ID: fx.id(), TaskQueue: fx.queue}
	run, err := fx.temporal.ExecuteWorkflow(fx.t.Context(), options, proxy.WorkflowType, in)
	require.NoError(fx.t, err)
	return run
}

func TestVM_BootsSlowly(t *testing.T) {
	v := newVMFixture(t)
	v.start(spec)
	id := v.awaitInstance(1)
	v.backend.SetReason(id, "STAGING")
	v.awaitPolls(3)
	require.Empty(t, v.get().Status.IP)

	v.boot(1)
	require.Equal(t, v.backend.Instances()[0].IP, v.get().Status.IP)
	v.shutDown()
	require.Equal(t, 1, v.backend.Calls(providers.OpDelete))
}

func TestVM_IsReplaced(t *testing.T) {
	for name, tc := range map[string]struct {
		state  providers.State
		reason string
	}{
		"after a preemption":  {providers.StateTerminated, v1.ReasonInstanceTerminated},
		"after a stop":        {providers.StateStopped, v1.ReasonInstanceStopped},
		"in an unknown state": {"Hibernating", v1.ReasonInstanceStopped},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVMFixture(t)
			v.start(spec)
			v.backend.SetState(v.boot(1), tc.state)
			v.awaitState(v1.PhaseReplacing, tc.reason)
			require.Empty(t, v.get().Status.IP)

			v.finishDelete()
			v.boot(2)
			require.Equal(t, 1, v.get().Status.Replacements)
			v.shutDown()
		})
	}
}

func TestVM_IsKeptThroughAReboot(t *testing.T) {
	v := newVMFixture(t)
	v.start(spec)
	v.backend.SetState(v.boot(1), providers.StateProvisioning)
	v.awaitState(v1.PhaseProvisioning, v1.ReasonProvisioning)
	require.Equal(t, v1.ReasonInstanceNotRunning, v.get().Status.Failure.Reason)
	v.boot(1)
	require.Nil(t, v.get().Status.Failure)
	require.Zero(t, v.backend.Calls(providers.OpDelete))
	v.shutDown()
}

func TestVM_IsDeletedWhileItBoots(t *testing.T) {
	v := newVMFixture(t)
	v.start(spec)
	v.awaitInstance(1)
	v.awaitPolls(2)
	v.shutDown()
}

func TestVM_IsNotTouchedWithoutItsUID(t *testing.T) {
	v := newVMFixture(t)
	v.start(spec)
	v.boot(1)
	marked := v.backend.Instances()[0]
	unmarked := marked
	unmarked.UID = ""
	v.backend.Plant(unmarked)
	v.signal(proxy.SignalHint, proxy.Hint{})
	require.Contains(t, v.awaitState(v1.PhaseBlocked, v1.ReasonPermanentError).Message, "carries no UID")
	require.Zero(t, v.backend.Calls(providers.OpDelete))

	v.backend.Plant(marked)
	v.shutDown()
}

func TestLateFailure_IsRetriedAfterItsBackoff(t *testing.T) {
	for _, class := range providers.Classes() {
		t.Run(string(class), func(t *testing.T) {
			v := newVMFixture(t)
			v.timing.Retry = proxy.PollSchedule{Poll: time.Second, Max: time.Second, Lease: time.Hour}
			v.timing.Quota = v.timing.Retry
			v.timing.Blocked = v.timing.Retry
			v.backend.FailCreate(class, "the operation has failed")
			v.start(spec)
			v.awaitEvent(v1.ReasonCreateFailed)

			v.boot(2)
			require.Equal(t, 2, v.backend.Requests()[1].Attempt)
			require.Equal(t, 1, v.backend.Calls(providers.OpDelete), "the remains of the first create")
			v.shutDown()
		})
	}
}

// failCreatesLate makes the backend accept each create, and fail it afterwards.
func (fx *fixture) failCreatesLate(class providers.Class) {
	fx.backend.Before(providers.OpCreate, func(context.Context) error {
		fx.backend.FailCreate(class, "the operation has failed")
		return nil
	})
}

func TestLateFailure_StaysInTheMemoThroughItsRetries(t *testing.T) {
	v := newVMFixture(t)
	v.failCreatesLate(providers.ErrTransient)
	v.start(spec)
	backoff := v.awaitState(v1.PhasePending, v1.ReasonCreateFailed)
	require.NotContains(t, backoff.Message, "short-lived")
	failure := v.get().Status.Failure
	require.NotNil(t, failure)
	require.Equal(t, v1.ReasonTransientError, failure.Reason)

	v.backend.Heal()
	v.update(proxy.UpdateRetry, proxy.ReasonInput{})
	require.Eventually(t, func() bool { return !v.get().Status.InstanceCreatedAt.IsZero() }, waitFor, tick)
	require.Equal(t, failure, v.get().Status.Failure)
	v.boot(len(v.backend.Requests()))
	require.Nil(t, v.get().Status.Failure)
	v.shutDown()
}

func TestLateFailure_ReachesThePool(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.failCreatesLate(providers.ErrQuotaExceeded)
	p.start()
	p.applyPool()
	require.Equal(t, v1.ReasonQuotaExceeded, p.awaitStalled(v1.ReasonCreateFailed).Status.Spread[0].Cause)
	p.deletePool()
}

func TestLateFailure_IsOvertakenByANewSpec(t *testing.T) {
	v := newVMFixture(t)
	v.backend.FailCreate(providers.ErrPermanent, "the image is retired")
	v.start(spec)
	require.Contains(t, v.awaitState(v1.PhaseBlocked, v1.ReasonCreateFailed).Message, "the image is retired")

	edited := spec
	edited.Placement.Image = "debian-13"
	v.apply("edit", edited)
	v.boot(2)
	v.shutDown()
}

func TestLateFailure_LeavesNothingAfterADelete(t *testing.T) {
	v := newVMFixture(t)
	v.backend.FailCreate(providers.ErrQuotaExceeded, "no CPUs are left")
	v.start(spec)
	v.awaitState(v1.PhaseProvisioning, v1.ReasonCreateFailed)
	v.deleteAndVerify()
	require.Len(t, v.backend.Requests(), 1)
}

func TestCrashLoop_BacksOffFromTheThirdInstance(t *testing.T) {
	const firstBackoff = 30 * time.Second
	v := newVMFixture(t)
	v.start(spec)
	for n := 1; n <= 2; n++ {
		v.backend.SetState(v.boot(n), providers.StateTerminated)
		v.finishDelete()
	}
	v.boot(3)
	v.shutDown()

	var creates []time.Time // the workflow's time at each
	var now time.Time
	for _, ev := range v.history("").Events {
		if ev.GetWorkflowTaskStartedEventAttributes() != nil {
			now = ev.EventTime.AsTime()
		}
		if ev.GetActivityTaskScheduledEventAttributes().GetActivityType().GetName() == "CreateInstance" {
			creates = append(creates, now)
		}
	}
	require.Len(t, creates, 3)
	require.False(t, creates[2].Before(creates[1].Add(firstBackoff)))
}

func TestCrashLoop_BlocksAtTheTenthInstance(t *testing.T) {
	v := newVMFixture(t)
	v.start(spec)
	id := v.boot(1)
	v.continueWith(func(s *proxy.State) { s.RecentCreates = 10 })
	v.backend.SetState(id, providers.StateTerminated)
	v.finishDelete()
	v.awaitState(v1.PhaseBlocked, v1.ReasonNeverHealthy)
	require.Len(t, v.backend.Requests(), 1)

	v.update(proxy.UpdateRetry, proxy.ReasonInput{})
	v.boot(2)
	v.shutDown()
}

func TestCrashLoop_IsForgottenAfterALongUptime(t *testing.T) {
	v := newVMFixture(t)
	v.start(spec)
	id := v.boot(1)
	v.continueWith(func(s *proxy.State) {
		s.RecentCreates = 10
		s.RunningSince = s.RunningSince.Add(-time.Hour)
	})
	v.backend.SetState(id, providers.StateTerminated)
	v.finishDelete()
	v.boot(2)
	v.shutDown()
}

func TestUnconfirmedLoss_KeepsTheInstance(t *testing.T) {
	for name, isListed := range map[string]bool{"that is listed": true, "that the listing misses too": false} {
		t.Run(name, func(t *testing.T) {
			v := newVMFixture(t)
			v.start(spec)
			id := v.boot(1)
			if !isListed {
				v.backend.PartialList(id)
			}
			v.backend.NextErr(providers.OpGet, providers.ErrNotFound)
			v.awaitEvent(v1.ReasonInstanceLost)
			v.awaitState(v1.PhaseRunning, v1.ReasonCreated)
			require.Len(t, v.backend.Requests(), 1)

			v.backend.Heal()
			v.shutDown()
		})
	}
}

func TestUnconfirmedLoss_WaitsForANewInstanceToAppear(t *testing.T) {
	v := newVMFixture(t)
	v.backend.HideNew(4)
	v.start(spec)
	v.boot(1)
	v.shutDown()
	require.Len(t, v.backend.Requests(), 1)
}

func TestUnconfirmedLoss_DeletesAnInstanceThatIsStillListed(t *testing.T) {
	v := newVMFixture(t)
	v.start(spec)
	v.boot(1)
	v.backend.Before(providers.OpGet, fake.Failing(providers.ErrNotFound))
	v.shutDown()
	require.Equal(t, 1, v.backend.Calls(providers.OpDelete))
}

func TestUnconfirmedLoss_PrecedesACreateInAnotherZone(t *testing.T) {
	v := newVMFixture(t)
	v.backend.NextErr(providers.OpCreate, providers.ErrQuotaExceeded)
	v.start(spec)
	v.awaitState(v1.PhasePending, v1.ReasonQuotaExceeded)

	edited := spec
	edited.Placement.Zone = "b"
	v.apply("edit", edited)
	v.boot(1)
	require.GreaterOrEqual(t, v.backend.Calls(providers.OpList), 2, "the first create may have left an instance")
	v.shutDown()
}

func TestDelete_LeavesAnInstanceWhoseHostIsNotConfigured(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	removed := func(context.Context) error {
		return &providers.Error{Class: providers.ErrPermanent, Err: &providers.LeftBehindError{Place: "host-a"}}
	}
	fx.backend.Before(providers.OpGet, removed)
	fx.backend.Before(providers.OpDelete, removed)
	fx.emptyList.Store(true)
	fx.requestDelete()

	var r proxy.Result
	require.NoError(t, fx.temporal.GetWorkflow(t.Context(), fx.id(), "").Get(t.Context(), &r))
	require.Contains(t, r.LeftBehind, fx.backend.Instances()[0].ID)
	require.Contains(t, r.Reason, "host-a")
}

func TestDelete_DuringASlowCreateRemovesItsInstance(t *testing.T) {
	v := newVMFixture(t)
	create := newGate()
	v.backend.After(providers.OpCreate, create.hook)
	v.start(spec)
	<-create.arrived
	v.requestDelete()
	close(create.release)
	v.finishDelete()
	v.awaitDeleted()
}
