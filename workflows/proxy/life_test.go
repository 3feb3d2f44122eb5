package proxy

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestCreate_ThenDelete(t *testing.T) {
	f := newFixture(t)
	f.at(time.Hour, func() {
		got := f.status()
		require.Equal(t, v1.PhaseRunning, got.Phase)
		require.Equal(t, f.backend.Instances()[0].IP, got.IP)
		require.EqualValues(t, 1, got.ObservedGeneration)
		require.Equal(t, v1.ConditionTrue, f.condition(v1.ConditionProvisioned).Status)
		require.Equal(t, v1.ReasonNotProbed, f.condition(v1.ConditionHealthy).Reason)
		f.update(UpdateDelete, "delete", Why{})
	})
	begin := f.Now()
	f.runToEnd()
	require.Less(t, f.Now().Sub(begin), time.Hour+time.Minute, "a delete must interrupt the watch")
	require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
	require.Equal(t, 1, f.backend.Calls(providers.OpDelete))
}

func TestCreate_WritesMarks(t *testing.T) {
	f := newFixture(t)
	f.spec.CloudInit.Inline = "#cloud-config\n# s3cret"
	f.deleteAt(time.Hour)
	f.runToEnd()
	req := f.backend.Requests()[0]
	require.Equal(t, providers.NameFromUID(testUID), req.Name)
	require.Equal(t, testUID, req.UID)
	require.Equal(t, "default/a", req.Owner)
	require.Equal(t, fake.DefaultInstallation, req.Installation)
	require.Equal(t, 1, req.Attempt)
	require.Equal(t, f.spec.CloudInit.Inline, string(req.CloudInit))
	require.Contains(t, req.SpecMark, `"specHash":"v1:`)
	require.NotContains(t, req.SpecMark, "s3cret")
}

