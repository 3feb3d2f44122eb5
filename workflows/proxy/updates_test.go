package proxy

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestUpdate_IsIdempotent(t *testing.T) {
	f := newFixture(t)
	for _, at := range []time.Duration{30, 40} {
		f.at(at*time.Minute, func() { f.update(UpdateReplace, "same", ReasonInput{Reason: "banned"}) })
	}
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Equal(t, 2, f.backend.Calls(providers.OpCreate))
}

// The first attempt has removed the instance, so a new request would be rejected.
func TestUpdate_RepeatInNextRunIsAcceptedAndHasNoEffect(t *testing.T) {
	f := newFixture(t)
	s := State{Spec: spec, Generation: 1, Handled: []string{"same"}}
	s.Wait = &pendingTimer{Pace: intervalRecreate, Until: f.Now().Add(time.Hour)}
	f.at(time.Minute, func() { f.update(UpdateReplace, "same", ReasonInput{}) })
	f.at(2*time.Minute, func() {
		require.Empty(t, f.timeline())
		f.UpdateWorkflow(UpdateReplace, "new", rejected(t, "status.providerID"), ReasonInput{})
	})
	f.deleteAt(3 * time.Minute)
	f.ExecuteWorkflow(WorkflowType, Input{UID: testUID, State: &s})
	require.NoError(t, f.GetWorkflowError())
}

func TestBlocked_RetriesOnlyOnRelevantMessages(t *testing.T) {
	other := v1.ProxySpec{Provider: "fake", Port: 1}
	tests := map[string]struct {
		message func(f *fixture)
		creates int // after the message
	}{
		"plain hint":    {func(f *fixture) { f.SignalWorkflow(SignalHint, Hint{}) }, 1},
		"health report": {func(f *fixture) { f.SignalWorkflow(SignalHealth, HealthReport{}) }, 1},
		"hold":          {func(f *fixture) { f.update(UpdateHold, "m", ReasonInput{}) }, 1},
		"same spec": {
			func(f *fixture) { f.update(UpdateApply, "m", ApplyInput{Spec: spec}) }, 1,
		},
		"provider changed": {
			func(f *fixture) { f.SignalWorkflow(SignalHint, Hint{ProviderChanged: true, Reason: "changed"}) }, 2,
		},
		"retry":    {func(f *fixture) { f.update(UpdateRetry, "m", ReasonInput{}) }, 2},
		"new spec": {func(f *fixture) { f.update(UpdateApply, "m", ApplyInput{Spec: other}) }, 2},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrPermanent))
			f.at(20*time.Minute, func() {
				require.Equal(t, v1.PhaseBlocked, f.status().Phase)
				tc.message(f)
			})
			f.at(30*time.Minute, func() { require.Equal(t, tc.creates, f.backend.Calls(providers.OpCreate)) })
			f.at(50*time.Minute, f.backend.Heal)
			f.at(2*time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) }) // the hourly retry
			f.deleteAt(3 * time.Hour)
			f.runToEnd()
		})
	}
}

func TestProviderChanged_UnblocksButKeepsBackoff(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded))
	f.at(20*time.Minute, func() {
		before := f.backend.Calls(providers.OpCreate)
		for range 5 {
			f.SignalWorkflow(SignalHint, Hint{ProviderChanged: true})
		}
		f.at(time.Minute, func() { require.LessOrEqual(t, f.backend.Calls(providers.OpCreate), before+1) })
	})
	f.at(30*time.Minute, func() {
		f.backend.Heal()
		f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrPermanent))
	})
	f.at(40*time.Minute, func() {
		require.Equal(t, v1.PhaseBlocked, f.status().Phase)
		f.backend.Heal()
		f.SignalWorkflow(SignalHint, Hint{ProviderChanged: true, Reason: "another credential"})
	})
	f.at(41*time.Minute, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		var details []string
		for _, e := range f.timeline() {
			details = append(details, e.Reason+": "+e.Detail)
		}
		require.Contains(t, details, "ProviderChanged: another credential")
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestDelete_ByCancelOrSignal(t *testing.T) {
	for name, stop := range map[string]func(*fixture){
		"cancel":                   func(f *fixture) { f.CancelWorkflow() },
		"signal with a reason":     func(f *fixture) { f.SignalWorkflow(SignalDelete, ReasonInput{Reason: "r"}) },
		"signal without any input": func(f *fixture) { f.SignalWorkflow(SignalDelete, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.at(time.Hour, func() { stop(f) })
			begin := f.Now()
			f.runToEnd()
			require.Less(t, f.Now().Sub(begin), time.Hour+time.Minute, "at once")
		})
	}
}

func TestHold_ThenResume(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() { f.update(UpdateHold, "hold", ReasonInput{Reason: "banned by example.com"}) })
	f.at(2*time.Minute, func() {
		require.True(t, f.status().Held)
		require.Equal(t, "banned by example.com", f.condition(v1.ConditionHeld).Message)
		f.update(UpdateResume, "resume", ReasonInput{})
	})
	f.at(3*time.Minute, func() { require.False(t, f.status().Held) })
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
}

