package proxy

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// These tests start a drain at drainStart, in workflow time.
const (
	drainStart  = time.Minute
	drainMiddle = 2*time.Minute + 3*time.Second
	drainFinish = 6 * time.Minute
)

func newDrainFixture(t *testing.T, opts ...fake.Option) *fixture {
	t.Helper()
	f := newFixture(t, opts...)
	f.spec.DrainTimeout = "5m"
	return f
}

// mustReach is like at, but fails the test if the workflow closes first.
func (f *fixture) mustReach(d time.Duration, do func()) {
	reached := false
	f.at(d, func() { reached = true; do() })
	f.t.Cleanup(func() { require.True(f.t, reached, "the workflow closed before %s", d) })
}

// expectDrainUntil expects a drain until just before end, and one Delete just after it.
func (f *fixture) expectDrainUntil(end time.Duration) {
	f.mustReach(end-time.Second, func() {
		s := f.status()
		require.Zero(f.t, f.backend.Calls(providers.OpDelete))
		require.False(f.t, s.Serving())
		require.NotEmpty(f.t, s.IP, "reports name a draining proxy by its address")
		require.Equal(f.t, time.Second, s.DrainUntil.Sub(f.Now()).Round(time.Second))
		require.Equal(f.t, v1.ReasonDraining, State{Status: s, Deleting: s.Phase == v1.PhaseDeleting}.reason())
	})
	f.expectDeleteBy(end + time.Second)
}

func (f *fixture) expectDeleteBy(d time.Duration) {
	check := sync.OnceFunc(func() {
		assert.Equal(f.t, 1, f.backend.Calls(providers.OpDelete))
		assert.False(f.t, f.status().Draining())
	})
	f.at(d, check)
	f.t.Cleanup(check) // the callback does not run if the workflow closes before d
}

func (f *fixture) forceDelete() { f.update(UpdateDelete, "force", DeleteInput{Force: true}) }

func (f *fixture) replace() { f.update(UpdateReplace, f.Now().String(), ReplaceInput{}) }

// runAndForceDelete runs the workflow, and ends it after an hour.
func (f *fixture) runAndForceDelete() {
	f.at(time.Hour, f.forceDelete)
	f.runToEnd()
}

// details returns the details of the timeline's events with the given reason.
func (f *fixture) details(reason string) (all []string) {
	for _, e := range f.timeline() {
		if e.Reason == reason {
			all = append(all, e.Detail)
		}
	}
	return all
}

// runUntilContinued runs the workflow until it continues as new, and prepares the next run.
func (f *fixture) runUntilContinued() (next Input) {
	f.t.Helper()
	f.ExecuteWorkflow(WorkflowType, Input{Spec: f.spec})
	continued, ok := errors.AsType[*workflow.ContinueAsNewError](f.GetWorkflowError())
	require.True(f.t, ok)
	require.NoError(f.t, converter.GetDefaultDataConverter().FromPayloads(continued.Input, &next))
	now := f.Now()
	f.newRun()
	f.SetStartTime(now)
	return next
}

func TestDrain_PrecedesEveryPlannedDelete(t *testing.T) {
	for name, trigger := range map[string]func(*fixture){
		"delete update": func(f *fixture) { f.update(UpdateDelete, "d", DeleteInput{}) },
		"delete signal": func(f *fixture) { f.SignalWorkflow(SignalDelete, nil) },
		"cancellation":  func(f *fixture) { f.CancelWorkflow() },
		"replace":       (*fixture).replace,
		"spec change":   func(f *fixture) { f.spec.Port++; f.applySpec() },
		"secret change": func(f *fixture) { f.writeSecret("init", "two"); f.SignalWorkflow(SignalHint, Hint{Secret: true}) },
		"held":          func(f *fixture) { f.update(UpdateHold, "h", HoldInput{}); f.replace() },
		"health replacement": func(f *fixture) {
			f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonNoEgress})
			f.update(UpdateReplace, "r", ReplaceInput{Of: IdentityOf(f.proxy())})
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newDrainFixture(t)
			f.spec.CloudInit.SecretRef = f.writeSecret("init", "one")
			f.at(drainStart, func() { trigger(f) })
			f.mustReach(drainStart+time.Second, func() { require.False(t, f.status().Serving()) })
			f.expectDrainUntil(drainFinish)
			f.runAndForceDelete()
			require.Len(t, f.details(v1.ReasonDraining), 1)
			require.Equal(t, []string{"spec.drainTimeout has passed"}, f.details(eventDrainEnded))
		})
	}
}

