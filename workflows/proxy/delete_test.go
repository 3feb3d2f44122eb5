package proxy

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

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
					require.Equal(t, failure{Fault: providererr.Fault{Class: class}}.reason(), c.Reason)
					require.Contains(t, c.Message, "injected")
					require.NotEqual(t, v1.ConditionTrue, c.Status)
					f.update(UpdateDelete, "delete", ReasonInput{})
				})
				f.at(from+2*time.Hour, f.backend.Heal)
				f.runToEnd()
			})
		}
	}
}

func TestDelete_ResolvesUnknownCreate(t *testing.T) {
	f := newFixture(t)
	f.backend.After(providers.OpCreate, fake.Failing(providers.ErrTransient)) // the response is lost
	f.at(time.Minute, func() {
		require.Len(t, f.backend.Instances(), 1)
		f.update(UpdateDelete, "delete", ReasonInput{})
	})
	f.runToEnd()
	require.Positive(t, f.backend.Calls(providers.OpList))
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

// Cancelling the steady watch would add a workflow task to every delete.
func TestDelete_DoesNotCancelSteadyWatch(t *testing.T) {
	t.Run("delete", func(t *testing.T) {
		f := newFixture(t)
		cancelled := f.cancelled()
		f.deleteAt(time.Hour / 2)
		f.runToEnd()
		require.Empty(t, *cancelled)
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

func TestDelete_WithoutInstance(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded))
	f.deleteAt(time.Hour)
	begin := f.Now()
	f.runToEnd()
	require.Zero(t, f.backend.Calls(providers.OpDelete))
	require.Less(t, f.Now().Sub(begin), time.Hour+3*time.Minute)
}

func TestDelete_ReportsRevokedCredentials(t *testing.T) {
	f := newFixture(t)
	f.at(20*time.Minute, func() { f.backend.SetState(f.backend.Instances()[0].ID, providers.StateTerminated) })
	f.backend.Before(providers.OpDelete, fake.FailingWith(providers.ErrPermanent, "403 credentials revoked"))
	f.deleteAt(time.Hour)
	f.at(2*time.Hour, func() {
		c := f.condition(v1.ConditionDeleting)
		require.Equal(t, v1.ReasonPermanentError, c.Reason)
		require.Contains(t, c.Message, "403 credentials revoked")
		f.update(UpdateDelete, "leave", skipCleanup)
	})
	require.NotEmpty(t, f.result().LeftBehind)
	require.Equal(t, 1, f.countEvents("SkipCleanupRequested"), "it is recorded")
}

func TestDelete_ReportsStuckOnce(t *testing.T) {
	f := newFixture(t, fake.WithSlowDelete()).withShortLeases()
	f.deleteAt(time.Minute)
	f.at(time.Hour, func() {
		require.Equal(t, v1.ReasonStuckDeleting, f.condition(v1.ConditionDeleting).Reason)
		require.Equal(t, 1, f.countEvents(v1.ReasonStuckDeleting))
		f.backend.FinishDeletes()
	})
	f.runToEnd()
}

func TestDelete_InEveryPhase(t *testing.T) {
	const at = 30 * time.Minute
	tests := map[string]struct {
		opts    []fake.Option
		prepare func(*fixture)
		within  time.Duration // time allowed for the delete
	}{
		"while its secret is missing": {
			prepare: func(f *fixture) { f.spec.CloudInit.SecretRef = &v1.SecretRef{Name: "no", Key: "such"} },
			within:  time.Minute,
		},
		"while a create is in flight": {
			prepare: func(f *fixture) {
				f.backend.Before(providers.OpCreate, func(context.Context) error {
					f.SignalWorkflow(SignalDelete, DeleteInput{Reason: "now"})
					return nil
				})
			},
			within: time.Minute,
		},
		"while it provisions": {
			opts: []fake.Option{fake.WithProvisioning()}, prepare: func(*fixture) {}, within: time.Minute,
		},
		"while it runs": {prepare: func(*fixture) {}, within: time.Minute},
		"while it is blocked": {
			prepare: func(f *fixture) { f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrPermanent)) },
			within:  time.Minute,
		},
		"while it waits for quota": {
			prepare: func(f *fixture) { f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded)) },
			within:  time.Minute,
		},
		"after a create that failed late": {
			prepare: func(f *fixture) { f.backend.FailCreate(providers.ErrPermanent, "no such image") }, within: time.Minute,
		},
		"during an outage": {
			prepare: func(f *fixture) {
				f.at(20*time.Minute, func() { f.backend.Break(providers.ErrTransient) })
				f.at(40*time.Minute, f.backend.Heal)
			},
			within: 20 * time.Minute,
		},
		"while its provider is not configured": {
			prepare: func(f *fixture) {
				f.at(20*time.Minute, func() { f.configured = false })
				f.at(40*time.Minute, func() { f.configured = true })
			},
			within: 20 * time.Minute,
		},
		"during a replacement": {
			opts: []fake.Option{fake.WithSlowDelete()},
			prepare: func(f *fixture) {
				f.at(20*time.Minute, func() { f.update(UpdateReplace, "replace", ReasonInput{}) })
				f.at(40*time.Minute, f.backend.FinishDeletes)
			},
			within: 20 * time.Minute,
		},
		"between a loss and its replacement": {
			prepare: func(f *fixture) {
				f.at(20*time.Minute, func() { f.backend.Lose(f.backend.Instances()[0].ID) })
				f.at(20*time.Minute, func() {
					f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrTransient))
				})
			},
			within: time.Minute,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, tc.opts...)
			tc.prepare(f)
			f.deleteAt(at)
			begin := f.Now()
			f.runToEnd()
			// Allow for one retry interval.
			require.Less(t, f.Now().Sub(begin), at+tc.within+5*time.Minute)
		})
	}
}
