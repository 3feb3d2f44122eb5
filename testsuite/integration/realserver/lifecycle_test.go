package realserver

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestProxy_Lifecycle(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	p, created := fx.apply("apply", spec)
	require.True(t, created)
	require.Equal(t, fx.describe().WorkflowExecutionInfo.FirstRunId, p.Metadata.UID, "the UID is the first run ID")
	fx.awaitRunning()
	require.Equal(t, p.Metadata.UID, fx.backend.Instances()[0].UID)
	require.Equal(t, "default/"+fx.name, fx.backend.Instances()[0].Owner)
	_, created = fx.apply("again", spec)
	require.False(t, created)
	require.EqualValues(t, 1, fx.get().Metadata.Generation)
	p, err := fx.Delete(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	require.Equal(t, v1.PhaseDeleting, p.Status.Phase, "the response includes the new phase")
	fx.awaitDeleted()
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate))
}

func TestProxy_SpecChangeReplacesInstance(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	other := spec
	other.Port++
	fx.apply("other", other)
	require.Eventually(t, func() bool { return fx.get().Status.ObservedGeneration == 2 }, waitFor, tick)
	fx.awaitRunning()
	require.Len(t, fx.backend.Instances(), 1)
	require.Len(t, fx.backend.Requests(), 2)
	require.Equal(t, other.Port, fx.backend.Requests()[1].Port)
	fx.deleteAndVerify()
}

func TestProxy_RetryUnblocks(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.backend.Before(providers.OpCreate, fake.FailingWith(providers.ErrPermanent, "no such image"))
	fx.startWorker()
	fx.apply("apply", spec)
	require.Eventually(t, func() bool { return fx.get().Status.Phase == v1.PhaseBlocked }, waitFor, tick)
	c, _ := fx.get().Status.Condition(v1.ConditionProvisioned)
	require.Contains(t, c.Message, "no such image")
	require.False(t, fx.get().Status.NextAttemptAt.IsZero())
	fx.backend.Heal()
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate))
	fx.action("retry", proxy.UpdateRetry)
	fx.awaitRunning()
	fx.deleteAndVerify()
}

func TestProxy_RecoversFromQuotaError(t *testing.T) {
	timing := fastTiming()
	timing.Quota.Poll, timing.Quota.Max = 200*time.Millisecond, 200*time.Millisecond
	fx := newFixture(t, timing)
	fx.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded))
	fx.startWorker()
	fx.apply("apply", spec)
	require.Eventually(t, func() bool { return fx.backend.Calls(providers.OpCreate) >= 3 }, waitFor, tick)
	require.Equal(t, v1.ReasonQuotaExceeded, fx.reason())
	require.Equal(t, v1.PhasePending, fx.get().Status.Phase)
	fx.backend.Heal()
	fx.awaitRunning()
	fx.deleteAndVerify()
}

func TestProxy_IsDeletedWhileItsProviderIsUnlisted(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.backend.Break(providers.ErrPermanent)
	fx.backend.Before(providers.OpCreate, func(context.Context) error {
		return providers.Wrap(providers.ErrQuotaExceeded, providers.OpCreate, "fake", "", providererr.ErrNotListed)
	})
	fx.startWorker()
	fx.apply("apply", spec)
	require.Eventually(t, func() bool { return fx.reason() == v1.ReasonProviderNotListed }, waitFor, tick)
	fx.deleteAndVerify()
}

func TestProxy_RecreatesLostInstance(t *testing.T) {
	timing := fastTiming()
	timing = timing.WithSteadyPoll(200 * time.Millisecond)
	fx := newFixture(t, timing)
	fx.startRunning()
	fx.backend.Lose(fx.backend.Instances()[0].ID)
	require.Eventually(t, func() bool { return fx.backend.Calls(providers.OpCreate) == 2 }, waitFor, tick)
	fx.awaitRunning()
	require.Equal(t, 2, fx.backend.Requests()[1].Attempt)
	fx.deleteAndVerify()
}

// The worker dies after the backend has acted, so the outcome of the create is unknown.
func TestCreate_WorkerCrashMakesNoDuplicate(t *testing.T) {
	for i := range 5 {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			timing := fastTiming()
			timing.Create = activities.Limits{Attempt: shortAttempt, Total: time.Minute}
			fx := newFixture(t, timing)
			created, release := fx.hangAfterCreate()
			stop := fx.startWorker()
			fx.apply("apply", spec)
			<-created
			stop() // the default stop timeout is 0: nothing is drained
			defer close(release)
			fx.backend.Heal()
			fx.startWorker()
			fx.awaitRunning()
			require.Equal(t, 2, fx.backend.Calls(providers.OpCreate))
			require.Len(t, fx.backend.Instances(), 1)
			fx.deleteAndVerify()
		})
	}
}

