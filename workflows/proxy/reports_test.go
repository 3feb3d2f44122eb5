package proxy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestDrop_1(t *testing.T) {
	f := newFixture(t)
	f.at(30*time.Minute, func() { f.backend.Before(providers.OpGet, fake.Once(providers.ErrNotFound)) })
	f.deleteAt(2 * time.Hour)
	f.runToEnd()
	require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
}

func TestCreate_RetriesLostResponse(t *testing.T) {
	f := newFixture(t)
	f.backend.After(providers.OpCreate, fake.Once(providers.ErrTransient)) // the response is lost
	f.at(10*time.Minute, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		require.Len(t, f.backend.Instances(), 1)
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
	for _, req := range f.backend.Requests() {
		require.Equal(t, 1, req.Attempt, "retries share the attempt number")
	}
}

func TestCreate_RetriesWhileInstanceIsInvisible(t *testing.T) {
	f := newFixture(t)
	f.backend.After(providers.OpCreate, fake.Failing(providers.ErrTransient))
	f.at(time.Minute, func() { f.backend.Hide(f.backend.Instances()[0].ID) })
	f.at(time.Hour, func() {
		require.Len(t, f.backend.Instances(), 1, "retries must not duplicate the instance")
		f.backend.Show(f.backend.Instances()[0].ID)
		f.backend.Heal()
	})
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

func TestReplace_WaitsForDeletion(t *testing.T) {
	f := newFixture(t, fake.WithSlowDelete())
	f.at(10*time.Minute, func() { f.update(UpdateReplace, "replace", Why{}) })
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

func TestDelete_WithoutInstance(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded))
	f.deleteAt(time.Hour)
	begin := f.Now()
	f.runToEnd()
	require.Zero(t, f.backend.Calls(providers.OpDelete))
	require.Less(t, f.Now().Sub(begin), time.Hour+3*time.Minute)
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
	require.NotEmpty(t, f.result().Left)
	require.Equal(t, 1, f.countEvents("SkipCleanupRequested"), "it is recorded")
}

func TestDrop_2(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded))
	f.at(time.Hour, func() {
		require.LessOrEqual(t, f.backend.Calls(providers.OpCreate), 12)
		require.Greater(t, f.backend.Calls(providers.OpCreate), 1, "it is tried again")
		require.Empty(t, f.backend.Instances())
	})
	f.deleteAt(2 * time.Hour)
	f.runToEnd()
}

func TestRetry_ReportsQuotaError(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, fake.FailingWith(providers.ErrQuotaExceeded, "CPUS limit 24 in europe-west1"))
	f.at(time.Hour, func() {
		c := f.condition(v1.ConditionProvisioned)
		require.Equal(t, v1.ReasonQuotaExceeded, c.Reason)
		require.Contains(t, c.Message, "CPUS limit 24 in europe-west1")
		require.Contains(t, c.Message, "next attempt at ")
		require.False(t, f.status().NextAttemptAt.IsZero())
		last := f.timeline()[0]
		require.Equal(t, string(providers.ErrQuotaExceeded), last.Class)
	})
	f.deleteAt(2 * time.Hour)
	f.runToEnd()
}

func TestRetry_RecoversUnaided(t *testing.T) {
	for name, tc := range map[string]struct{ broken, healed func(*fixture) }{
		"quota": {
			func(f *fixture) { f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrQuotaExceeded)) },
			func(f *fixture) { f.backend.Heal() },
		},
		"a provider": {
			func(f *fixture) { f.configured = false }, func(f *fixture) { f.configured = true },
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			tc.broken(f)
			f.at(16*time.Minute, func() { tc.healed(f) })
			f.at(62*time.Minute, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase, "recovers unaided") })
			f.deleteAt(2 * time.Hour)
			f.runToEnd()
		})
	}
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

func TestCreate_ReportsDeadlineOnce(t *testing.T) {
	for limit, late := range map[v1.Duration]int{"30m": 0, "10m": 1} {
		t.Run(string(limit), func(t *testing.T) {
			f := newFixture(t, fake.WithProvisioning()).withShortLeases()
			f.spec.Deadlines.Provisioning = limit
			f.at(25*time.Minute, func() {
				require.Equal(t, late, f.countEvents(v1.ReasonProvisioningTimeout))
				f.backend.Finish(f.backend.Instances()[0].ID)
			})
			f.at(40*time.Minute, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
			f.deleteAt(time.Hour)
			f.runToEnd()
			require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
		})
	}
}

func TestCreate_WaitsForAddress(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.at(time.Second, func() {
		f.backend.Finish(f.backend.Instances()[0].ID)
		f.backend.SetIP(f.backend.Instances()[0].ID, "") // no DHCP lease yet
	})
	f.at(5*time.Minute, func() {
		require.Equal(t, v1.PhaseProvisioning, f.status().Phase)
		require.Equal(t, v1.ReasonProvisioning, f.condition(v1.ConditionProvisioned).Reason)
		f.backend.SetIP(f.backend.Instances()[0].ID, "127.0.0.7")
	})
	f.at(6*time.Minute, func() { require.Equal(t, "127.0.0.7", f.status().IP) })
	f.deleteAt(time.Hour)
	f.runToEnd()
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
