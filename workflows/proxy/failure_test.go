package proxy

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

const backendText = "the backend's own words"

// problems returns what "egressfleet status" reports about the proxy.
func (f *fixture) problems() []v1.FleetProblem {
	p := f.proxy()
	p.Metadata.Namespace = "default"
	p.Metadata.Name = "a"
	return status.Of(status.Input{Now: f.Now(), Proxies: []*v1.Proxy{&p}}).Problems
}

// during calls look every seven seconds, which meets each step of a retry.
func (f *fixture) during(from, to time.Duration, look func()) {
	for at := from; at < to; at += 7 * time.Second {
		f.at(at, look)
	}
}

// failCreatesLate makes the backend accept each create, and fail it afterwards.
func (f *fixture) failCreatesLate(class providers.Class) {
	f.backend.Before(providers.OpCreate, func(context.Context) error {
		f.backend.FailCreate(class, backendText)
		return nil
	})
}

func TestFailure_OfACreateReachesEveryReaderThroughItsRetries(t *testing.T) {
	t.Parallel()
	for class, want := range map[providers.Class]struct{ reason, advice string }{
		providers.ErrQuotaExceeded: {v1.ReasonQuotaExceeded, "If a quota is used up"},
		providers.ErrPermanent:     {v1.ReasonPermanentError, "Fix the spec"},
		providers.ErrTransient:     {v1.ReasonTransientError, "test the backends"},
	} {
		for when, arrange := range map[string]func(*fixture){
			"at once": func(f *fixture) { f.backend.Before(providers.OpCreate, fake.FailingWith(class, backendText)) },
			"late":    func(f *fixture) { f.failCreatesLate(class) },
		} {
			t.Run(string(class)+" "+when, func(t *testing.T) {
				f := newFixture(t)
				arrange(f)
				var since time.Time
				plannerReasons := map[string]bool{}
				f.during(3*time.Minute, 25*time.Minute, func() {
					p := f.proxy()
					require.NotNil(t, p.Status.Failure)
					assert.Equal(t, want.reason, p.Status.Failure.Reason, "which the alerts count")
					since = cmp.Or(since, p.Status.Failure.Since)

					problems := f.problems()
					require.Len(t, problems, 1)
					assert.Contains(t, problems[0].Cause, backendText)
					assert.NotContains(t, problems[0].Cause, "short-lived")
					assert.Contains(t, problems[0].Next, want.advice)
					assert.Equal(t, since, p.Status.Failure.Since)
					assert.Contains(t, explain.Of(p, nil, f.Now()).Next[0], want.advice)

					if report := planner.ReportOf(p, f.Now()); report.State == planner.Failing {
						plannerReasons[cmp.Or(report.Cause, report.Problem)] = true
					}
				})
				f.at(25*time.Minute, f.backend.Heal)
				f.at(2*time.Hour, func() {
					assert.Equal(t, v1.PhaseRunning, f.status().Phase)
					assert.Nil(t, f.status().Failure)
				})
				f.deleteAt(3 * time.Hour)
				f.runToEnd()
				require.Equal(t, map[string]bool{want.reason: true}, plannerReasons)
			})
		}
	}
}

func TestFailure_OfADeleteReachesEveryReaderUntilTheInstanceIsGone(t *testing.T) {
	t.Parallel()
	for class, want := range map[providers.Class]struct{ reason, advice string }{
		providers.ErrQuotaExceeded: {v1.ReasonQuotaExceeded, "raise the backend's quota"},
		providers.ErrPermanent:     {v1.ReasonPermanentError, "the provider's entry and credentials"},
		providers.ErrTransient:     {v1.ReasonTransientError, "such as a missing permission"},
	} {
		for when, arrange := range map[string]func(*fixture){
			"at once": func(f *fixture) { f.backend.Before(providers.OpDelete, fake.FailingWith(class, backendText)) },
			// The backend takes the request, which hangs, and reports the error of an earlier one.
			"late": func(f *fixture) { f.backend.After(providers.OpDelete, fake.FailingWith(class, backendText)) },
		} {
			for _, update := range []string{UpdateDelete, UpdateReplace} {
				t.Run(string(class)+" "+when+" "+update, func(t *testing.T) {
					f := newFixture(t, fake.WithSlowDelete())
					arrange(f)
					f.at(time.Minute, func() { f.update(update, "request", ReasonInput{}) })
					f.during(5*time.Minute, 25*time.Minute, func() { f.checkFailedDelete(want.reason, want.advice) })
					f.at(25*time.Minute, f.backend.Heal)
					f.at(2*time.Hour, f.backend.FinishDeletes)
					if update == UpdateReplace {
						f.at(3*time.Hour, func() { assert.Empty(t, f.problems()) })
						f.deleteAt(4 * time.Hour)
						f.at(5*time.Hour, f.backend.FinishDeletes)
					}
					f.runToEnd()
				})
			}
		}
	}
}

