package proxy

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/converter"

	"github.com/egressfleet/egressfleet/activities/providererr"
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
		f.update(UpdateDelete, "delete", ReasonInput{})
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

func TestCreate_LeavesForeignInstance(t *testing.T) {
	f := newFixture(t)
	foreign := providers.Instance{
		ID: fake.ID(providers.NameFromUID(testUID)), UID: "other-uid", State: providers.StateRunning, IP: "127.0.0.9",
	}
	f.backend.Plant(foreign)
	f.at(time.Minute, func() {
		require.Equal(t, v1.PhaseBlocked, f.status().Phase)
		c := f.condition(v1.ConditionProvisioned)
		require.Equal(t, v1.ReasonForeignInstance, c.Reason)
		require.Contains(t, c.Message, "other-uid")
		require.Contains(t, c.Message, testUID)
		f.update(UpdateDelete, "delete", ReasonInput{})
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
		f.update(UpdateDelete, "delete", ReasonInput{})
	})
	begin := f.Now()
	f.runToEnd()
	require.Less(t, f.Now().Sub(begin), 11*time.Minute, "nothing was ever created, so it closes at once")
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

func TestCreate_ShowsBackendReason(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.at(time.Minute, func() { f.backend.SetReason(f.backend.Instances()[0].ID, "ErrImagePull") })
	f.at(5*time.Minute, func() {
		require.Contains(t, f.condition(v1.ConditionProvisioned).Message, "ErrImagePull")
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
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

func TestCreate_ProgressBecomesHeartbeat(t *testing.T) {
	f := newFixture(t)
	beats := make(chan string, 100)
	f.SetOnActivityHeartbeatListener(func(_ *activity.Info, details converter.EncodedValues) {
		var text string
		if err := details.Get(&text); err == nil {
			beats <- text
		}
	})
	f.backend.Before(providers.OpCreate, func(ctx context.Context) error {
		providers.Progress(ctx, 3, 10, "bytes of the image")
		return nil
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.NotEmpty(t, beats)
	require.Equal(t, "bytes of the image: 3 of 10", <-beats)
}

func refuseAsUnlisted(context.Context) error {
	return providers.Wrap(providers.ErrQuotaExceeded, providers.OpCreate, "fake", "", providererr.ErrNotListed)
}

func TestCreate_UnlistedProviderIsNotNeededForTheDeletion(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, refuseAsUnlisted)
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Positive(t, f.backend.Calls(providers.OpCreate))
	require.Zero(t, f.backend.Calls(providers.OpList))
}

func TestCreate_RefusalsOfUnlistedProviderCauseNoBackoff(t *testing.T) {
	f := newFixture(t)
	f.backend.Before(providers.OpCreate, refuseAsUnlisted)
	f.at(crashLoopInterval-time.Minute, func() {
		require.Greater(t, f.backend.Calls(providers.OpCreate), crashLoopAfter)
		require.Equal(t, v1.PhasePending, f.status().Phase)
		f.backend.Heal()
	})
	f.at(2*time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

func TestCreate_DeletesInstanceOfAttemptBeforeProviderWasUnlisted(t *testing.T) {
	f := newFixture(t)
	f.backend.After(providers.OpCreate, func(ctx context.Context) error {
		f.backend.Before(providers.OpCreate, refuseAsUnlisted)
		return fake.Failing(providers.ErrTransient)(ctx)
	})
	f.at(30*time.Minute, func() { require.Len(t, f.backend.Instances(), 1) })
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Empty(t, f.backend.Instances())
}
