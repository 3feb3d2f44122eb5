package proxy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestState_Deadline(t *testing.T) {
	t.Parallel()
	const hour = time.Hour
	began, ran := noon.Add(-hour), noon.Add(-hour/2)
	tests := map[string]struct {
		state State
		want  deadline
	}{
		"pending": {State{}, deadline{}},
		"provisioning": {
			State{AttemptStartedAt: began}, deadline{deadlineProvisioning, defaultProvisioning, began.Add(30 * time.Minute)},
		},
		"custom provisioning deadline": {
			State{AttemptStartedAt: began, Spec: v1.ProxySpec{Deadlines: v1.Deadlines{Provisioning: "2h"}}},
			deadline{deadlineProvisioning, 2 * hour, began.Add(2 * hour)},
		},
		"runs": {
			State{AttemptStartedAt: began, RunningSince: ran},
			deadline{deadlineFirstHealthy, defaultFirstHealthy, ran.Add(15 * time.Minute)},
		},
		"runs and was healthy": {State{AttemptStartedAt: began, RunningSince: ran, EverHealthy: true}, deadline{}},
		"runs and is not probed": {
			State{AttemptStartedAt: began, RunningSince: ran, Spec: v1.ProxySpec{HealthCheck: v1.HealthCheck{Disabled: true}}},
			deadline{},
		},
		"deleting": {
			State{
				AttemptStartedAt: began, RunningSince: ran, Deleting: true,
				Spec: v1.ProxySpec{Deadlines: v1.Deadlines{Delete: "5m"}},
			},
			deadline{deadlineDelete, 5 * time.Minute, began.Add(5 * time.Minute)},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) { require.Equal(t, tc.want, tc.state.deadline()) })
	}
}

// withShortLeases makes rounds frequent. Time does not pass inside activities in the test
// environment, so a watch cannot end at a deadline.
func (f *fixture) withShortLeases() *fixture {
	f.timing = f.timing.WithSteadyPoll(2 * time.Minute)
	f.timing.Steady.Lease, f.timing.Retry.Lease, f.timing.Busy.Lease = time.Minute, time.Minute, time.Minute
	return f
}

// countEvents counts the timeline events with a reason.
func (f *fixture) countEvents(reason string) (n int) {
	f.t.Helper()
	for _, ev := range f.timeline() {
		if ev.Reason == reason {
			n++
		}
	}
	return n
}

func TestDeadline_FirstHealthy(t *testing.T) {
	for name, tc := range map[string]struct {
		verdict func(*fixture)
		status  v1.ConditionStatus
		reason  string
	}{
		"not probed": {func(*fixture) {}, v1.ConditionUnknown, v1.ReasonNotProbed},
		"refused": {
			func(f *fixture) {
				f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonRefused, Message: "403"})
			},
			v1.ConditionFalse, v1.ReasonRefused,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t).withShortLeases()
			f.spec.Deadlines.FirstHealthy = "10m"
			f.at(time.Minute, func() { tc.verdict(f) })
			f.at(9*time.Minute, func() { require.Zero(t, f.countEvents("FirstHealthyTimeout")) })
			f.at(20*time.Minute, func() {
				c := f.condition(v1.ConditionHealthy)
				require.Equal(t, tc.status, c.Status)
				require.Equal(t, tc.reason, c.Reason)
				require.Contains(t, c.Message, "past deadlines.firstHealthy of 10m0s")
				require.Equal(t, v1.PhaseRunning, f.status().Phase, "a deadline stops no work")
			})
			f.at(time.Hour, func() {
				require.Equal(t, 1, f.countEvents("FirstHealthyTimeout"))
				f.SignalWorkflow(SignalHealth, HealthReport{Healthy: true, Reason: v1.ReasonHealthy})
			})
			f.at(2*time.Hour, func() { require.Empty(t, f.condition(v1.ConditionHealthy).Message) })
			f.deleteAt(3 * time.Hour)
			f.runToEnd()
			require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
		})
	}
}