func TestDrain_KeepsItsEnd(t *testing.T) {
	failGet := func(h fake.Hook) func(*fixture) {
		return func(f *fixture) { f.backend.Before(providers.OpGet, h) }
	}
	for name, interrupt := range map[string]func(*fixture){
		"delete":          func(f *fixture) { f.update(UpdateDelete, "d", DeleteInput{}) },
		"replace":         (*fixture).replace,
		"retry":           func(f *fixture) { f.update(UpdateRetry, "r", ReasonInput{}) },
		"spec change":     func(f *fixture) { f.spec.Port++; f.applySpec() },
		"false NotFound":  failGet(fake.Once(providers.ErrNotFound)),
		"transient error": failGet(fake.Failing(providers.ErrTransient)),
		"permanent error": failGet(fake.Failing(providers.ErrPermanent)),
	} {
		t.Run(name, func(t *testing.T) {
			f := newDrainFixture(t)
			f.at(drainStart, f.replace)
			f.at(drainMiddle, func() { interrupt(f) })
			f.at(drainFinish-time.Minute, f.backend.Heal)
			f.expectDrainUntil(drainFinish)
			f.runAndForceDelete()
			require.Len(t, f.details(v1.ReasonDraining), 1)
		})
	}
}

func TestDrain_EndsEarly(t *testing.T) {
	const forced, dead = "force ended the drain early", "the instance is no longer running"
	for name, c := range map[string]struct {
		request, detail string
		end             func(*fixture)
	}{
		"forced delete": {UpdateDelete, forced, (*fixture).forceDelete},
		"forced signal": {UpdateReplace, forced, func(f *fixture) {
			f.SignalWorkflow(SignalDelete, DeleteInput{Force: true})
		}},
		"forced replace": {UpdateReplace, forced, func(f *fixture) {
			f.update(UpdateReplace, "f", ReplaceInput{Force: true})
		}},
		"lost, deleting": {UpdateDelete, dead, func(f *fixture) { f.backend.Lose(f.status().ProviderID) }},
		"lost":           {UpdateReplace, dead, func(f *fixture) { f.backend.Lose(f.status().ProviderID) }},
		"stopped": {UpdateReplace, dead, func(f *fixture) {
			f.backend.SetState(f.status().ProviderID, providers.StateStopped)
		}},
		"timeout removed": {UpdateReplace, "spec.drainTimeout has passed", func(f *fixture) {
			f.spec.DrainTimeout = ""
			f.applySpec()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newDrainFixture(t)
			f.at(drainStart, func() { f.update(c.request, "start", ReasonInput{}) })
			f.mustReach(drainMiddle, func() { c.end(f) })
			f.at(drainMiddle+time.Minute, func() { // a deleted proxy has closed by now
				require.True(t, f.proxy().Settled())
				require.Equal(t, 1, f.status().Replacements)
			})
			f.runAndForceDelete()
			require.Equal(t, []string{c.detail}, f.details(eventDrainEnded))
		})
	}
}

func TestDrain_SkipCleanupEndsIt(t *testing.T) {
	f := newDrainFixture(t)
	f.deleteAt(drainStart)
	f.at(drainMiddle, func() { f.update(UpdateDelete, "skip", DeleteInput{SkipCleanup: true, Force: true, Reason: "x"}) })
	f.ExecuteWorkflow(WorkflowType, Input{Spec: f.spec})
	require.NoError(t, f.GetWorkflowError())
	require.Equal(t, []string{"skipCleanup ended the drain early"}, f.details(eventDrainEnded))
	require.Equal(t, v1.ReasonLeftBehind, f.condition(v1.ConditionDeleting).Reason)
	require.Zero(t, f.backend.Calls(providers.OpDelete))
}

func TestDrain_SkipsInstanceThatNeverServed(t *testing.T) {
	f := newDrainFixture(t, fake.WithProvisioning())
	f.at(drainStart+time.Second, func() {
		f.backend.Finish(f.status().ProviderID)
		f.update(UpdateDelete, "d", DeleteInput{})
	})
	f.runToEnd()
	require.Empty(t, f.details(v1.ReasonDraining))
}