func (f *fixture) checkFailedDelete(reason, advice string) {
	p := f.proxy()
	require.NotNil(f.t, p.Status.Failure)
	assert.Equal(f.t, reason, p.Status.Failure.Reason, "which the alerts count")

	problems := f.problems()
	require.Len(f.t, problems, 1)
	assert.Contains(f.t, problems[0].Summary, "cannot be deleted")
	assert.Contains(f.t, problems[0].Cause, backendText)
	assert.Contains(f.t, problems[0].Next, advice)

	if report := planner.ReportOf(p, f.Now()); report.Problem != "" {
		assert.Equal(f.t, reason, report.Problem)
	}
}

func TestReplacement_IsAProblemOnceItsDeleteIsOverdue(t *testing.T) {
	f := newFixture(t, fake.WithSlowDelete())
	f.spec.Deadlines = v1.Deadlines{Provisioning: "1m", Delete: "10m"}
	f.at(time.Minute, func() { f.update(UpdateReplace, "replace", ReasonInput{}) })
	f.at(5*time.Minute, func() { require.Empty(t, f.problems()) })
	f.at(15*time.Minute, func() {
		require.Contains(t, f.problems()[0].Summary, "its instance cannot be deleted")
		require.Contains(t, f.problems()[0].Cause, "spec.deadlines.delete")
		require.NotContains(t, f.problems()[0].Next, "skip-cleanup")
	})
	f.deleteAt(20 * time.Minute)
	f.at(21*time.Minute, f.backend.FinishDeletes)
	f.runToEnd()
}

func TestFailure_OfACreateEndsWithItsSpec(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.backend.FailCreate(providers.ErrPermanent, backendText)
	f.at(time.Minute, func() {
		require.Len(t, f.problems(), 1)
		f.spec.Placement.Image = "another"
		f.applySpec()
	})
	f.at(3*time.Minute, func() {
		require.Equal(t, v1.PhaseProvisioning, f.status().Phase)
		require.Empty(t, f.problems())
	})
	f.deleteAt(4 * time.Minute)
	f.runToEnd()
}

func TestFailure_OfTheWorkersOwnEndsWithAnAcceptedCreate(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.configured = false
	f.at(time.Minute, func() {
		require.Equal(t, v1.ReasonProviderNotConfigured, f.status().Failure.Reason)
		f.configured = true
		f.update(UpdateRetry, "retry", ReasonInput{})
	})
	f.at(3*time.Minute, func() {
		require.Equal(t, v1.PhaseProvisioning, f.status().Phase)
		require.Empty(t, f.problems())
	})
	f.deleteAt(4 * time.Minute)
	f.runToEnd()
}

func TestFailure_OfACreateGivesWayToTheTimeoutOfALaterInstance(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.backend.FailCreate(providers.ErrQuotaExceeded, backendText)
	f.at(10*time.Minute, func() { require.NotNil(t, f.status().Failure) })
	f.at(time.Hour, func() {
		require.Nil(t, f.status().Failure)
		require.Contains(t, f.problems()[0].Cause, "spec.deadlines.provisioning")
	})
	f.deleteAt(2 * time.Hour)
	f.runToEnd()
}

func TestFailure_IsNotSetByAReadOrABoot(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.at(time.Minute, func() {
		f.backend.SetReason(f.status().ProviderID, "Unschedulable")
		f.backend.NextErr(providers.OpGet, providers.ErrTransient)
	})
	f.at(5*time.Minute, func() {
		require.Nil(t, f.status().Failure)
		require.Empty(t, f.problems())
		require.Contains(t, explain.Of(f.proxy(), nil, f.Now()).Why[0], "Unschedulable")
	})
	f.deleteAt(6 * time.Minute)
	f.runToEnd()
}

func TestFailure_KeepsAStuckInstanceAProblem(t *testing.T) {
	f := newFixture(t)
	var id, key string
	f.at(time.Minute, func() {
		id = f.status().ProviderID
		f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonUnreachable})
	})
	f.at(2*time.Minute, func() {
		key = f.problems()[0].Key
		f.backend.SetState(id, providers.StateProvisioning)
		f.backend.SetReason(id, "CrashLoopBackOff")
		f.SignalWorkflow(SignalHint, Hint{})
	})
	f.during(3*time.Minute, 40*time.Minute, func() {
		problems := f.problems()
		require.Len(t, problems, 1)
		assert.Equal(t, key, problems[0].Key, "under another key, the webhook would say that it is resolved")
		assert.Contains(t, problems[0].Cause, "CrashLoopBackOff")
	})
	f.at(40*time.Minute, func() {
		unaware := f.proxy() // as a worker of 0.8.0 has published it
		unaware.Status.Failure = nil
		require.Len(t, explain.ProxyFaults(unaware, f.Now()), 1)
		f.backend.SetState(id, providers.StateRunning)
	})
	f.at(45*time.Minute, func() { require.Nil(t, f.status().Failure) })
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestFailure_ChangesNoCommand(t *testing.T) {
	t.Parallel()
	with, err := digestOf(v1.Proxy{Status: v1.ProxyStatus{Failure: &v1.Failure{Reason: v1.ReasonQuotaExceeded}}})
	require.NoError(t, err)
	without, err := digestOf(v1.Proxy{})
	require.NoError(t, err)
	require.Equal(t, without, with, "a worker of 0.8.0 drops the field, and must publish at the same moments")
}