func TestDeadline_MetByOnePassedProbe(t *testing.T) {
	f := newFixture(t).withShortLeases()
	f.at(time.Minute, func() {
		f.SignalWorkflow(SignalHealth, HealthReport{Healthy: true, Reason: v1.ReasonHealthy})
	})
	f.at(2*time.Minute, func() { f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonNoEgress}) })
	f.at(2*time.Hour, func() {
		require.Zero(t, f.countEvents("FirstHealthyTimeout"))
		require.NotContains(t, f.condition(v1.ConditionHealthy).Message, "deadlines")
	})
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

func TestDeadline_KeepsCreateError(t *testing.T) {
	f := newFixture(t).withShortLeases()
	f.spec.Deadlines.Provisioning = "20m"
	f.backend.Before(providers.OpCreate, fake.FailingWith(providers.ErrQuotaExceeded, "IN_USE_ADDRESSES"))
	f.at(time.Hour, func() {
		c := f.condition(v1.ConditionProvisioned)
		require.Equal(t, v1.ReasonQuotaExceeded, c.Reason, "the cause takes precedence")
		require.Contains(t, c.Message, "IN_USE_ADDRESSES")
		require.Contains(t, c.Message, "past deadlines.provisioning of 20m0s")
		require.Equal(t, 1, f.countEvents(v1.ReasonProvisioningTimeout))
		f.backend.Heal()
	})
	f.at(2*time.Hour, func() { require.NotContains(t, f.condition(v1.ConditionProvisioned).Message, "deadlines") })
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

// A watch can last for hours during an outage, and must not delay the deadline.
func TestDeadline_DeleteDuringOutage(t *testing.T) {
	f := newFixture(t, fake.WithSlowDelete()).withShortLeases()
	f.spec.Deadlines.Delete = "10m"
	f.deleteAt(time.Minute)
	f.at(2*time.Minute, func() { f.backend.Break(providers.ErrTransient) })
	f.at(30*time.Minute, func() {
		c := f.condition(v1.ConditionDeleting)
		require.Equal(t, v1.ReasonTransientError, c.Reason)
		require.Contains(t, c.Message, "past deadlines.delete of 10m0s")
		require.Equal(t, 1, f.countEvents(v1.ReasonStuckDeleting))
	})
	f.at(2*time.Hour, func() { f.backend.Heal(); f.backend.FinishDeletes() })
	f.runToEnd()
}

func TestDeadline_ExpiresDuringWait(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*fixture)
		event   string
		creates int
	}{
		"blocked": {
			func(f *fixture) { f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrPermanent)) },
			v1.ReasonProvisioningTimeout, 1,
		},
		"unknown provider": {
			func(f *fixture) { f.configured = false }, v1.ReasonProvisioningTimeout, 0,
		},
		"late verdict": {
			func(f *fixture) {
				f.at(time.Second, func() {
					f.SignalWorkflow(SignalHealth, HealthReport{Undecided: true, Reason: v1.ReasonNoTarget})
				})
				f.at(5*time.Minute, func() { f.update(UpdateRetry, "look", ReasonInput{}) }) // starts a watch without a deadline
				f.at(20*time.Minute, func() { f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonRefused}) })
			},
			"FirstHealthyTimeout", 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.spec.Deadlines = v1.Deadlines{Provisioning: "10m", FirstHealthy: "40m"}
			tc.prepare(f)
			f.at(50*time.Minute, func() {
				require.Equal(t, 1, f.countEvents(tc.event))
				require.Equal(t, tc.creates, f.backend.Calls(providers.OpCreate), "a deadline must not cause a retry")
			})
			f.at(10*time.Hour, func() { require.Equal(t, 1, f.countEvents(tc.event), "reported once") })
			f.deleteAt(11 * time.Hour)
			f.runToEnd()
		})
	}
}
