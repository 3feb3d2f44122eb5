package realserver

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"

	openproxyact "github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/openproxy"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func (a singleProxyFleet) ReportOpenProxy(ctx context.Context, p v1.Proxy, o probe.Openness) error {
	return fleetadapter.Health{Client: a.fx.Client}.ReportOpenProxy(ctx, p, o)
}

// newOpenProxyFixture adds the open-proxy activities. The proxy starts out closed.
func newOpenProxyFixture(t *testing.T) *healthFixture {
	t.Helper()
	h := newHealthFixture(t)
	h.denies.Store(true)
	h.addOpenProxyActivities(singleProxyFleet{fx: h.fixture})
	return h
}

func (h *healthFixture) addOpenProxyActivities(fleet openproxyact.Fleet) {
	h.activities = append(h.activities, &openproxyact.Activities{
		Fleet: fleet, Names: func() []string { return []string{"fake"} },
		TargetOf: func(string) probe.Target { return h.target },
	})
}

func (h *healthFixture) startSecondProber() (stop func()) {
	h.t.Helper()
	options := worker.Options{DisableWorkflowWorker: true, Interceptors: h.interceptors}
	w := worker.New(h.temporal, openproxy.QueueOf(h.queue), options)
	w.RegisterActivity(&openproxyact.Outside{
		Fleet: singleProxyFleet{fx: h.fixture}, Prober: &probe.Prober{},
		Echo: func(t probe.Target) probe.Target { t.Roots = h.target.Roots; return t },
	})
	require.NoError(h.t, w.Start())
	return w.Stop
}

// tryCheck runs a check that waits only one second for a prober.
func (h *healthFixture) tryCheck() (r openproxy.Result, err error) {
	h.t.Helper()
	return h.checkWithin(time.Second)
}

func (h *healthFixture) checkWithin(startTimeout time.Duration) (r openproxy.Result, err error) {
	s := schedules.OpenProxyCheck()
	s.ID = "open-" + h.name
	err = h.RunSweep(h.t.Context(), s, openproxy.Input{StartTimeout: startTimeout}, &r)
	require.Empty(h.t, r.Faults)
	return r, err
}

// check runs a check that must succeed.
func (h *healthFixture) check() openproxy.Result {
	h.t.Helper()
	r, err := h.checkWithin(waitFor)
	require.NoError(h.t, err)
	require.Equal(h.t, 1, r.Probed)
	return r
}

// awaitOpenProxy waits for a status and reason of the OpenProxy condition.
func (h *healthFixture) awaitOpenProxy(status v1.ConditionStatus, reason string) v1.Condition {
	h.t.Helper()
	var c v1.Condition
	require.Eventually(h.t, func() bool {
		c, _ = h.get().Status.Condition(v1.ConditionOpenProxy)
		return c.Status == status && c.Reason == reason
	}, waitFor, tick, "%+v", c)
	return c
}

// See scrapoxy/scrapoxy#21.
func TestOpenProxy_TracksCondition(t *testing.T) {
	h := newOpenProxyFixture(t)
	h.startProxy(v1.HealthCheck{})
	h.awaitOpenProxy(v1.ConditionUnknown, v1.ReasonNoSecondProber)
	defer h.startSecondProber()()
	require.Len(t, h.check().Changed, 1)
	h.awaitOpenProxy(v1.ConditionFalse, v1.ReasonClosed)
	before, _ := h.countEvents("")
	for range 3 {
		require.Empty(t, h.check().Changed)
	}
	after, _ := h.countEvents("")
	require.Equal(t, before, after, "unchanged results must write no events")

	h.denies.Store(false)
	require.Equal(t, []string{"default/" + h.name}, h.check().Open)
	c := h.awaitOpenProxy(v1.ConditionTrue, v1.ReasonOpenProxy)
	require.Contains(t, c.Message, h.target.Address())
	_, usable := v1.EndpointOf(h.get())
	require.True(t, usable, "an open proxy stays in discovery")

	h.denies.Store(true)
	r := h.check()
	require.Empty(t, r.Open)
	require.Equal(t, openproxyact.Counts{Closed: 1}, r.Counts["fake"])
	h.awaitOpenProxy(v1.ConditionFalse, v1.ReasonClosed)
	h.update(proxy.UpdateReplace, proxy.ReasonInput{Reason: "test"})
	h.awaitOpenProxy(v1.ConditionUnknown, v1.ReasonNoSecondProber) // the new instance is unchecked
	h.awaitRunning()
	h.deleteAndVerify()
}

func TestOpenProxy_FailsWithoutSecondProber(t *testing.T) {
	h := newOpenProxyFixture(t)
	h.startProxy(v1.HealthCheck{})
	r, err := h.tryCheck()
	failed, ok := errors.AsType[*temporal.ApplicationError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, openproxy.ErrNoSecondProber, failed.Type())
	require.True(t, r.NoSecondProber)
	require.Empty(t, r.Changed, "the condition is already Unknown")

	stop := h.startSecondProber()
	h.check()
	h.awaitOpenProxy(v1.ConditionFalse, v1.ReasonClosed)
	stop()
	r, err = h.tryCheck()
	require.ErrorAs(t, err, &failed)
	require.Len(t, r.Changed, 1)
	h.awaitOpenProxy(v1.ConditionUnknown, v1.ReasonNoSecondProber)

	h.denies.Store(false)
	stop = h.startSecondProber()
	h.check()
	h.awaitOpenProxy(v1.ConditionTrue, v1.ReasonOpenProxy)
	stop()
	r, err = h.tryCheck()
	require.ErrorAs(t, err, &failed)
	require.Empty(t, r.Changed)
	require.Equal(t, []string{"default/" + h.name}, r.Open, "True persists until a check clears it")
	h.awaitOpenProxy(v1.ConditionTrue, v1.ReasonOpenProxy)
	h.deleteAndVerify()
}

func TestOpenProxy_UnknownWithoutTarget(t *testing.T) {
	h := newOpenProxyFixture(t)
	h.target = probe.Target{}
	h.startProxy(v1.HealthCheck{})
	defer h.startSecondProber()()
	h.check()
	h.awaitOpenProxy(v1.ConditionUnknown, v1.ReasonNoTarget)
	require.Empty(t, h.check().Changed, "signalled only once")
	h.deleteAndVerify()
}
