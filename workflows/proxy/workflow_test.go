package proxy

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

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

func TestRun_ContinuesTimerOfPreviousRun(t *testing.T) {
	f := newFixture(t)
	s := State{Spec: spec, Generation: 1, Attempt: 1, Creating: true, InBackoff: true}
	s.CreatedFromHash = SpecHash(spec, "")
	s.Wait = &pendingTimer{Pace: intervalBlocked, Until: f.Now().Add(40 * time.Minute)}
	f.at(39*time.Minute, func() { require.Zero(t, f.backend.Calls(providers.OpCreate)) })
	f.at(41*time.Minute, func() { require.Equal(t, 1, f.backend.Calls(providers.OpCreate)) })
	f.deleteAt(time.Hour)
	f.ExecuteWorkflow(WorkflowType, Input{UID: testUID, State: &s})
	require.NoError(t, f.GetWorkflowError())
	require.Empty(t, f.backend.Instances())
}

func TestRun_TruncatesCallerText(t *testing.T) {
	f := newFixture(t)
	long := strings.Repeat("é", 1<<16)
	f.at(time.Minute, func() {
		f.update(UpdateHold, "hold", ReasonInput{Reason: long})
		f.SignalWorkflow(SignalHealth, HealthReport{Reason: long, Message: long, EgressIP: long})
	})
	f.at(2*time.Minute, func() {
		require.LessOrEqual(t, len(f.condition(v1.ConditionHeld).Message), 1100)
		c := f.condition(v1.ConditionHealthy)
		require.LessOrEqual(t, len(c.Message)+len(c.Reason)+len(f.status().EgressIP), 1300)
		f.SignalWorkflow(SignalDelete, ReasonInput{Reason: long})
	})
	f.runToEnd()
}