func TestState_NoteServed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		status v1.ProxyStatus
		want   bool
	}{
		"unprobed":               {v1.ProxyStatus{}, true},
		"before its first probe": {v1.ProxyStatus{AwaitingProbe: true}, false},
		"never healthy":          {v1.ProxyStatus{Healthy: new(false)}, false},
	} {
		s := State{Status: c.status}
		s.Status.Phase, s.Status.IP, s.Status.ProviderID = v1.PhaseRunning, "127.0.0.1", "a"
		s.noteServed()
		require.Equal(t, c.want, s.Served, name)
	}
}

func TestDrain_ForceAppliesToOneInstance(t *testing.T) {
	f := newDrainFixture(t)
	f.at(drainStart, func() { f.update(UpdateReplace, "f", ReplaceInput{Force: true}) })
	f.expectDeleteBy(drainStart + time.Second)
	f.at(drainMiddle, f.replace)
	f.runAndForceDelete()
	require.Equal(t, []string{"spec.drainTimeout has passed"}, f.details(eventDrainEnded))
}

func TestDrain_TimeoutIsEditedInPlace(t *testing.T) {
	for _, timeout := range []v1.Duration{"2m", "9m"} {
		t.Run(string(timeout), func(t *testing.T) {
			f := newFixture(t)
			f.at(drainStart/2, func() { f.spec.DrainTimeout = "5m"; f.applySpec() })
			f.at(drainStart, f.replace)
			f.at(drainMiddle, func() { f.spec.DrainTimeout = timeout; f.applySpec() })
			f.expectDrainUntil(drainStart + timeout.Or(0))
			f.runAndForceDelete()
		})
	}
}

func TestDrain_InstanceReturnsToService(t *testing.T) {
	for name, cancel := range map[string]func(*fixture){
		"spec reverted":  func(f *fixture) { f.spec.Port--; f.applySpec() },
		"secret emptied": func(f *fixture) { f.writeSecret("init", "") },
		"provider down":  func(f *fixture) { f.backend.Break(providers.ErrPermanent) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newDrainFixture(t)
			f.spec.CloudInit.SecretRef = f.writeSecret("init", "one")
			f.at(drainStart, func() { f.spec.Port++; f.applySpec() })
			f.at(drainMiddle, func() { cancel(f) })
			f.mustReach(10*time.Minute, func() {
				endpoint, listed := v1.EndpointOf(f.proxy())
				require.True(t, listed)
				require.Equal(t, spec.Port, endpoint.Port)
				require.False(t, f.status().Draining())
				f.backend.Heal()
			})
			f.deleteAt(11 * time.Minute)
			f.expectDrainUntil(16 * time.Minute)
			f.runToEnd()
		})
	}
}

func TestDrain_FailedDeleteDoesNotRepeatIt(t *testing.T) {
	f := newDrainFixture(t)
	f.backend.Before(providers.OpDelete, fake.Failing(providers.ErrTransient))
	f.at(drainStart, f.replace)
	f.deleteAt(15 * time.Minute)
	f.at(20*time.Minute, f.backend.Heal)
	f.runToEnd()
	require.Len(t, f.details(v1.ReasonDraining), 1)
}

func TestDrain_DeleteDeadlineStartsAfterIt(t *testing.T) {
	f := newDrainFixture(t, fake.WithSlowDelete())
	f.spec.Deadlines.Delete = "1m"
	f.deleteAt(drainStart)
	f.expectDrainUntil(drainFinish)
	f.mustReach(drainFinish+50*time.Second, func() {
		require.Empty(t, f.details(v1.ReasonStuckDeleting))
		require.Equal(t, 50*time.Second, f.Now().Sub(f.status().Since).Round(time.Second))
		require.Empty(t, f.status().IP)
	})
	f.at(drainFinish+2*time.Minute, func() { f.SignalWorkflow(SignalHint, Hint{}) })
	f.mustReach(drainFinish+3*time.Minute, func() {
		require.Equal(t, v1.ReasonStuckDeleting, f.condition(v1.ConditionDeleting).Reason)
		f.backend.FinishDeletes()
	})
	f.runToEnd()
}

func TestDrain_SurvivesContinueAsNew(t *testing.T) {
	f := newDrainFixture(t)
	f.deleteAt(drainStart)
	f.at(drainMiddle, func() { f.SignalWorkflow(SignalHint, Hint{Renew: true}) })
	next := f.runUntilContinued()
	f.expectDrainUntil(drainFinish - drainMiddle)
	f.runAdopted(next)
}
