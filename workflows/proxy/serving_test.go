package proxy

import (
	"context"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	sdktest "go.temporal.io/sdk/testsuite"

	"github.com/egressfleet/egressfleet/activities/health"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

var (
	probePassed = HealthReport{Healthy: true, Reason: v1.ReasonHealthy}
	probeFailed = HealthReport{Reason: v1.ReasonUnreachable}
)

func (f *fixture) reportAt(d time.Duration, r HealthReport) {
	f.at(d, func() { f.SignalWorkflow(SignalHealth, r) })
}

// expectListed checks whether discovery lists the proxy at the given time.
func (f *fixture) expectListed(d time.Duration, want bool) {
	f.at(d, func() {
		_, listed := v1.EndpointOf(f.proxy())
		require.Equal(f.t, want, listed, "after %s: %+v", d, f.status())
	})
}

func TestPermanentGet_BlocksButKeepsServing(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() { f.backend.Break(providers.ErrPermanent); f.SignalWorkflow(SignalHint, Hint{}) })
	f.at(2*time.Minute, func() { require.Equal(t, v1.PhaseBlocked, f.status().Phase) })
	f.expectListed(3*time.Minute, true)
	f.reportAt(4*time.Minute, probeFailed)
	f.expectListed(5*time.Minute, false)
	f.at(6*time.Minute, f.backend.Heal)
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestPortChange_PublishesOldPortDuringOutage(t *testing.T) {
	f := newFixture(t)
	expectPort := func(port int, settled bool) {
		endpoint, listed := v1.EndpointOf(f.proxy())
		require.True(t, listed)
		require.Equal(t, port, endpoint.Port)
		require.Equal(t, settled, f.proxy().Settled())
	}
	f.at(time.Minute, func() { f.backend.Break(providers.ErrTransient); f.spec.Port = 8080; f.applySpec() })
	f.at(time.Minute+time.Second, func() { expectPort(3128, false) })
	f.at(20*time.Minute, func() { expectPort(3128, false); f.backend.Heal() })
	f.at(40*time.Minute, func() { expectPort(8080, true) })
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestLostInstance_IsWithdrawnWhileCreateRetries(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() {
		f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrTransient))
		f.backend.Lose(f.status().ProviderID)
		f.SignalWorkflow(SignalHint, Hint{})
	})
	f.expectListed(90*time.Second, false)
	f.deleteAt(10 * time.Minute)
	f.runToEnd()
}

func TestReplacement_WaitsForUsableSecret(t *testing.T) {
	for damaged, damage := range map[string]func(*fixture){
		"missing": func(f *fixture) { require.NoError(f.t, os.RemoveAll(f.secrets)) },
		"empty":   func(f *fixture) { f.writeSecret("a", "") },
		"blank":   func(f *fixture) { f.writeSecret("a", "\n") },
	} {
		for triggered, trigger := range map[string]func(*fixture){
			"apply":   func(f *fixture) { f.spec.Placement.Zone = fake.Elsewhere; f.applySpec() },
			"replace": func(f *fixture) { f.update(UpdateReplace, "r", ReplaceInput{}) },
			"hint":    func(f *fixture) { f.SignalWorkflow(SignalHint, Hint{Secret: true}) },
		} {
			t.Run(damaged+"/"+triggered, func(t *testing.T) {
				f := newFixture(t)
				f.spec.CloudInit.SecretRef = f.writeSecret("a", "#old")
				f.at(time.Minute, func() { damage(f); trigger(f) })
				f.expectListed(9*time.Minute, true)
				f.at(10*time.Minute, func() {
					require.Zero(t, f.backend.Calls(providers.OpDelete))
					require.Contains(t, f.condition(v1.ConditionProvisioned).Message, "spec.cloudInit.secretRef")
					f.writeSecret("a", "#new")
				})
				f.at(50*time.Minute, func() { f.requireInstance(v1.Digest([]byte("#new"))) })
				f.deleteAt(time.Hour)
				f.runToEnd()
			})
		}
	}
}

