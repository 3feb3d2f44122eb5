package proxy

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/mock"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/temporal"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

const someImage = "image debian-12 on host-a"

// prepareFixture has a backend that takes hours to fetch its image.
type prepareFixture struct {
	*fixture
	started                time.Time
	fetches, cancellations int
}

func newPrepareFixture(t *testing.T) *prepareFixture {
	t.Helper()
	f := &prepareFixture{fixture: newFixture(t)}
	f.at(0, func() { f.started = f.Now() })
	f.backend.Unprepare(someImage)
	f.OnActivity("PrepareInstance", mock.Anything, mock.Anything).After(10 * time.Hour).Return(nil)
	f.SetOnActivityStartedListener(func(info *activity.Info, _ context.Context, _ converter.EncodedValues) {
		if info.ActivityType.Name == "PrepareInstance" {
			f.fetches++
		}
	})
	f.SetOnActivityCanceledListener(func(info *activity.Info) {
		if info.ActivityType.Name == "PrepareInstance" {
			f.cancellations++
		}
	})
	return f
}

func TestPrepare_PrecedesCreate(t *testing.T) {
	f := newFixture(t)
	f.backend.Unprepare(someImage)
	var attempts []int
	f.at(time.Minute, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		for _, req := range f.backend.Requests() {
			attempts = append(attempts, req.Attempt)
		}
		var events []string
		for _, event := range f.timeline() {
			events = append(events, event.Reason+": "+event.Detail)
		}
		require.Contains(t, events[0], someImage+" is being fetched")
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Equal(t, 2, f.backend.Calls(providers.OpCreate))
	require.Equal(t, 1, f.backend.Calls(providers.OpPrepare))
	require.Equal(t, []int{1, 1}, attempts, "an unprepared Create keeps its attempt number")
}

func TestPrepare_SkippedWhenNotNeeded(t *testing.T) {
	f := newFixture(t)
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Zero(t, f.backend.Calls(providers.OpPrepare))
}

func TestPrepare_HandlesMessages(t *testing.T) {
	for name, c := range map[string]struct {
		send    func(*prepareFixture)
		fetches int // started after two minutes
	}{
		"hold":    {func(f *prepareFixture) { f.update(UpdateHold, "hold", HoldInput{Reason: "billing"}) }, 1},
		"a hint":  {func(f *prepareFixture) { f.SignalWorkflow(SignalHint, Hint{Reason: "drift"}) }, 1},
		"a retry": {func(f *prepareFixture) { f.update(UpdateRetry, "retry", ReasonInput{}) }, 2},
		"another spec": {func(f *prepareFixture) {
			other := f.spec
			other.Port = 3129
			f.update(UpdateApply, "apply", ApplyInput{Spec: other})
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPrepareFixture(t)
			f.at(time.Minute, func() {
				status := f.status()
				require.Equal(t, v1.PhaseProvisioning, status.Phase)
				provisioned := f.condition(v1.ConditionProvisioned)
				require.Equal(t, v1.ReasonProvisioning, provisioned.Reason)
				require.Contains(t, provisioned.Message, someImage+" is being fetched")
				c.send(f)
			})
			f.at(2*time.Minute, func() {
				require.Equal(t, name == "hold", f.status().Held)
				require.Equal(t, c.fetches, f.fetches)
				require.Equal(t, c.fetches-1, f.cancellations, "one fetch at a time")
			})
			f.deleteAt(3 * time.Minute)
			f.runToEnd()
			require.WithinDuration(t, f.started.Add(3*time.Minute), f.Now(), 10*time.Second, "a delete interrupts Prepare")
			require.Zero(t, f.backend.Calls(providers.OpDelete), "nothing was created")
			require.Zero(t, f.backend.Calls(providers.OpList), "there is no instance to find")
		})
	}
}

func TestPrepare_SkipCleanupLeavesNothing(t *testing.T) {
	f := newPrepareFixture(t)
	f.at(time.Minute, func() {
		f.update(UpdateDelete, "delete", DeleteInput{SkipCleanup: true, Reason: "the host is gone"})
	})
	f.runToEnd()
	var result Result
	require.NoError(t, f.GetWorkflowResult(&result))
	require.Zero(t, result)
}

func TestPrepare_CountsTowardsDeadline(t *testing.T) {
	f := newPrepareFixture(t)
	f.at(31*time.Minute, func() {
		require.Contains(t, f.condition(v1.ConditionProvisioned).Message, "past deadlines.provisioning of 30m")
		require.Equal(t, 1, f.fetches, "a deadline stops no work")
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestPrepare_FailureFollowsErrorClass(t *testing.T) {
	for class, c := range map[providers.Class]struct {
		phase      v1.Phase
		reason     string
		retryAfter time.Duration
	}{
		providers.ErrPermanent:     {v1.PhaseBlocked, v1.ReasonPermanentError, time.Hour},
		providers.ErrQuotaExceeded: {v1.PhasePending, v1.ReasonQuotaExceeded, 5 * time.Minute},
		providers.ErrTransient:     {v1.PhasePending, v1.ReasonTransientError, 30 * time.Second},
	} {
		t.Run(string(class), func(t *testing.T) {
			f := newFixture(t)
			f.backend.Unprepare(someImage)
			failed := temporal.NewNonRetryableApplicationError("checksum", string(class), nil)
			fetch := f.OnActivity("PrepareInstance", mock.Anything, mock.Anything).Return(failed).Once()
			f.OnActivity("PrepareInstance", mock.Anything, mock.Anything).After(time.Second).Return(nil).NotBefore(fetch)
			f.at(10*time.Second, func() {
				status := f.status()
				require.Equal(t, c.phase, status.Phase)
				provisioned := f.condition(v1.ConditionProvisioned)
				require.Equal(t, c.reason, provisioned.Reason)
				require.Contains(t, provisioned.Message, "checksum")
				require.WithinDuration(t, f.Now().Add(c.retryAfter), status.NextAttemptAt, 11*time.Second)
			})
			f.at(c.retryAfter+30*time.Second, func() {
				require.Contains(t, f.condition(v1.ConditionProvisioned).Message, "is being fetched")
			})
			f.deleteAt(c.retryAfter + time.Minute)
			f.runToEnd()
		})
	}
}