func TestDelete_DuringHungCreateLeavesNothing(t *testing.T) {
	timing := fastTiming()
	timing.Create = activities.Limits{Attempt: shortAttempt, Total: shortAttempt} // no second attempt
	fx := newFixture(t, timing)
	created, release := fx.hangAfterCreate()
	defer close(release)
	fx.startWorker()
	fx.apply("apply", spec)
	<-created
	_, err := fx.Delete(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	require.Len(t, fx.backend.Instances(), 1)
	fx.awaitDeleted()
	require.Positive(t, fx.backend.Calls(providers.OpList), "the instance is found by UID")
}

func TestProxy_RecreatedNameGetsNewUID(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	first := fx.get().Metadata.UID
	fx.deleteAndVerify()
	p, created := fx.apply("another", spec)
	require.True(t, created)
	require.NotEqual(t, first, p.Metadata.UID)
	fx.awaitRunning()
	require.Equal(t, p.Metadata.UID, fx.backend.Instances()[0].UID)
	fx.deleteAndVerify()
}

func TestProxy_OutageWritesNoHistory(t *testing.T) {
	timing := fastTiming()
	timing = timing.WithSteadyPoll(200 * time.Millisecond)
	fx := newFixture(t, timing)
	fx.startRunning()
	before, _ := fx.countEvents("")
	fx.backend.Break(providers.ErrTransient)
	require.Eventually(t, func() bool { return fx.reason() == v1.ReasonTransientError }, waitFor, tick)
	require.Equal(t, v1.PhaseRunning, fx.get().Status.Phase, "an outage keeps the last known phase")
	atStart, _ := fx.countEvents("")
	fx.awaitPolls(8)
	during, _ := fx.countEvents("")
	require.Equal(t, atStart, during)
	fx.backend.Heal()
	require.Eventually(t, func() bool { return fx.reason() == v1.ReasonCreated }, waitFor, tick)
	after, _ := fx.countEvents("")
	t.Logf("before %d, during %d, after %d", before, during, after)
	require.LessOrEqual(t, after-before, 20)
	fx.deleteAndVerify()
}

func TestProxy_ContinueAsNewKeepsUID(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	first := fx.runID()
	fx.continueAsNew(first)
	fx.awaitRunning()
	require.Equal(t, first, fx.get().Metadata.UID, "the UID stays")
	n, byType := fx.countEvents("")
	t.Logf("the new run: %d events %v", n, byType)
	require.LessOrEqual(t, n, 16)
	fx.deleteAndVerify()
}

func TestDelete_DoesNotWaitForWatch(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	watch := fx.describe().PendingActivities[0].GetActivityId()
	fx.deleteAndVerify()
	var scheduled int64
	var finished []int64
	for _, ev := range fx.history("").Events {
		if ev.GetActivityTaskScheduledEventAttributes().GetActivityId() == watch {
			scheduled = ev.GetEventId()
		}
		// Temporal writes the started event only when the activity's last attempt has ended.
		if a := ev.GetActivityTaskStartedEventAttributes(); a != nil {
			finished = append(finished, a.GetScheduledEventId())
		}
	}
	require.Positive(t, scheduled)
	require.NotContains(t, finished, scheduled, "the workflow must close without waiting for the watch")
}

// hangAfterCreate makes Create succeed at the backend and then hang, as if the worker had died.
func (fx *fixture) hangAfterCreate() (created, release chan struct{}) {
	created, release = make(chan struct{}, 9), make(chan struct{})
	fx.backend.After(providers.OpCreate, func(context.Context) error {
		created <- struct{}{}
		<-release
		return errors.New("dead")
	})
	return created, release
}

func TestProxy_KeepsItsDeadlineWhileItsProviderIsNotConfigured(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	missing := spec
	missing.Provider = "missing"
	missing.Deadlines.Provisioning = "1s"
	fx.apply("apply", missing)
	fx.awaitEvent(v1.ReasonProvisioningTimeout)
	before := fx.get().Status.NextAttemptAt

	fx.update(proxy.UpdateRetry, proxy.ReasonInput{})
	require.Eventually(t, func() bool { return fx.get().Status.NextAttemptAt.After(before) }, waitFor, tick)
	blocked := fx.awaitState(v1.PhaseBlocked, v1.ReasonProviderNotConfigured)
	require.Contains(t, blocked.Message, "past deadlines.provisioning")
	fx.deleteAndVerify()
}

func TestProxy_FailsWithoutInput(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	require.ErrorContains(t, fx.startWith(nil).Get(t.Context(), nil), "spec.provider")
}
