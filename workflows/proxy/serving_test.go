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

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

var (
	probePassed = HealthReport{Healthy: true, Reason: v1.ReasonHealthy}
	probeFailed = HealthReport{Reason: v1.ReasonUnreachable}
)

func (sc *scene) reportAt(d time.Duration, r HealthReport) {
	sc.at(d, func() { sc.SignalWorkflow(SignalHealth, r) })
}

// expectListed checks at a time whether discovery hands the proxy out.
func (sc *scene) expectListed(d time.Duration, want bool) {
	sc.at(d, func() {
		_, listed := v1.EndpointOf(sc.proxy())
		require.Equal(sc.t, want, listed, "after %s: %+v", d, sc.status())
	})
}

func TestPermanentGet_LatchesButKeepsServing(t *testing.T) {
	sc := newScene(t)
	sc.at(time.Minute, func() { sc.backend.Break(providers.ErrPermanent); sc.SignalWorkflow(SignalHint, Hint{}) })
	sc.at(2*time.Minute, func() { require.Equal(t, v1.PhaseBlocked, sc.status().Phase) })
	sc.expectListed(3*time.Minute, true)
	sc.reportAt(4*time.Minute, probeFailed)
	sc.expectListed(5*time.Minute, false)
	sc.at(6*time.Minute, sc.backend.Heal)
	sc.deleteAt(time.Hour)
	sc.runs()
}

func TestPortChange_PublishesOldPortDuringOutage(t *testing.T) {
	sc := newScene(t)
	expectPort := func(port int, settled bool) {
		endpoint, listed := v1.EndpointOf(sc.proxy())
		require.True(t, listed)
		require.Equal(t, port, endpoint.Port)
		require.Equal(t, settled, sc.proxy().Settled())
	}
	sc.at(time.Minute, func() { sc.backend.Break(providers.ErrTransient); sc.spec.Port = 8080; sc.applySpec() })
	sc.at(time.Minute+time.Second, func() { expectPort(3128, false) })
	sc.at(20*time.Minute, func() { expectPort(3128, false); sc.backend.Heal() })
	sc.at(40*time.Minute, func() { expectPort(8080, true) })
	sc.deleteAt(time.Hour)
	sc.runs()
}

func TestLostInstance_IsWithdrawnWhileCreateRetries(t *testing.T) {
	sc := newScene(t)
	sc.at(time.Minute, func() {
		sc.backend.Before(providers.OpCreate, fake.Failing(providers.ErrTransient))
		sc.backend.Lose(sc.status().ProviderID)
		sc.SignalWorkflow(SignalHint, Hint{})
	})
	sc.expectListed(90*time.Second, false)
	sc.deleteAt(10 * time.Minute)
	sc.runs()
}

func TestReplacement_WaitsForUsableSecret(t *testing.T) {
	for damaged, damage := range map[string]func(*scene){
		"missing": func(sc *scene) { require.NoError(sc.t, os.RemoveAll(sc.secrets)) },
		"empty":   func(sc *scene) { sc.writeSecret("a", "") },
		"blank":   func(sc *scene) { sc.writeSecret("a", "\n") },
	} {
		for triggered, trigger := range map[string]func(*scene){
			"apply":   func(sc *scene) { sc.spec.Placement.Zone = fake.Elsewhere; sc.applySpec() },
			"replace": func(sc *scene) { sc.tell(UpdateReplace, "r", ReplaceInput{}) },
			"hint":    func(sc *scene) { sc.SignalWorkflow(SignalHint, Hint{Secret: true}) },
		} {
			t.Run(damaged+"/"+triggered, func(t *testing.T) {
				sc := newScene(t)
				sc.spec.CloudInit.SecretRef = sc.writeSecret("a", "#old")
				sc.at(time.Minute, func() { damage(sc); trigger(sc) })
				sc.expectListed(9*time.Minute, true)
				sc.at(10*time.Minute, func() {
					require.Zero(t, sc.backend.Calls(providers.OpDelete))
					require.Contains(t, sc.condition(v1.ConditionProvisioned).Message, "spec.cloudInit.secretRef")
					sc.writeSecret("a", "#new")
				})
				sc.at(50*time.Minute, func() { sc.requireInstance(v1.Digest([]byte("#new"))) })
				sc.deleteAt(time.Hour)
				sc.runs()
			})
		}
	}
}