func TestSecretHint_ReleasesProxyBlockedByItsSecret(t *testing.T) {
	f := newFixture(t)
	f.spec.CloudInit.SecretRef = f.writeSecret("a", "#refused")
	f.backend.Before(providers.OpCreate, fake.Once(providers.ErrPermanent))
	f.expectListed(time.Minute, false)
	f.at(2*time.Minute, func() { f.writeSecret("a", "#fixed"); f.SignalWorkflow(SignalHint, Hint{Secret: true}) })
	f.expectListed(5*time.Minute, true)
	f.at(6*time.Minute, func() { require.Zero(t, f.status().Replacements) })
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestReplace_ResultIsNotRunning(t *testing.T) {
	f := newFixture(t)
	var updateResult UpdateResult
	f.at(time.Minute, func() {
		f.UpdateWorkflow(UpdateReplace, "r", &sdktest.TestUpdateCallback{
			OnAccept: func() {}, OnComplete: func(r any, _ error) { updateResult = r.(UpdateResult) },
		}, ReplaceInput{})
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Equal(t, v1.PhaseReplacing, updateResult.Proxy.Status.Phase)
}

func TestUnhealthyVerdict_IsLiftedWhenProbesEnd(t *testing.T) {
	for name, end := range map[string]func(*fixture){
		"check disabled": func(f *fixture) { f.spec.HealthCheck.Disabled = true; f.applySpec() },
		"target removed": func(f *fixture) {
			f.SignalWorkflow(SignalHealth, HealthReport{Undecided: true, Reason: v1.ReasonNoTarget})
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.reportAt(time.Minute, probeFailed)
			f.expectListed(2*time.Minute, false)
			f.at(3*time.Minute, func() { end(f) })
			f.expectListed(4*time.Minute, true)
			f.deleteAt(time.Hour)
			f.runToEnd()
		})
	}
}

func TestNeverHealthy_BacksOffAndStops(t *testing.T) {
	f := newFixture(t)
	f.spec.HealthCheck.ReplaceAfter = "5m"
	automatic := func() ReplaceInput { return ReplaceInput{Of: IdentityOf(f.proxy())} }
	var replacedAt []int
	for minute := 1; minute < 180; minute++ { // the health rounds
		f.at(time.Duration(minute)*time.Minute, func() {
			if due := f.proxy().ReplaceAt(); due.IsZero() {
				f.SignalWorkflow(SignalHealth, probeFailed)
			} else if f.Now().Add(time.Second).After(due) {
				replacedAt = append(replacedAt, minute)
				f.update(UpdateReplace, strconv.Itoa(minute), automatic())
			}
		})
	}
	f.at(3*time.Hour, func() {
		require.Equal(t, []int{6, 17, 33, 59}, replacedAt)
		require.Equal(t, 4, f.status().Replacements)
		require.Equal(t, v1.ReasonNeverHealthy, f.condition(v1.ConditionReplacementStopped).Reason)
		f.UpdateWorkflow(UpdateReplace, "late", rejected(t, "status.failedInstances"), automatic())
	})
	f.at(4*time.Hour, func() { f.update(UpdateRetry, "retry", ReasonInput{}) })
	f.at(5*time.Hour, func() {
		_, stopped := f.status().Condition(v1.ConditionReplacementStopped)
		require.False(t, stopped)
		require.NotZero(t, f.proxy().ReplaceAt())
	})
	f.deleteAt(6 * time.Hour)
	f.runToEnd()
}

func TestCrashLoop_CreatesOneInstanceAnHour(t *testing.T) {
	f := newFixture(t)
	f.backend.After(providers.OpCreate, func(context.Context) error {
		f.backend.SetState(f.backend.Instances()[0].ID, providers.StateStopped)
		return nil
	})
	f.at(6*time.Hour, func() {
		require.Equal(t, crashLoopAfter+5, f.backend.Calls(providers.OpCreate))
		require.Equal(t, v1.PhaseBlocked, f.status().Phase)
		require.Equal(t, v1.ReasonNeverHealthy, f.condition(v1.ConditionProvisioned).Reason)
	})
	f.deleteAt(7 * time.Hour)
	f.runToEnd()
}

// probeWith gives the fixture a probe target, and a prober that returns the stored verdict: a
// pass at once, and any other after a few retries.
func (f *fixture) probeWith(first health.Report) *atomic.Pointer[health.Report] {
	var verdict atomic.Pointer[health.Report]
	verdict.Store(&first)
	f.spec.HealthCheck.Target = "target.example:443"
	probe := func(ctx context.Context, _ health.FirstProbeInput) (health.Report, error) {
		if r := verdict.Load(); r.Healthy || activity.GetInfo(ctx).Attempt > 6 {
			return *r, nil
		}
		return health.Report{}, os.ErrDeadlineExceeded
	}
	f.RegisterActivityWithOptions(probe, activity.RegisterOptions{Name: "AwaitFirstProbe"})
	return &verdict
}

func TestFirstProbe_GatesEveryNewInstance(t *testing.T) {
	f := newFixture(t)
	booting := health.Report{Reason: v1.ReasonUnreachable}
	verdict := f.probeWith(booting)
	f.expectListed(30*time.Second, false)
	f.at(3*time.Minute, func() { verdict.Store(&health.Report{Healthy: true, Reason: v1.ReasonHealthy}) })
	f.expectListed(4*time.Minute, true)

	// A round that probed during the boot reports late.
	f.reportAt(5*time.Minute, HealthReport{Reason: v1.ReasonUnreachable, Initial: true})
	f.expectListed(6*time.Minute, true)

	f.at(7*time.Minute, func() { verdict.Store(&booting); f.update(UpdateReplace, "r", ReplaceInput{}) })
	f.expectListed(7*time.Minute+30*time.Second, false)
	f.reportAt(9*time.Minute, probePassed)
	f.expectListed(12*time.Minute, true)
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestFirstProbe_LatestVerdictStandsAfterDeadline(t *testing.T) {
	for _, r := range []health.Report{
		{Reason: v1.ReasonUnreachable}, {Reason: v1.ReasonInconclusive, Undecided: true},
	} {
		t.Run(r.Reason, func(t *testing.T) {
			f := newFixture(t)
			f.probeWith(r)
			f.expectListed(14*time.Minute, false)
			f.expectListed(18*time.Minute, r.Undecided)
			f.deleteAt(time.Hour)
			f.runToEnd()
		})
	}
}

func TestApply_LabelEditIsANewGeneration(t *testing.T) {
	f := newFixture(t)
	edit := func(team string) ApplyInput {
		return ApplyInput{Precondition: Precondition{IfGeneration: 1}, Spec: spec, Labels: map[string]string{"team": team}}
	}
	f.at(time.Minute, func() { f.update(UpdateApply, "a", edit("a")) })
	f.at(2*time.Minute, func() {
		require.EqualValues(t, 2, f.status().ObservedGeneration)
		f.UpdateWorkflow(UpdateApply, "b", rejected(t, fleeterr.FieldGeneration), edit("b"))
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestSecretOfAnotherNamespace_IsRefused(t *testing.T) {
	f := newFixture(t)
	foreign := spec
	foreign.HealthCheck.ProxyAuthRef = &v1.SecretRef{Namespace: "other", Name: "a", Key: "k"}
	const field = "spec.healthCheck.proxyAuthRef.namespace"
	f.at(time.Minute, func() { f.UpdateWorkflow(UpdateApply, "a", rejected(t, field), ApplyInput{Spec: foreign}) })
	f.deleteAt(time.Hour)
	f.runToEnd()

	f.newRun()
	f.deleteAt(time.Hour)
	f.ExecuteWorkflow(WorkflowType, Input{Spec: foreign})
	require.ErrorContains(t, f.GetWorkflowError(), field)
}