func TestCreate_WaitsForRunning(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.at(time.Minute, func() {
		require.Equal(t, v1.PhaseProvisioning, f.status().Phase)
		require.Empty(t, f.status().IP)
		require.Equal(t, v1.ReasonProvisioning, f.condition(v1.ConditionProvisioned).Reason)
		f.backend.Finish(f.backend.Instances()[0].ID)
	})
	f.at(2*time.Minute, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestCreate_SlowBootOnlySetsCondition(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.at(20*time.Minute, func() {
		require.Equal(t, v1.ReasonProvisioning, f.condition(v1.ConditionProvisioned).Reason)
	})
	f.at(40*time.Minute, func() {
		require.Equal(t, v1.ReasonProvisioningTimeout, f.condition(v1.ConditionProvisioned).Reason)
		f.backend.Finish(f.backend.Instances()[0].ID)
	})
	f.at(41*time.Minute, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
}

func TestDelete_AfterLongOutage(t *testing.T) {
	for _, class := range []providers.Class{providers.ErrTransient, providers.ErrPermanent, providers.ErrQuotaExceeded} {
		for name, from := range map[string]time.Duration{"from the start": 0, "while it runs": 30 * time.Minute} {
			t.Run(string(class)+" "+name, func(t *testing.T) {
				f := newFixture(t)
				if from == 0 {
					f.backend.Break(class)
				}
				f.at(from+time.Second, func() { f.backend.Break(class) })
				f.at(from+time.Hour+5*time.Minute, func() {
					c := f.condition(v1.ConditionProvisioned)
					require.Equal(t, failure{Fault: activities.Fault{Class: class}}.reason(), c.Reason)
					require.Contains(t, c.Message, "injected")
					require.NotEqual(t, v1.ConditionTrue, c.Status)
					f.update(UpdateDelete, "delete", Why{})
				})
				f.at(from+2*time.Hour, f.backend.Heal)
				f.runToEnd()
			})
		}
	}
}

func TestReplace_LostInstance(t *testing.T) {
	f := newFixture(t)
	f.at(30*time.Minute, func() { f.backend.Lose(f.backend.Instances()[0].ID) })
	f.at(2*time.Hour, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		require.Len(t, f.backend.Instances(), 1)
		var reasons []string
		for _, e := range f.timeline() {
			reasons = append(reasons, e.Reason)
		}
		require.Contains(t, reasons, v1.ReasonInstanceLost)
	})
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
	require.Equal(t, 2, f.backend.Calls(providers.OpCreate))
	require.Equal(t, 2, f.backend.Requests()[1].Attempt, "a new create is a new attempt")
}

func TestReplace_NotAfterSingleNotFound(t *testing.T) {
	f := newFixture(t)
	f.at(30*time.Minute, func() { f.backend.Before(providers.OpGet, fake.Once(providers.ErrNotFound)) })
	f.at(2*time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
	require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
}

func TestReplace_StoppedInstanceAfterDeletion(t *testing.T) {
	for state, reason := range map[providers.State]string{
		providers.StateStopped: v1.ReasonInstanceStopped, providers.StateTerminated: v1.ReasonInstanceTerminated,
		"WEIRD": v1.ReasonInstanceStopped,
	} {
		t.Run(string(state), func(t *testing.T) {
			f := newFixture(t, fake.WithSlowDelete())
			f.at(30*time.Minute, func() { f.backend.SetState(f.backend.Instances()[0].ID, state) })
			f.at(2*time.Hour, func() {
				require.Equal(t, v1.PhaseReplacing, f.status().Phase)
				require.Equal(t, reason, f.condition(v1.ConditionProvisioned).Reason)
				require.Equal(t, 1, f.backend.Calls(providers.OpCreate), "not before the old one is gone")
				require.Equal(t, 1, f.backend.Calls(providers.OpDelete), "not again while the backend deletes")
				f.backend.FinishDeletes()
			})
			f.at(3*time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
			f.deleteAt(4 * time.Hour)
			f.at(4*time.Hour+time.Minute, f.backend.FinishDeletes)
			f.runToEnd()
			require.Equal(t, 2, f.backend.Calls(providers.OpCreate))
		})
	}
}

func TestReplace_OnSpecChange(t *testing.T) {
	for name, change := range map[string]func(*v1.ProxySpec){
		"placement":  func(s *v1.ProxySpec) { s.Placement.Zone = "b" },
		"port":       func(s *v1.ProxySpec) { s.Port++ },
		"cloud-init": func(s *v1.ProxySpec) { s.CloudInit.Inline = "#cloud-config" },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			other := spec
			change(&other)
			f.at(30*time.Minute, func() { f.update(UpdateApply, "apply", ApplyInput{Spec: other}) })
			f.at(31*time.Minute, func() { f.update(UpdateApply, "again", ApplyInput{Spec: other}) })
			f.at(32*time.Minute, func() { f.update(UpdateApply, "read back", ApplyInput{Spec: other.Redacted()}) })
			f.at(40*time.Minute, func() {
				require.Equal(t, v1.PhaseRunning, f.status().Phase)
				require.EqualValues(t, 2, f.status().ObservedGeneration, "an unchanged spec keeps its generation")
			})
			f.deleteAt(time.Hour)
			f.runToEnd()
			require.Equal(t, 2, f.backend.Calls(providers.OpCreate))
		})
	}
}

func TestReplace_NotForOtherEdits(t *testing.T) {
	for name, change := range map[string]func(*ApplyInput){
		"labels":       func(in *ApplyInput) { in.Labels = map[string]string{"team": "b"} },
		"deadlines":    func(in *ApplyInput) { in.Spec.Deadlines.Delete = "1h" },
		"health check": func(in *ApplyInput) { in.Spec.HealthCheck.Disabled = true },
		"nothing":      func(*ApplyInput) {},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			in := ApplyInput{Spec: spec}
			change(&in)
			f.at(30*time.Minute, func() { f.update(UpdateApply, "apply", in) })
			f.deleteAt(time.Hour)
			f.runToEnd()
			require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
			require.Equal(t, 1, f.backend.Calls(providers.OpDelete))
		})
	}
}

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

func TestDelete_ResolvesUnknownCreate(t *testing.T) {
	f := newFixture(t)
	f.backend.After(providers.OpCreate, fake.Failing(providers.ErrTransient)) // the response is lost
	f.at(time.Minute, func() {
		require.Len(t, f.backend.Instances(), 1)
		f.update(UpdateDelete, "delete", Why{})
	})
	f.runToEnd()
	require.Positive(t, f.backend.Calls(providers.OpList))
}

func TestReplace_UnknownCreateOfOldSpec(t *testing.T) {
	f := newFixture(t)
	other := spec
	other.Port++
	f.backend.After(providers.OpCreate, fake.Failing(providers.ErrPermanent)) // created despite the error
	f.at(time.Minute, func() {
		f.backend.Heal()
		f.update(UpdateApply, "apply", ApplyInput{Spec: other})
	})
	f.at(time.Hour, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		require.Equal(t, 1, f.backend.Calls(providers.OpDelete), "the old one was removed first")
	})
	f.deleteAt(2 * time.Hour)
	f.runToEnd()
}