func TestSecretHint_ReleasesProxyBlockedByItsSecret(t *testing.T) {
	sc := newScene(t)
	sc.spec.CloudInit.SecretRef = sc.writeSecret("a", "#refused")
	sc.backend.Before(providers.OpCreate, fake.Once(providers.ErrPermanent))
	sc.expectListed(time.Minute, false)
	sc.at(2*time.Minute, func() { sc.writeSecret("a", "#fixed"); sc.SignalWorkflow(SignalHint, Hint{Secret: true}) })
	sc.expectListed(5*time.Minute, true)
	sc.at(6*time.Minute, func() { require.Zero(t, sc.status().Replacements) })
	sc.deleteAt(time.Hour)
	sc.runs()
}

func TestReplace_ReceiptIsNotRunning(t *testing.T) {
	sc := newScene(t)
	var receipt Receipt
	sc.at(time.Minute, func() {
		sc.UpdateWorkflow(UpdateReplace, "r", &sdktest.TestUpdateCallback{
			OnAccept: func() {}, OnComplete: func(r any, _ error) { receipt = r.(Receipt) },
		}, ReplaceInput{})
	})
	sc.deleteAt(time.Hour)
	sc.runs()
	require.Equal(t, v1.PhaseReplacing, receipt.Proxy.Status.Phase)
}

func TestUnhealthyVerdict_IsLiftedWhenProbesEnd(t *testing.T) {
	for name, end := range map[string]func(*scene){
		"check disabled": func(sc *scene) { sc.spec.HealthCheck.Disabled = true; sc.applySpec() },
		"target removed": func(sc *scene) {
			sc.SignalWorkflow(SignalHealth, HealthReport{Undecided: true, Reason: v1.ReasonNoTarget})
		},
	} {
		t.Run(name, func(t *testing.T) {
			sc := newScene(t)
			sc.reportAt(time.Minute, probeFailed)
			sc.expectListed(2*time.Minute, false)
			sc.at(3*time.Minute, func() { end(sc) })
			sc.expectListed(4*time.Minute, true)
			sc.deleteAt(time.Hour)
			sc.runs()
		})
	}
}

func TestNeverHealthy_BacksOffAndStops(t *testing.T) {
	sc := newScene(t)
	sc.spec.HealthCheck.ReplaceAfter = "5m"
	automatic := func() ReplaceInput { return ReplaceInput{Of: SubjectOf(sc.proxy())} }
	var replacedAt []int
	for minute := 1; minute < 180; minute++ { // the health rounds
		sc.at(time.Duration(minute)*time.Minute, func() {
			if due := sc.proxy().ReplaceAt(); due.IsZero() {
				sc.SignalWorkflow(SignalHealth, probeFailed)
			} else if sc.Now().Add(time.Second).After(due) {
				replacedAt = append(replacedAt, minute)
				sc.tell(UpdateReplace, strconv.Itoa(minute), automatic())
			}
		})
	}
	sc.at(3*time.Hour, func() {
		require.Equal(t, []int{6, 17, 33, 59}, replacedAt)
		require.Equal(t, 4, sc.status().Replacements)
		require.Equal(t, v1.ReasonNeverHealthy, sc.condition(v1.ConditionReplacementStopped).Reason)
		sc.UpdateWorkflow(UpdateReplace, "late", rejected(t, "status.failedInstances"), automatic())
	})
	sc.at(4*time.Hour, func() { sc.tell(UpdateRetry, "retry", Why{}) })
	sc.at(5*time.Hour, func() {
		_, stopped := sc.status().Condition(v1.ConditionReplacementStopped)
		require.False(t, stopped)
		require.NotZero(t, sc.proxy().ReplaceAt())
	})
	sc.deleteAt(6 * time.Hour)
	sc.runs()
}

func TestCrashLoop_CreatesOneInstanceAnHour(t *testing.T) {
	sc := newScene(t)
	sc.backend.After(providers.OpCreate, func(context.Context) error {
		sc.backend.SetState(sc.backend.Instances()[0].ID, providers.StateStopped)
		return nil
	})
	sc.at(6*time.Hour, func() {
		require.Equal(t, crashLoopAfter+5, sc.backend.Calls(providers.OpCreate))
		require.Equal(t, v1.PhaseBlocked, sc.status().Phase)
		require.Equal(t, v1.ReasonNeverHealthy, sc.condition(v1.ConditionProvisioned).Reason)
	})
	sc.deleteAt(7 * time.Hour)
	sc.runs()
}

