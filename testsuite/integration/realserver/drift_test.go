package realserver

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/converter"

	driftact "github.com/egressfleet/egressfleet/activities/drift"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// driftFleet restricts a sweep to the fixture's proxy.
type driftFleet struct {
	fleetadapter.Drift
	fx *fixture
}

func (w driftFleet) Expected(ctx context.Context, provider string) (out []driftact.Expected, err error) {
	all, err := w.Drift.Expected(ctx, provider)
	for _, e := range all {
		if e.Name == w.fx.name {
			out = append(out, e)
		}
	}
	return out, err
}

// newDriftFixture registers the drift activities. The proxy itself polls only hourly.
func newDriftFixture(t *testing.T) *fixture {
	t.Helper()
	fx := newFixture(t, fastTiming())
	fx.secrets = t.TempDir()
	fx.activities = []any{
		&driftact.Activities{Instances: fx.instances(), Fleet: driftFleet{fleetadapter.Drift{Client: fx.Client}, fx}},
		&gcact.Activities{Instances: fx.instances(), Names: func() []string { return []string{"fake"} }},
	}
	return fx
}

// sweepDrift sweeps until Visibility lists the proxy, and returns that sweep.
func (fx *fixture) sweepDrift() (s drift.Sweep) {
	fx.t.Helper()
	schedule := schedules.DriftSweep()
	schedule.ID = fx.name
	require.Eventually(fx.t, func() bool {
		var r drift.Result
		require.NoError(fx.t, fx.RunSweep(fx.t.Context(), schedule, drift.Input{}, &r))
		s = r.Sweeps[0]
		return s.Running == 1
	}, waitFor, tick)
	return s
}

func TestDrift_TriggersRecheck(t *testing.T) {
	for name, tc := range map[string]struct {
		arrange func(*fixture, string)
		hints   int
		creates int
	}{
		"nothing": {func(*fixture, string) {}, 0, 1},
		"lost":    {func(fx *fixture, id string) { fx.backend.Lose(id) }, 1, 2},
		"stopped": {func(fx *fixture, id string) { fx.backend.SetState(id, providers.StateStopped) }, 1, 2},
		"new IP":  {func(fx *fixture, id string) { fx.backend.SetIP(id, "127.9.9.9") }, 1, 1},
		"empty listing": {
			func(fx *fixture, _ string) { fx.emptyList.Store(true) }, 1, 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newDriftFixture(t)
			fx.startRunning()
			tc.arrange(fx, fx.backend.Instances()[0].ID)
			require.Equal(t, tc.hints, fx.sweepDrift().Hinted)
			require.Eventually(t, func() bool {
				all := fx.backend.Instances()
				return fx.backend.Calls(providers.OpCreate) == tc.creates && len(all) == 1 && fx.get().Status.IP == all[0].IP
			}, waitFor, tick)
			fx.deleteAndVerify()
		})
	}
}

func TestDrift_CorrectsTypeAndPlaceWithOneHint(t *testing.T) {
	fx := newDriftFixture(t)
	fx.startRunning() // without a place, as under an older release
	for _, placed := range []v1.Placement{
		{Region: "eu", Zone: "eu-a", MachineType: "small"}, {Region: "eu", Zone: "eu-a", MachineType: "large"},
	} {
		fx.placed.Store(&placed)
		require.Equal(t, 1, fx.sweepDrift().Hinted)
		require.Eventually(t, func() bool { return fx.get().Placed() == placed }, waitFor, tick)
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			var region string
			attribute := fx.describe().WorkflowExecutionInfo.SearchAttributes.IndexedFields["ProxyRegion"]
			require.NoError(c, converter.GetDefaultDataConverter().FromPayload(attribute, &region))
			require.Equal(c, "eu", region)
		}, waitFor, tick)
		require.Eventually(t, func() bool { return fx.sweepDrift().Hinted == 0 }, waitFor, tick)
	}
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate))
	fx.deleteAndVerify()
}

