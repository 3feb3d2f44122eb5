package realserver

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/temporal"

	adoptionact "github.com/egressfleet/egressfleet/activities/adoption"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	providercheckact "github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/adoption"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
)

const activityFault = "the worker has lost its connection"

// failingActivity is an interceptor that fails the first run of one activity type for good. It stands in for an
// activity whose retries have used up its time.
type failingActivity struct {
	interceptor.WorkerInterceptorBase
	name      string
	hasFailed atomic.Bool
}

type failingInbound struct {
	interceptor.ActivityInboundInterceptorBase
	fault *failingActivity
}

func (f *failingActivity) InterceptActivity(
	_ context.Context, next interceptor.ActivityInboundInterceptor,
) interceptor.ActivityInboundInterceptor {
	return &failingInbound{interceptor.ActivityInboundInterceptorBase{Next: next}, f}
}

func (i *failingInbound) ExecuteActivity(ctx context.Context, in *interceptor.ExecuteActivityInput) (any, error) {
	if activity.GetInfo(ctx).ActivityType.Name != i.fault.name {
		return i.Next.ExecuteActivity(ctx, in)
	}
	if hasFailed := i.fault.hasFailed.Swap(true); hasFailed {
		return i.Next.ExecuteActivity(ctx, in)
	}
	return nil, temporal.NewNonRetryableApplicationError(activityFault, "", nil)
}

// failActivity must precede startWorker. The test fails unless the activity is run.
func (fx *fixture) failActivity(name string) {
	fault := &failingActivity{name: name}
	fx.interceptors = append(fx.interceptors, fault)
	fx.t.Cleanup(func() { require.True(fx.t, fault.hasFailed.Load(), "%s was never run", name) })
}

func TestSweep_FailsWithItsFirstActivity(t *testing.T) {
	for _, tc := range []struct {
		schedule schedules.Schedule
		activity string
	}{
		{schedules.Adoption(), "ProviderNames"},
		{schedules.DriftSweep(), "ProviderNames"},
		{schedules.OrphanGC(), "ProviderNames"},
		{schedules.HealthRound(), "HealthPages"},
		{schedules.OpenProxyCheck(), "PlanOpenProxies"},
		{schedules.ProviderCheck(), "CheckProviders"},
		{schedules.Schedule{Workflow: health.ProbeWorkflowType, Within: time.Minute}, "ProbeProxy"},
	} {
		t.Run(tc.schedule.Workflow, func(t *testing.T) {
			h := newOpenProxyFixture(t)
			h.activities = append(h.activities, &gcact.Activities{}, &providercheckact.Activities{})
			h.failActivity(tc.activity)
			h.startWorker()
			tc.schedule.ID = h.name
			require.ErrorContains(t, h.RunSweep(t.Context(), tc.schedule, struct{}{}, new(struct{})), activityFault)
		})
	}
}

func TestHealth_OutlastsFailedActivities(t *testing.T) {
	h := newHealthFixture(t)
	h.failActivity("ProbeBatch")
	h.failActivity("NoteHealth")
	h.failActivity("ReplaceFailing")
	h.startProxy(v1.HealthCheck{ReplaceAfter: "1ms"})
	schedule := schedules.HealthRound()
	schedule.ID = h.name
	var first health.Result
	require.NoError(t, h.RunSweep(t.Context(), schedule, health.Input{}, &first))
	require.Len(t, first.Faults, 1)
	require.Contains(t, first.Faults[0].Text, activityFault)

	h.runRound()
	h.awaitHealth(v1.ReasonHealthy)
	h.denies.Store(true)
	h.runRound()
	h.awaitHealth(v1.ReasonRefused)
	require.NotNil(t, h.runRound().Providers[0].Fault)
	require.Len(t, h.backend.Requests(), 1)
	require.Len(t, h.runRound().Providers[0].Replaced, 1, "the next round replaces it")
	h.awaitInstance(2)
	h.deleteAndVerify()
}

// manyPages is a fleet whose one proxy is on the first of more pages than a check has in flight.
type manyPages struct{ singleProxyFleet }

func (manyPages) Pages(context.Context, int) ([][]byte, error) {
	return [][]byte{{}, {1}, {2}, {3}, {4}}, nil
}

func (f manyPages) Page(ctx context.Context, size int, cursor []byte) ([]v1.Proxy, error) {
	if len(cursor) > 0 {
		return nil, nil
	}
	return f.singleProxyFleet.Page(ctx, size, cursor)
}

func TestOpenProxy_OutlastsFailedActivities(t *testing.T) {
	h := newHealthFixture(t)
	h.addOpenProxyActivities(manyPages{singleProxyFleet{fx: h.fixture}})
	h.failActivity("TellNoSecondProber")
	h.failActivity("NoteOpenProxies")
	h.startProxy(v1.HealthCheck{})
	schedule := schedules.OpenProxyCheck()
	schedule.ID = h.name
	var r openproxy.Result
	err := h.RunSweep(t.Context(), schedule, openproxy.Input{StartTimeout: time.Second}, &r)
	failed, ok := errors.AsType[*temporal.ApplicationError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, openproxy.ErrNoSecondProber, failed.Type())
	require.Len(t, r.Faults, 1)
	h.deleteAndVerify()
}

func TestOpenProxy_ReportsAFailedBatch(t *testing.T) {
	h := newOpenProxyFixture(t)
	h.failActivity("AskAsStranger")
	h.startProxy(v1.HealthCheck{})
	defer h.startSecondProber()()
	schedule := schedules.OpenProxyCheck()
	schedule.ID = h.name
	var r openproxy.Result
	require.NoError(t, h.RunSweep(t.Context(), schedule, openproxy.Input{}, &r))
	require.Len(t, r.Faults, 1)
	require.Zero(t, r.Probed)
	h.deleteAndVerify()
}

func TestProxy_ReadsAgainAfterAFailedWatch(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.failActivity("AwaitChange")
	fx.startRunning()
	events, err := fx.Timeline(t.Context(), "default", fx.name)
	require.NoError(t, err)
	for _, event := range events {
		require.Empty(t, event.Class, "the failure says nothing about the provider")
	}
	fx.deleteAndVerify()
}

func TestPool_BacksOffAfterAFailedActivity(t *testing.T) {
	for _, name := range []string{"WatchMembers", "ChangeMembers"} {
		t.Run(name, func(t *testing.T) {
			p := newPoolFixture(t, 1)
			p.failActivity(name)
			p.start()
			p.applyPool()
			p.awaitComplete()
			require.Equal(t, 1, p.creates())
			p.deletePool()
		})
	}
}

func TestAdopt_StopsIfALaterPageFails(t *testing.T) {
	g := newGCFixture(t)
	for i := range adoptionact.PageSize / 2 { // each has a key for its UID and one for its owner
		g.plant(fmt.Sprintf("uid-%d", i), fmt.Sprintf("default/p%d", i), time.Now())
	}
	g.backend.NextErr(providers.OpList, nil, providers.ErrPermanent)
	g.startWorker()
	schedule := schedules.Adoption()
	schedule.ID = g.name
	var r adoption.Result
	require.NoError(t, g.RunSweep(t.Context(), schedule, adoption.Input{}, &r))
	require.Equal(t, providers.ErrPermanent, r.Providers[0].Fault.Class)
	require.Equal(t, 2, g.backend.Calls(providers.OpList), "adoption would list again")
}