// probeWith gives the scene a probe target, and a prober that returns the stored verdict:
// a pass at once, and any other after a few retries.
func (sc *scene) probeWith(first activities.HealthReport) *atomic.Pointer[activities.HealthReport] {
	var verdict atomic.Pointer[activities.HealthReport]
	verdict.Store(&first)
	sc.spec.HealthCheck.Target = "target.example:443"
	probe := func(ctx context.Context, _ activities.FirstProbeInput) (activities.HealthReport, error) {
		if r := verdict.Load(); r.Healthy || activity.GetInfo(ctx).Attempt > 6 {
			return *r, nil
		}
		return activities.HealthReport{}, os.ErrDeadlineExceeded
	}
	sc.RegisterActivityWithOptions(probe, activity.RegisterOptions{Name: "AwaitFirstProbe"})
	return &verdict
}

func TestFirstProbe_GatesEveryNewInstance(t *testing.T) {
	sc := newScene(t)
	booting := activities.HealthReport{Reason: v1.ReasonUnreachable}
	verdict := sc.probeWith(booting)
	sc.expectListed(30*time.Second, false)
	sc.at(3*time.Minute, func() { verdict.Store(&activities.HealthReport{Healthy: true, Reason: v1.ReasonHealthy}) })
	sc.expectListed(4*time.Minute, true)

	// A round that probed during the boot reports late.
	sc.reportAt(5*time.Minute, HealthReport{Reason: v1.ReasonUnreachable, Initial: true})
	sc.expectListed(6*time.Minute, true)

	sc.at(7*time.Minute, func() { verdict.Store(&booting); sc.tell(UpdateReplace, "r", ReplaceInput{}) })
	sc.expectListed(7*time.Minute+30*time.Second, false)
	sc.reportAt(9*time.Minute, probePassed)
	sc.expectListed(12*time.Minute, true)
	sc.deleteAt(time.Hour)
	sc.runs()
}

func TestFirstProbe_LatestVerdictStandsAfterDeadline(t *testing.T) {
	for _, r := range []activities.HealthReport{
		{Reason: v1.ReasonUnreachable}, {Reason: v1.ReasonInconclusive, Undecided: true},
	} {
		t.Run(r.Reason, func(t *testing.T) {
			sc := newScene(t)
			sc.probeWith(r)
			sc.expectListed(14*time.Minute, false)
			sc.expectListed(18*time.Minute, r.Undecided)
			sc.deleteAt(time.Hour)
			sc.runs()
		})
	}
}

func TestApply_LabelEditIsANewGeneration(t *testing.T) {
	sc := newScene(t)
	edit := func(team string) ApplyInput {
		return ApplyInput{Only: Only{IfGeneration: 1}, Spec: spec, Labels: map[string]string{"team": team}}
	}
	sc.at(time.Minute, func() { sc.tell(UpdateApply, "a", edit("a")) })
	sc.at(2*time.Minute, func() {
		require.EqualValues(t, 2, sc.status().ObservedGeneration)
		sc.UpdateWorkflow(UpdateApply, "b", rejected(t, FieldGeneration), edit("b"))
	})
	sc.deleteAt(time.Hour)
	sc.runs()
}

func TestSecretOfAnotherNamespace_IsRefused(t *testing.T) {
	sc := newScene(t)
	foreign := spec
	foreign.HealthCheck.ProxyAuthRef = &v1.SecretRef{Namespace: "other", Name: "a", Key: "k"}
	const field = "spec.healthCheck.proxyAuthRef.namespace"
	sc.at(time.Minute, func() { sc.UpdateWorkflow(UpdateApply, "a", rejected(t, field), ApplyInput{Spec: foreign}) })
	sc.deleteAt(time.Hour)
	sc.runs()

	sc.newRun()
	sc.deleteAt(time.Hour)
	sc.ExecuteWorkflow(WorkflowType, Input{Spec: foreign})
	require.ErrorContains(t, sc.GetWorkflowError(), field)
}