func TestCreate_LeavesForeignInstance(t *testing.T) {
	f := newFixture(t)
	foreign := providers.Instance{
		ID: fake.ID(providers.NameFromUID(testUID)), UID: "somebody-else", State: providers.StateRunning, IP: "127.0.0.9",
	}
	f.backend.Plant(foreign)
	f.at(time.Minute, func() {
		require.Equal(t, v1.PhaseBlocked, f.status().Phase)
		c := f.condition(v1.ConditionProvisioned)
		require.Equal(t, v1.ReasonForeignInstance, c.Reason)
		require.Contains(t, c.Message, "somebody-else")
		require.Contains(t, c.Message, testUID)
		f.update(UpdateDelete, "delete", Why{})
	})
	f.ExecuteWorkflow(WorkflowType, Input{Spec: spec})
	require.NoError(t, f.GetWorkflowError())
	require.Len(t, f.backend.Instances(), 1, "the foreign instance must remain")
	require.Zero(t, f.backend.Calls(providers.OpDelete))
}

func TestCreate_BlocksOnUnknownProvider(t *testing.T) {
	f := newFixture(t)
	f.spec.Provider = "later"
	f.at(10*time.Minute, func() {
		require.Equal(t, v1.PhaseBlocked, f.status().Phase)
		c := f.condition(v1.ConditionProvisioned)
		require.Equal(t, v1.ReasonProviderNotConfigured, c.Reason)
		require.Contains(t, c.Message, "later")
		f.update(UpdateDelete, "delete", Why{})
	})
	begin := f.Now()
	f.runToEnd()
	require.Less(t, f.Now().Sub(begin), 11*time.Minute, "nothing was ever created, so it closes at once")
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

func TestSecret_ChangeReplacesInstance(t *testing.T) {
	f := newFixture(t)
	ref := v1.SecretRef{Name: "init", Key: "user-data"}
	f.spec.CloudInit.SecretRef = &ref
	file := filepath.Join(f.secrets, ref.Name, ref.Key)
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	f.at(10*time.Minute, func() {
		require.Equal(t, v1.ReasonTransientError, f.condition(v1.ConditionProvisioned).Reason)
		require.Contains(t, f.condition(v1.ConditionProvisioned).Message, "user-data", "the message names the key")
		require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	})
	f.at(time.Hour, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		f.update(UpdateApply, "same", ApplyInput{Spec: f.spec})
	})
	f.at(90*time.Minute, func() {
		require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
		require.NoError(t, os.WriteFile(file, []byte("two"), 0o600))
		f.update(UpdateApply, "changed", ApplyInput{Spec: f.spec})
	})
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
	require.Len(t, f.backend.Requests(), 2)
	require.Equal(t, "one", string(f.backend.Requests()[0].CloudInit))
	require.Equal(t, "two", string(f.backend.Requests()[1].CloudInit))
}

func TestDelete_ReportsStuck(t *testing.T) {
	f := newFixture(t, fake.WithSlowDelete())
	f.deleteAt(time.Minute)
	f.at(10*time.Minute, func() { require.Equal(t, v1.ReasonInProgress, f.condition(v1.ConditionDeleting).Reason) })
	f.at(time.Hour, func() {
		require.Equal(t, v1.ReasonStuckDeleting, f.condition(v1.ConditionDeleting).Reason)
		f.backend.FinishDeletes()
	})
	f.runToEnd()
}

func TestDelete_IsRateLimited(t *testing.T) {
	f := newFixture(t, fake.WithSlowDelete())
	f.backend.After(providers.OpDelete, func(context.Context) error {
		f.backend.SetDeleting(f.backend.Instances()[0].ID, false) // the backend drops the request
		return nil
	})
	f.deleteAt(time.Minute)
	f.at(21*time.Minute, func() {
		require.LessOrEqual(t, f.backend.Calls(providers.OpDelete), 11)
		// In the test environment a watch ends only at its total timeout.
		require.Greater(t, f.backend.Calls(providers.OpDelete), 3)
		f.backend.Heal()
		f.backend.Lose(f.backend.Instances()[0].ID)
	})
	f.runToEnd()
}

func TestRun_ContinuesAsNewAtMaxAge(t *testing.T) {
	f := newFixture(t)
	f.at(MaxRunAge-time.Hour, func() { f.SignalWorkflow(SignalHint, Hint{}) })
	f.at(MaxRunAge+time.Hour, func() { f.SignalWorkflow(SignalHint, Hint{}) })
	f.ExecuteWorkflow(WorkflowType, Input{Spec: spec})
	require.True(t, workflow.IsContinueAsNewError(f.GetWorkflowError()))
}