func TestDrift_CorrectionKeepsAHoldAndWaitsOutAFailingBackend(t *testing.T) {
	fx := newDriftFixture(t)
	fx.startRunning()
	fx.update(proxy.UpdateHold, proxy.HoldInput{Reason: "Billing"})
	before := fx.get().Status
	placed := v1.Placement{Region: "eu", Zone: "eu-a", MachineType: "large"}
	fx.placed.Store(&placed)
	fx.getFails.Store(true)

	require.Equal(t, 1, fx.sweepDrift().Hinted)
	require.Eventually(t, func() bool { return fx.get().Placed() == placed }, waitFor, tick, "the hint is enough")
	fx.getFails.Store(false)
	fx.awaitRunning()
	after := fx.get()
	require.Equal(t, placed, after.Placed())
	require.True(t, after.Status.Held)
	require.Equal(t, before.ProviderID, after.Status.ProviderID)
	require.Equal(t, before.IP, after.Status.IP)
	fx.deleteAndVerify()
}

func TestDrift_ChangedSecretReplacesInstance(t *testing.T) {
	fx := newDriftFixture(t)
	file := filepath.Join(fx.secrets, "init", "user-data")
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	fx.startWorker()
	secret := spec
	secret.CloudInit.SecretRef = &v1.SecretRef{Name: "init", Key: "user-data"}
	fx.apply("apply", secret)
	fx.awaitRunning()
	require.Zero(t, fx.sweepDrift().Hinted)
	require.NoError(t, os.WriteFile(file, []byte("two"), 0o600))
	require.Equal(t, 1, fx.sweepDrift().Hinted)
	require.Eventually(t, func() bool { return fx.backend.Calls(providers.OpCreate) == 2 }, waitFor, tick)
	fx.awaitRunning()
	require.Equal(t, "two", string(fx.backend.Requests()[1].CloudInit))
	fx.deleteAndVerify()
}

func TestDrift_RollsSharedSecretThroughItsProxies(t *testing.T) {
	const proxies = 3
	fx := newFixture(t, fastTiming())
	fx.secrets, fx.hasProvider = t.TempDir(), func(provider string) bool { return provider == fx.name }
	fx.activities = []any{&driftact.Activities{Instances: fx.instances(), Fleet: fleetadapter.Drift{Client: fx.Client}}}
	file := filepath.Join(fx.secrets, "init", "user-data")
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	fx.startWorker()
	for i := range proxies {
		p := fx.proxyWith(v1.ProxySpec{Provider: fx.name, Port: 3128, HealthCheck: v1.HealthCheck{Disabled: true}})
		p.Metadata.Name = fmt.Sprintf("%s-%d", fx.name, i)
		p.Spec.CloudInit.SecretRef = &v1.SecretRef{Name: "init", Key: "user-data"}
		_, _, err := fx.Apply(t.Context(), p, fleet.Request{ID: "apply"})
		require.NoError(t, err)
	}
	sweep := func() drift.Sweep {
		var r drift.Result
		schedule := schedules.DriftSweep()
		schedule.ID = fx.name
		require.NoError(t, fx.RunSweep(t.Context(), schedule, drift.Input{Providers: []string{fx.name}}, &r))
		return r.Sweeps[0]
	}
	awaitOutdated := func(n int) {
		require.Eventually(t, func() bool {
			all, err := fleetadapter.Drift{Client: fx.Client}.Expected(t.Context(), fx.name)
			all = slices.DeleteFunc(all, func(e driftact.Expected) bool { return e.NotRunning })
			updated := func(e driftact.Expected) bool { return e.MatchesDigest(v1.Digest([]byte("two"))) }
			return err == nil && len(all) == proxies && len(slices.DeleteFunc(all, updated)) == n
		}, waitFor, tick)
	}
	awaitOutdated(proxies)
	require.NoError(t, os.WriteFile(file, []byte("two"), 0o600))
	for done := 1; done <= proxies; done++ {
		s := sweep()
		require.Equal(t, []int{1, proxies - done}, []int{s.Hinted, s.Deferred})
		awaitOutdated(proxies - done)
		require.Equal(t, proxies+done, fx.backend.Calls(providers.OpCreate))
	}
	for i := range proxies {
		_, err := fx.Delete(t.Context(), "default", fmt.Sprintf("%s-%d", fx.name, i), "test", fleet.Request{})
		require.NoError(t, err)
	}
}