func TestHealth_VerdictIsClearedWithInstance(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() {
		f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonUnreachable, Message: "no TCP"})
	})
	f.at(2*time.Minute, func() {
		require.False(t, *f.status().Healthy)
		require.Equal(t, v1.ReasonUnreachable, f.condition(v1.ConditionHealthy).Reason)
		f.update(UpdateReplace, "replace", ReasonInput{})
	})
	f.at(10*time.Minute, func() {
		require.Nil(t, f.status().Healthy)
		require.Equal(t, v1.ReasonNotProbed, f.condition(v1.ConditionHealthy).Reason)
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestApply_RejectsInvalidInput(t *testing.T) {
	moved := spec
	moved.Provider = "else"
	redacted := spec
	redacted.CloudInit.Inline = "redacted:sha256:00:1"
	tests := map[string]struct {
		field string
		in    ApplyInput
	}{
		"another provider": {"spec.provider", ApplyInput{Spec: moved}},
		"no spec":          {"spec.provider", ApplyInput{}},
		"a mark as a label": {
			"metadata.labels", ApplyInput{Spec: spec, Labels: map[string]string{providers.MarkUID: "x"}},
		},
		"too many labels":     {"metadata.labels", ApplyInput{Spec: spec, Labels: tooManyLabels()}},
		"unknown placeholder": {"spec.cloudInit.inline", ApplyInput{Spec: redacted}},
		"no port":             {"spec.port", ApplyInput{Spec: v1.ProxySpec{Provider: "fake"}}},
		"unusable target":     {"spec.healthCheck.target", ApplyInput{Spec: unusableSpec}},
		"invalid deadline": {
			"spec.deadlines.delete",
			ApplyInput{Spec: v1.ProxySpec{Provider: "fake", Port: 1, Deadlines: v1.Deadlines{Delete: "soon"}}},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.at(time.Minute, func() { f.UpdateWorkflow(UpdateApply, "m", rejected(t, tc.field), tc.in) })
			f.deleteAt(time.Hour)
			f.runToEnd()
			require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
		})
	}
}

// unusableSpec is valid, but package speccheck refuses it.
var unusableSpec = v1.ProxySpec{Provider: "fake", Port: 3128, HealthCheck: v1.HealthCheck{Target: "https://a"}}

// tooManyLabels returns labels that are valid, but that package speccheck refuses.
func tooManyLabels() map[string]string {
	labels := map[string]string{}
	for i := range 101 {
		labels[fmt.Sprint("key", i)] = "value"
	}
	return labels
}

func TestRun_AcceptsStoredSpecThatAdmissionRefuses(t *testing.T) {
	for name, in := range map[string]Input{
		"continued": {State: &State{Spec: unusableSpec, Labels: tooManyLabels(), Generation: 1}},
		"member":    {Spec: unusableSpec, Labels: tooManyLabels(), Pool: "shop"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.SetStartWorkflowOptions(client.StartWorkflowOptions{ID: WorkflowID("default", "shop-a"), TaskQueue: TaskQueue})
			if in.Pool != "" {
				fromPool := ApplyInput{Precondition: Precondition{IfUID: testUID}, Spec: in.Spec, Labels: in.Labels}
				f.at(time.Second, func() { f.update(UpdateApply, "m", fromPool) })
			}
			f.deleteAt(2 * time.Second)
			f.ExecuteWorkflow(WorkflowType, in)
			require.NoError(t, f.GetWorkflowError())
			require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
			require.Empty(t, f.backend.Instances())
		})
	}
}

func TestUpdate_RejectedWhileDeleting(t *testing.T) {
	f := newFixture(t, fake.WithSlowDelete())
	f.deleteAt(time.Minute)
	f.at(2*time.Minute, func() {
		f.UpdateWorkflow(UpdateApply, "a", rejected(t, "being deleted"), ApplyInput{Spec: spec})
		f.UpdateWorkflow(UpdateReplace, "b", rejected(t, "being deleted"), ReasonInput{})
		f.UpdateWorkflow(UpdateHold, "c", rejected(t, "being deleted"), ReasonInput{})
		f.update(UpdateDelete, "again", ReasonInput{})
		f.backend.FinishDeletes()
	})
	f.runToEnd()
}

func TestRun_FailsOnInvalidInput(t *testing.T) {
	const good, id = `{"spec":{"provider":"fake","port":3128}}`, "proxy/default/a"
	tests := map[string]struct{ id, input, field string }{
		"no provider":     {id, `{"spec":{"port":1}}`, "spec.provider"},
		"no port":         {id, `{"spec":{"provider":"fake"}}`, "spec.port"},
		"a wrong type":    {id, `{"spec":{"provider":"fake","port":"x"}}`, "spec.port"},
		"a typo":          {id, `{"spec":{"provider":"fake","port":1,"placment":{}}}`, "placment"},
		"a bad target":    {id, `{"spec":{"provider":"fake","port":1,"healthCheck":{"target":"a b"}}}`, "healthCheck.target"},
		"no object":       {id, `[]`, "array"},
		"null":            {id, `null`, "spec.provider"},
		"a bad uid":       {id, `{"spec":{"provider":"fake","port":1},"uid":"a b"}`, "uid"},
		"a bad label":     {id, `{"spec":{"provider":"fake","port":1},"labels":{"a b":""}}`, "metadata.labels"},
		"another ID":      {"proxy:a", good, "workflow ID"},
		"an ID too short": {"proxy/a", good, "workflow ID"},
		"an ID too long":  {"proxy/a/b/c", good, "workflow ID"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.SetStartWorkflowOptions(client.StartWorkflowOptions{ID: tc.id, TaskQueue: TaskQueue})
			f.ExecuteWorkflow(WorkflowType, json.RawMessage(tc.input))
			app, ok := errors.AsType[*temporal.ApplicationError](f.GetWorkflowError())
			require.True(t, ok)
			require.True(t, app.NonRetryable())
			require.Equal(t, ErrInvalidInput, app.Type())
			require.Contains(t, app.Message(), tc.field)
			require.Empty(t, f.backend.Requests())
		})
	}
}