func TestRun_ContinuesAsNewBetweenRounds(t *testing.T) {
	f := newFixture(t)
	f.SetContinueAsNewSuggested(true)
	f.ExecuteWorkflow(WorkflowType, Input{Spec: spec})
	require.True(t, workflow.IsContinueAsNewError(f.GetWorkflowError()))
	require.Len(t, f.backend.Instances(), 1)
}

func TestReplace_BacksOffShortLivedInstances(t *testing.T) {
	for name, kill := range map[string]func(f *fixture, id string){
		"it stops at once":    func(f *fixture, id string) { f.backend.SetState(id, providers.StateStopped) },
		"it vanishes at once": func(f *fixture, id string) { f.backend.Lose(id) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.backend.After(providers.OpCreate, func(context.Context) error {
				kill(f, f.backend.Instances()[0].ID)
				return nil
			})
			f.at(time.Hour, func() {
				require.LessOrEqual(t, f.backend.Calls(providers.OpCreate), 16)
				require.Greater(t, f.backend.Calls(providers.OpCreate), 3)
				f.backend.Heal()
			})
			f.at(2*time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
			f.deleteAt(3 * time.Hour)
			f.runToEnd()
		})
	}
}

func TestReplace_StableUptimeResetsBackoff(t *testing.T) {
	f := newFixture(t)
	for _, at := range []time.Duration{time.Hour, 2 * time.Hour, 3 * time.Hour} {
		f.at(at, func() { f.backend.SetState(f.backend.Instances()[0].ID, providers.StateStopped) })
		f.at(at+3*time.Minute, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	}
	f.deleteAt(4 * time.Hour)
	f.runToEnd()
	require.Equal(t, 4, f.backend.Calls(providers.OpCreate))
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

func TestCreate_ToleratesEventualConsistency(t *testing.T) {
	f := newFixture(t)
	f.backend.After(providers.OpCreate, func(context.Context) error {
		f.backend.Hide(f.backend.Instances()[0].ID)
		return nil
	})
	f.at(30*time.Second, func() { f.backend.Show(f.backend.Instances()[0].ID) })
	f.at(5*time.Minute, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
}

func TestDelete_WaitsForInvisibleInstance(t *testing.T) {
	f := newFixture(t)
	f.backend.After(providers.OpCreate, func(ctx context.Context) error { // invisible, and the response is lost
		f.backend.Hide(f.backend.Instances()[0].ID)
		return fake.Failing(providers.ErrTransient)(ctx)
	})
	f.deleteAt(time.Second)
	f.at(150*time.Second, func() { f.backend.Show(f.backend.Instances()[0].ID) })
	f.ExecuteWorkflow(WorkflowType, Input{Spec: spec})
	require.NoError(t, f.GetWorkflowError())
	require.Empty(t, f.backend.Instances())
}

func TestReplace_HintsDoNotConfirmNotFound(t *testing.T) {
	f := newFixture(t)
	f.at(30*time.Minute, func() {
		id := f.backend.Instances()[0].ID
		f.backend.Hide(id)
		for i := range 6 {
			f.RegisterDelayedCallback(func() { f.SignalWorkflow(SignalHint, Hint{}) }, time.Duration(i)*300*time.Millisecond)
		}
		f.RegisterDelayedCallback(func() { f.backend.Show(id) }, 3*time.Second)
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
}

func TestRun_ContinuesTimerOfPreviousRun(t *testing.T) {
	f := newFixture(t)
	s := State{Spec: spec, Generation: 1, Attempt: 1, Creating: true, Patient: true}
	s.MadeFrom = specHash(spec, "")
	s.Wait = &pending{Pace: intervalBlocked, Until: f.Now().Add(40 * time.Minute)}
	f.at(39*time.Minute, func() { require.Zero(t, f.backend.Calls(providers.OpCreate)) })
	f.at(41*time.Minute, func() { require.Equal(t, 1, f.backend.Calls(providers.OpCreate)) })
	f.deleteAt(time.Hour)
	f.ExecuteWorkflow(WorkflowType, Input{UID: testUID, State: &s})
	require.NoError(t, f.GetWorkflowError())
	require.Empty(t, f.backend.Instances())
}

func TestSecret_MissingKeepsInstance(t *testing.T) {
	f := newFixture(t)
	ref := v1.SecretRef{Name: "init", Key: "user-data"}
	f.spec.CloudInit.SecretRef = &ref
	file := filepath.Join(f.secrets, ref.Name, ref.Key)
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	f.at(time.Hour, func() {
		require.NoError(t, os.Remove(file))
		f.update(UpdateApply, "same", ApplyInput{Spec: f.spec})
	})
	f.at(70*time.Minute, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		c := f.condition(v1.ConditionProvisioned)
		require.Equal(t, v1.ReasonTransientError, c.Reason)
		require.Contains(t, c.Message, "user-data")
		f.backend.Lose(f.backend.Instances()[0].ID)
	})
	f.at(90*time.Minute, func() {
		require.Equal(t, v1.PhasePending, f.status().Phase, "the loss must be detected")
		require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	})
	f.at(2*time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

func TestSecret_UnchangedApplyDoesNotRetry(t *testing.T) {
	f := newFixture(t)
	ref := v1.SecretRef{Name: "init", Key: "user-data"}
	f.spec.CloudInit.SecretRef = &ref
	require.NoError(t, os.Mkdir(filepath.Join(f.secrets, ref.Name), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(f.secrets, ref.Name, ref.Key), []byte("one"), 0o600))
	f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrPermanent))
	for i := range 20 {
		f.at(time.Duration(i+1)*10*time.Second, func() {
			f.update(UpdateApply, "same-"+strconv.Itoa(i), ApplyInput{Spec: f.spec})
		})
	}
	f.at(10*time.Minute, func() {
		require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
		f.update(UpdateDelete, "delete", Why{})
	})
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

func TestDelete_FindsInstanceAdoptedByUID(t *testing.T) {
	f := newFixture(t)
	f.backend.Plant(providers.Instance{
		ID: fake.ID(providers.NameFromUID("adopted")), UID: "adopted", Installation: fake.DefaultInstallation,
		Owner: "default/a", State: providers.StateRunning, IP: "127.0.0.9",
	})
	f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrPermanent))
	f.deleteAt(time.Minute)
	f.ExecuteWorkflow(WorkflowType, Input{Spec: spec, UID: "adopted"})
	require.NoError(t, f.GetWorkflowError())
	require.Empty(t, f.backend.Instances())
}

func TestCreate_ShowsBackendReason(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.at(time.Minute, func() { f.backend.SetReason(f.backend.Instances()[0].ID, "ErrImagePull") })
	f.at(5*time.Minute, func() {
		require.Contains(t, f.condition(v1.ConditionProvisioned).Message, "ErrImagePull")
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestRun_TruncatesCallerText(t *testing.T) {
	f := newFixture(t)
	long := strings.Repeat("é", 1<<16)
	f.at(time.Minute, func() {
		f.update(UpdateHold, "hold", Why{Reason: long})
		f.SignalWorkflow(SignalHealth, HealthReport{Reason: long, Message: long, EgressIP: long})
	})
	f.at(2*time.Minute, func() {
		require.LessOrEqual(t, len(f.condition(v1.ConditionHeld).Message), 1100)
		c := f.condition(v1.ConditionHealthy)
		require.LessOrEqual(t, len(c.Message)+len(c.Reason)+len(f.status().EgressIP), 1300)
		f.SignalWorkflow(SignalDelete, Why{Reason: long})
	})
	f.runToEnd()
}

// Cancelling the steady watch would add a workflow task to every delete.
func TestDelete_DoesNotCancelSteadyWatch(t *testing.T) {
	t.Run("delete", func(t *testing.T) {
		f := newFixture(t)
		cancelled := f.cancelled()
		f.deleteAt(time.Hour / 2)
		f.runToEnd()
		require.Empty(t, *cancelled)
	})
	t.Run("delete in an old version", func(t *testing.T) {
		f := newFixture(t)
		f.OnGetVersion(changeID, workflow.Version(versionFirst), workflow.Version(versionNewest)).
			Return(workflow.Version(versionPrepare))
		cancelled := f.cancelled()
		f.deleteAt(time.Hour / 2)
		f.runToEnd()
		require.Equal(t, []string{"AwaitChange"}, *cancelled)
	})
	t.Run("replace", func(t *testing.T) {
		f := newFixture(t)
		cancelled := f.cancelled()
		f.at(time.Hour/2, func() { f.update(UpdateReplace, "replace", ReplaceInput{}) })
		f.deleteAt(time.Hour)
		f.runToEnd()
		require.Equal(t, []string{"AwaitChange"}, *cancelled)
	})
}

// cancelled collects the names of cancelled activities.
func (f *fixture) cancelled() *[]string {
	names := &[]string{}
	f.SetOnActivityCanceledListener(func(info *activity.Info) { *names = append(*names, info.ActivityType.Name) })
	return names
}
