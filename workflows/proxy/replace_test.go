package proxy

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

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

func TestReplace_WaitsForDeletion(t *testing.T) {
	f := newFixture(t, fake.WithSlowDelete())
	f.at(10*time.Minute, func() { f.update(UpdateReplace, "replace", ReasonInput{}) })
	f.at(10*time.Minute+50*time.Second, func() {
		require.Equal(t, 1, f.backend.Calls(providers.OpCreate), "the name is still taken")
		require.Equal(t, v1.PhaseReplacing, f.status().Phase)
	})
	f.at(11*time.Minute, f.backend.FinishDeletes)
	f.at(20*time.Minute, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		require.Equal(t, 2, f.backend.Requests()[1].Attempt)
		require.False(t, f.backend.Instances()[0].Deleting, "the old instance must not be reused")
		f.update(UpdateDelete, "delete", DeleteInput{})
	})
	f.at(21*time.Minute, f.backend.FinishDeletes)
	f.runToEnd()
}

func TestReplace_LostInstanceOnHint(t *testing.T) {
	f := newFixture(t)
	lost := 30 * time.Minute
	f.at(lost, func() {
		f.backend.Lose(f.backend.Instances()[0].ID)
		f.SignalWorkflow(SignalHint, Hint{Reason: "not listed"})
	})
	f.at(lost+time.Minute, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		require.Equal(t, 2, f.backend.Calls(providers.OpCreate))
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestReplace_UnknownState(t *testing.T) {
	f := newFixture(t)
	f.at(20*time.Minute, func() { f.backend.SetState(f.backend.Instances()[0].ID, "WEIRD") })
	f.at(40*time.Minute, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		require.Equal(t, 1, f.countEvents(v1.ReasonInstanceStopped))
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Equal(t, 2, f.backend.Calls(providers.OpCreate))
}
