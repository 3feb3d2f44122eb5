package realserver

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"

	driftact "github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// releaseFixture has a provider that starts out unconfigured. Its name is unique, because a
// release affects all proxies of a provider.
type releaseFixture struct {
	*fixture
	configured atomic.Bool
}

func newReleaseFixture(t *testing.T) *releaseFixture {
	t.Helper()
	fx := &releaseFixture{fixture: newFixture(t, fastTiming())}
	fx.hasProvider = func(provider string) bool { return provider == fx.name && fx.configured.Load() }
	return fx
}

func (fx *releaseFixture) spec() v1.ProxySpec { return v1.ProxySpec{Provider: fx.name, Port: 3128} }

func (fx *releaseFixture) awaitBlocked(reason string) {
	fx.t.Helper()
	require.Eventually(fx.t, func() bool {
		return fx.get().Status.Phase == v1.PhaseBlocked && fx.reason() == reason
	}, waitFor, tick)
}

// awaitRelease repeats a release until Visibility lists the proxy.
func (fx *releaseFixture) awaitRelease(release func(context.Context, string) (fleet.Released, error)) {
	fx.t.Helper()
	require.Eventually(fx.t, func() bool {
		r, err := release(fx.t.Context(), fx.name)
		require.NoError(fx.t, err)
		return r == fleet.Released{Found: 1, Told: 1}
	}, waitFor, tick)
}

// See kubermatic/machine-controller#2080.
func TestRelease_UnblocksWhenProviderAppears(t *testing.T) {
	fx := newReleaseFixture(t)
	fx.startWorker()
	fx.apply("apply", fx.spec())
	fx.awaitBlocked(v1.ReasonProviderNotConfigured)
	fx.configured.Store(true)
	fx.awaitRelease(fx.Release)
	fx.awaitRunning()
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate))
	r, err := fx.Release(t.Context(), fx.name)
	require.NoError(t, err)
	require.LessOrEqual(t, r.Found, 1, "0, or 1 if Visibility lags")
	fx.deleteAndVerify()
}

func TestRelease_RetriesPermanentError(t *testing.T) {
	fx := newReleaseFixture(t)
	fx.configured.Store(true)
	fx.backend.Before(providers.OpCreate, fake.FailingWith(providers.ErrPermanent, "credential refused"))
	fx.startWorker()
	fx.apply("apply", fx.spec())
	fx.awaitBlocked(v1.ReasonPermanentError)
	fx.backend.Heal()
	fx.awaitRelease(fx.ReleaseAtStart)
	fx.awaitRunning()
	fx.deleteAndVerify()
}

func TestRelease_AtStartLeavesAProxyWhoseInstancesKeepFailing(t *testing.T) {
	fx := newReleaseFixture(t)
	// Ten failed instances take half an hour, so the workflow starts with the attributes that it would have by then.
	keyword := temporal.NewSearchAttributeKeyKeyword
	run, err := fx.temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{
		ID: proxy.WorkflowID("default", fx.name), TaskQueue: fx.queue,
		TypedSearchAttributes: temporal.NewSearchAttributes(
			keyword("ProxyProvider").ValueSet(fx.name),
			keyword("ProxyPhase").ValueSet(string(v1.PhaseBlocked)),
			keyword("ProxyReason").ValueSet(v1.ReasonNeverHealthy),
		),
	}, proxy.WorkflowType)
	require.NoError(t, err)
	fx.awaitRelease(fx.Release)

	r, err := fx.ReleaseAtStart(t.Context(), fx.name)
	require.NoError(t, err)
	require.Zero(t, r)
	require.NoError(t, fx.temporal.TerminateWorkflow(t.Context(), run.GetID(), "", "test"))
}

func TestRelease_ResumesDeletion(t *testing.T) {
	fx := newReleaseFixture(t)
	fx.configured.Store(true)
	fx.startWorker()
	fx.apply("apply", fx.spec())
	fx.awaitRunning()
	fx.configured.Store(false)
	_, err := fx.Delete(t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		c, _ := fx.get().Status.Condition(v1.ConditionDeleting)
		return c.Reason == v1.ReasonProviderNotConfigured
	}, waitFor, tick)
	require.Len(t, fx.backend.Instances(), 1, "the delete needs the provider")
	fx.configured.Store(true)
	fx.awaitRelease(fx.Release)
	fx.awaitDeleted()
}

func TestRelease_ByAListingEndsAPassingRefusalButNotALastingOne(t *testing.T) {
	fx := newReleaseFixture(t)
	fx.configured.Store(true)
	fx.activities = []any{&driftact.Activities{Instances: fx.instances(), Fleet: fleetadapter.Drift{Client: fx.Client}}}
	hints := func() int {
		var r drift.Result
		sweep := schedules.DriftSweep()
		sweep.ID += "/" + fx.name
		require.NoError(t, fx.RunSweep(t.Context(), sweep, drift.Input{Providers: []string{fx.name}}, &r))
		return r.Sweeps[0].Hinted
	}
	refuse := fake.FailingWith(providers.ErrPermanent, "credential refused")
	fx.backend.Before(providers.OpCreate, refuse)
	fx.startWorker()
	fx.apply("apply", fx.spec())
	fx.awaitBlocked(v1.ReasonPermanentError)

	require.Eventually(t, func() bool { return hints() == 1 }, waitFor, tick)
	require.Eventually(t, func() bool { return fx.backend.Calls(providers.OpCreate) == 2 }, waitFor, tick)
	for range 3 {
		require.Zero(t, hints())
	}

	fx.backend.Before(providers.OpList, refuse)
	require.Zero(t, hints())
	fx.backend.Heal()
	require.Equal(t, 1, hints())
	fx.awaitRunning()
	require.Equal(t, 3, fx.backend.Calls(providers.OpCreate))
	fx.deleteAndVerify()
}
