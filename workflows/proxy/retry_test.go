package proxy

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestRetry_QuotaEveryFiveMinutes(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, fake.FailingWith(providers.ErrQuotaExceeded, "CPUS: 8 of 8"))
	for m := range 60 { // hints must not shorten the backoff
		f.at(time.Duration(m)*time.Minute, func() { f.SignalWorkflow(SignalHint, Hint{}) })
	}
	f.at(time.Hour-time.Minute, func() {
		require.LessOrEqual(t, f.backend.Calls(providers.OpCreate), 12)
		require.Greater(t, f.backend.Calls(providers.OpCreate), 9)
		require.Equal(t, v1.PhasePending, f.status().Phase)
		c := f.condition(v1.ConditionProvisioned)
		require.Equal(t, v1.ReasonQuotaExceeded, c.Reason)
		require.Contains(t, c.Message, "CPUS: 8 of 8")
		require.Equal(t, time.Hour, f.Now().Sub(c.LastTransitionTime).Round(time.Hour))
		require.LessOrEqual(t, f.status().NextAttemptAt.Sub(f.Now()), 5*time.Minute)
		require.Less(t, len(f.timeline()), 5, "repeated failures add no events")
		f.backend.Heal()
	})
	f.at(2*time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

func TestRetry_ThrottlingWaitsOnlyForItsRetryAfter(t *testing.T) {
	for retryAfter, want := range map[time.Duration]v1.Phase{
		5 * time.Second: v1.PhaseRunning, 10 * time.Minute: v1.PhasePending,
	} {
		t.Run(retryAfter.String(), func(t *testing.T) {
			f := newFixture(t)
			cause := providers.WithRetryAfter(errors.New("too many requests"), retryAfter)
			throttled := providers.Wrap(providers.ErrQuotaExceeded, providers.OpCreate, "fake", "", cause)
			f.backend.NextErr(providers.OpCreate, throttled)
			f.at(4*time.Second, func() { require.Equal(t, 1, f.backend.Calls(providers.OpCreate)) })
			f.at(20*time.Second, func() { require.Equal(t, want, f.status().Phase) })
			f.deleteAt(time.Hour)
			f.runToEnd()
		})
	}
}

func TestRetry_TransientErrorKeepsAttempt(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrTransient))
	f.at(3*time.Hour, func() {
		require.Equal(t, v1.ReasonTransientError, f.condition(v1.ConditionProvisioned).Reason)
		left := f.status().NextAttemptAt.Sub(f.condition(v1.ConditionProvisioned).LastTransitionTime)
		require.Greater(t, left, 2*time.Hour)
		f.backend.Heal()
	})
	f.deleteAt(4 * time.Hour)
	f.runToEnd()
	require.Equal(t, 1, f.backend.Requests()[0].Attempt, "retries share the attempt number")
}

func TestRetry_LateCreateFailureBacksOff(t *testing.T) {
	for class, phase := range map[providers.Class]v1.Phase{
		providers.ErrQuotaExceeded: v1.PhaseProvisioning, providers.ErrPermanent: v1.PhaseBlocked,
	} {
		t.Run(string(class), func(t *testing.T) {
			f := newFixture(t)
			f.backend.FailCreate(class, "ZONE_RESOURCE_POOL_EXHAUSTED")
			f.at(4*time.Minute, func() {
				require.Equal(t, phase, f.status().Phase)
				c := f.condition(v1.ConditionProvisioned)
				require.Equal(t, v1.ReasonCreateFailed, c.Reason)
				require.Contains(t, c.Message, "ZONE_RESOURCE_POOL_EXHAUSTED")
				require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
			})
			f.at(2*time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
			f.deleteAt(3 * time.Hour)
			f.runToEnd()
			require.Equal(t, 2, f.backend.Requests()[1].Attempt, "a new attempt must not reuse the failed operation")
		})
	}
}

func TestRetry_FlappingReadsAreRateLimited(t *testing.T) {
	f := newFixture(t)
	n := 0
	f.backend.Before(providers.OpGet, func(ctx context.Context) error {
		if n++; n%2 == 0 {
			return fake.Failing(providers.ErrQuotaExceeded)(ctx)
		}
		return nil
	})
	f.at(time.Hour, func() {
		require.LessOrEqual(t, f.backend.Calls(providers.OpGet), 60)
		f.backend.Heal()
	})
	f.deleteAt(2 * time.Hour)
	f.runToEnd()
}

func TestRetry_NewSpecSkipsOldFailure(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	other := spec
	other.Placement.Image = "the right one"
	f.backend.FailCreate(providers.ErrPermanent, "no such image")
	f.backend.After(providers.OpCreate, func(context.Context) error {
		f.backend.After(providers.OpCreate, nil)
		f.RegisterDelayedCallback(func() { f.update(UpdateApply, "fix", ApplyInput{Spec: other}) }, 0)
		return nil
	})
	f.at(5*time.Minute, func() {
		require.Equal(t, 2, f.backend.Calls(providers.OpCreate))
		require.Equal(t, v1.PhaseProvisioning, f.status().Phase)
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestRetry_ReportsQuotaError(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, fake.FailingWith(providers.ErrQuotaExceeded, "CPUS limit 24 in europe-west1"))
	f.at(time.Hour, func() {
		c := f.condition(v1.ConditionProvisioned)
		require.Equal(t, v1.ReasonQuotaExceeded, c.Reason)
		require.Contains(t, c.Message, "CPUS limit 24 in europe-west1")
		require.Contains(t, c.Message, "next attempt at ")
		require.False(t, f.status().NextAttemptAt.IsZero())
		last := f.timeline()[0]
		require.Equal(t, string(providers.ErrQuotaExceeded), last.Class)
	})
	f.deleteAt(2 * time.Hour)
	f.runToEnd()
}

func TestRetry_RecoversUnaided(t *testing.T) {
	for name, tc := range map[string]struct{ broken, healed func(*fixture) }{
		"quota": {
			func(f *fixture) { f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded)) },
			func(f *fixture) { f.backend.Heal() },
		},
		"a provider": {
			func(f *fixture) { f.configured = false }, func(f *fixture) { f.configured = true },
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			tc.broken(f)
			f.at(16*time.Minute, func() { tc.healed(f) })
			f.at(62*time.Minute, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase, "recovers unaided") })
			f.deleteAt(2 * time.Hour)
			f.runToEnd()
		})
	}
}
