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

var skipCleanup = DeleteInput{Reason: "host burnt down", SkipCleanup: true}

// result runs the workflow to completion and returns its result.
func (f *fixture) result() (r Result) {
	f.t.Helper()
	f.ExecuteWorkflow(WorkflowType, Input{Spec: f.spec})
	require.True(f.t, f.IsWorkflowCompleted())
	require.NoError(f.t, f.GetWorkflowError())
	require.NoError(f.t, f.GetWorkflowResult(&r))
	return r
}

func TestSkipCleanup_ReportsLeftover(t *testing.T) {
	const left = "instance mem/proxy-"
	for name, tc := range map[string]struct {
		before func(*fixture)
		left   string
	}{
		"while it runs": {func(*fixture) {}, left},
		"during an outage": {
			func(f *fixture) { f.backend.Break(providers.ErrTransient) }, left,
		},
		"while a delete is stuck": {
			func(f *fixture) { f.update(UpdateDelete, "delete", DeleteInput{}) }, left,
		},
		"while a delete is refused": {
			func(f *fixture) {
				f.backend.Before(providers.OpDelete, fake.FailingWith(providers.ErrPermanent, "credentials"))
				f.update(UpdateDelete, "delete", DeleteInput{})
			}, left,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, fake.WithSlowDelete())
			f.at(30*time.Minute, func() { tc.before(f) })
			f.at(time.Hour, func() { f.update(UpdateDelete, "leave", skipCleanup) })
			begin := f.Now()
			r := f.result()
			require.Less(t, f.Now().Sub(begin), time.Hour+5*time.Minute, "it does not wait")
			require.Contains(t, r.LeftBehind, tc.left)
			require.Equal(t, skipCleanup.Reason, r.Reason)
			c := f.condition(v1.ConditionDeleting)
			require.Equal(t, v1.ReasonLeftBehind, c.Reason)
			require.Contains(t, c.Message, tc.left)
			require.Contains(t, c.Message, skipCleanup.Reason)
			require.Equal(t, 1, f.countEvents("SkipCleanupRequested"), "it is recorded")
			require.Len(t, f.backend.Instances(), 1)
		})
	}
}

func TestSkipCleanup_WithoutInstance(t *testing.T) {
	f := newFixture(t)
	f.spec.Provider = "later"
	f.at(50*time.Minute, func() { f.update(UpdateDelete, "leave", skipCleanup) })
	require.Zero(t, f.result())
	require.Equal(t, v1.ReasonInProgress, f.condition(v1.ConditionDeleting).Reason)
}

func TestSkipCleanup_AfterUnknownCreate(t *testing.T) {
	f := newFixture(t)
	f.backend.After(providers.OpCreate, fake.Failing(providers.ErrTransient))
	f.at(10*time.Minute, func() { f.update(UpdateDelete, "leave", skipCleanup) })
	require.Contains(t, f.result().LeftBehind, "unknown outcome")
}

func TestSkipCleanup_RequiresReason(t *testing.T) {
	f := newFixture(t, fake.WithSlowDelete())
	f.at(time.Minute, func() {
		f.UpdateWorkflow(UpdateDelete, "m", rejected(t, "reason: "), DeleteInput{SkipCleanup: true, Reason: " "})
	})
	f.at(2*time.Minute, func() { f.SignalWorkflow(SignalDelete, DeleteInput{SkipCleanup: true}) })
	f.at(3*time.Minute, func() {
		require.Equal(t, v1.PhaseDeleting, f.status().Phase, "the signal falls back to a normal delete")
		f.backend.FinishDeletes()
	})
	f.runToEnd()
}

func TestSkipCleanup_BySignal(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() { f.SignalWorkflow(SignalDelete, skipCleanup) })
	require.NotEmpty(t, f.result().LeftBehind)
}

// For a host removed from the configuration, Get and Delete both fail permanently.
func TestDelete_ReportsInstanceOnRemovedHost(t *testing.T) {
	f := newFixture(t)
	gone := &providers.Error{Class: providers.ErrPermanent, Err: &providers.LeftBehindError{Place: "host nas1"}}
	f.at(30*time.Minute, func() {
		f.backend.Break(providers.ErrPermanent)
		f.backend.Before(providers.OpDelete, func(context.Context) error { return gone })
	})
	f.at(time.Hour, func() { f.update(UpdateDelete, "delete", DeleteInput{}) })
	begin := f.Now()
	r := f.result()
	require.Less(t, f.Now().Sub(begin), 2*time.Hour, "it does not wait")
	require.Contains(t, r.LeftBehind, "instance mem/proxy-")
	require.Contains(t, r.Reason, "host nas1")
	require.Equal(t, v1.ReasonLeftBehind, f.condition(v1.ConditionDeleting).Reason)
	require.Len(t, f.backend.Instances(), 1, "nothing was removed")
}
