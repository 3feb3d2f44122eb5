package realserver

import (
	"context"
	"encoding/base64"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/elazarl/goproxy"
	"github.com/stretchr/testify/require"

	driftact "github.com/egressfleet/egressfleet/activities/drift"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
	"github.com/egressfleet/egressfleet/workflows/health"
)

// healthFixture runs a real proxy server and probe target on loopback.
type healthFixture struct {
	*fixture
	port       int
	denies     atomic.Bool // the proxy refuses every request
	target     probe.Target
	stopTarget func()
	acts       *healthact.Activities
}

func newHealthFixture(t *testing.T) *healthFixture {
	t.Helper()
	h := &healthFixture{fixture: newFixture(t, fastTiming())}
	h.target, h.stopTarget = startTarget(t)
	h.port = h.serveProxy()
	h.secrets = t.TempDir()
	h.acts = &healthact.Activities{
		Instances: h.instances(), Fleet: singleProxyFleet{fx: h.fixture},
		TargetOf: func(string) probe.Target { return h.target },
		Prober: &probe.Prober{
			// No test here is about a slow proxy.
			Limits:     probe.Limits{Dial: waitFor, Answer: waitFor, Handshake: waitFor, Request: waitFor, Total: waitFor},
			Thresholds: probe.Thresholds{Fall: 2, Rise: 2, Pause: 10 * time.Millisecond},
		},
	}
	h.activities = []any{h.acts}
	return h
}

func startTarget(t *testing.T) (probe.Target, func()) {
	t.Helper()
	e, err := echo.New()
	require.NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); _ = e.Serve(ctx, listener, slog.New(slog.DiscardHandler)) }()
	stopTarget := func() { stop(); <-done }
	t.Cleanup(stopTarget)
	return probe.Target{Host: "127.0.0.1", Port: listener.Addr().(*net.TCPAddr).Port, Roots: e.Roots()}, stopTarget
}

// serveProxy listens at the first instance's address and returns the port.
func (h *healthFixture) serveProxy() int {
	p := goproxy.NewProxyHttpServer()
	p.OnRequest().HandleConnectFunc(func(host string, ctx *goproxy.ProxyCtx) (*goproxy.ConnectAction, string) {
		if h.denies.Load() {
			ctx.Resp = goproxy.NewResponse(ctx.Req, goproxy.ContentTypeText, http.StatusForbidden, "denied")
			return &goproxy.ConnectAction{Action: goproxy.ConnectReject}, host
		}
		if !h.loggedIn(ctx.Req) {
			ctx.Resp = goproxy.NewResponse(ctx.Req, goproxy.ContentTypeText, http.StatusProxyAuthRequired, "log in")
			return &goproxy.ConnectAction{Action: goproxy.ConnectReject}, host
		}
		return goproxy.OkConnect, host
	})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(h.t, err)
	server := &http.Server{Handler: p, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(listener) }()
	h.t.Cleanup(func() { _ = server.Close() })
	return listener.Addr().(*net.TCPAddr).Port
}

// loggedIn reports whether r has the login of the first instance, if it needs one.
func (h *healthFixture) loggedIn(r *http.Request) bool {
	creates := h.backend.Requests()
	if len(creates) == 0 || creates[0].Login.IsZero() {
		return true
	}
	login := creates[0].Login.User + ":" + creates[0].Login.Password
	return r.Header.Get("Proxy-Authorization") == "Basic "+base64.StdEncoding.EncodeToString([]byte(login))
}

// singleProxyFleet restricts a round to the fixture's proxy.
type singleProxyFleet struct {
	healthact.Fleet
	fx *fixture
}

func (a singleProxyFleet) Pages(context.Context, int) ([][]byte, error) { return [][]byte{{}}, nil }

func (a singleProxyFleet) Page(context.Context, int, []byte) ([]v1.Proxy, error) {
	return []v1.Proxy{a.fx.get()}, nil
}

func (a singleProxyFleet) OfProvider(context.Context, string) ([]v1.Proxy, error) {
	return []v1.Proxy{a.fx.get()}, nil
}

func (a singleProxyFleet) Report(ctx context.Context, p v1.Proxy, r healthact.Report) error {
	return fleetadapter.Health{Client: a.fx.Client}.Report(ctx, p, r)
}

func (a singleProxyFleet) Replace(
	ctx context.Context, f healthact.Failing, reason, requestID string,
) (accepted bool, err error) {
	return fleetadapter.Health{Client: a.fx.Client}.Replace(ctx, f, reason, requestID)
}

func (h *healthFixture) startProxy(s v1.HealthCheck) {
	h.t.Helper()
	h.startWorker()
	served := spec
	served.Port, served.HealthCheck = h.port, s
	h.apply("apply", served)
	h.awaitRunning()
}

func (h *healthFixture) runRound() (r health.Result) {
	h.t.Helper()
	s := schedules.HealthRound()
	s.ID = h.name
	require.NoError(h.t, h.RunSweep(h.t.Context(), s, health.Input{}, &r))
	require.Empty(h.t, r.Faults)
	return r
}

// awaitHealth waits for a reason of the Healthy condition.
func (h *healthFixture) awaitHealth(reason string) v1.Condition {
	h.t.Helper()
	var c v1.Condition
	require.Eventually(h.t, func() bool {
		c, _ = h.get().Status.Condition(v1.ConditionHealthy)
		return c.Reason == reason
	}, waitFor, tick)
	return c
}

func TestHealth_SignalsOnlyChanges(t *testing.T) {
	h := newHealthFixture(t)
	h.startProxy(v1.HealthCheck{})
	require.Len(t, h.runRound().Changed, 1)
	h.awaitHealth(v1.ReasonHealthy)
	require.NotEmpty(t, h.get().Status.EgressIP)
	before, _ := h.countEvents("")
	for range 3 {
		require.Empty(t, h.runRound().Changed)
	}
	after, _ := h.countEvents("")
	require.Equal(t, before, after, "unchanged results must write no events")

	h.denies.Store(true)
	require.Len(t, h.runRound().Changed, 1)
	h.awaitHealth(v1.ReasonRefused)
	_, found := v1.EndpointOf(h.get())
	require.False(t, found, "an unhealthy proxy is not in discovery")
	h.denies.Store(false)
	h.runRound()
	h.awaitHealth(v1.ReasonHealthy)
	require.Equal(t, 1, h.backend.Calls(providers.OpCreate), "replaceAfter is not set")
	h.deleteAndVerify()
}

func TestHealth_TargetOutageLeavesProxyInDiscoveryAsUnverified(t *testing.T) {
	h := newHealthFixture(t)
	h.startProxy(v1.HealthCheck{ReplaceAfter: "1ms"})
	h.runRound()
	h.awaitHealth(v1.ReasonHealthy)
	h.stopTarget()
	r := h.runRound()
	require.Equal(t, 1, r.Reasons[v1.ReasonInconclusive])
	h.awaitHealth(v1.ReasonResponding)
	require.True(t, h.get().Status.Unverified())
	_, found := v1.EndpointOf(h.get())
	require.True(t, found)
	require.Empty(t, h.runRound().Changed, "signalled only once")

	h.target, h.stopTarget = startTarget(t)
	h.runRound()
	h.awaitHealth(v1.ReasonHealthy)
	require.False(t, h.get().Status.Unverified())
	require.Equal(t, 1, h.backend.Calls(providers.OpCreate))
	h.deleteAndVerify()
}

func TestHealth_ReplacesUnhealthyProxy(t *testing.T) {
	h := newHealthFixture(t)
	h.startProxy(v1.HealthCheck{ReplaceAfter: "1ms"})
	h.runRound()
	h.awaitHealth(v1.ReasonHealthy)
	h.denies.Store(true)
	require.Empty(t, h.runRound().Providers[0].Replaced, "replaceAfter has not passed")
	h.awaitHealth(v1.ReasonRefused)
	require.Equal(t, []string{"default/" + h.name}, h.runRound().Providers[0].Replaced)
	require.Eventually(t, func() bool { return h.backend.Calls(providers.OpCreate) == 2 }, waitFor, tick)
	h.awaitRunning()
	h.awaitHealth(v1.ReasonNotProbed)
	h.deleteAndVerify()
}

func TestHealth_WithoutTargetFollowsTheProxysResponse(t *testing.T) {
	h := newHealthFixture(t)
	h.target = probe.Target{}
	var refuses atomic.Bool
	h.acts.Prober.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if refuses.Load() {
			return nil, syscall.ECONNREFUSED
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	h.startProxy(v1.HealthCheck{})
	require.Equal(t, 1, h.runRound().Reasons[v1.ReasonNoTarget])
	c := h.awaitHealth(v1.ReasonNoTarget)
	require.Equal(t, v1.ConditionTrue, c.Status)
	require.Empty(t, h.runRound().Changed, "signalled only once")

	refuses.Store(true)
	h.runRound()
	require.Equal(t, v1.ConditionFalse, h.awaitHealth(v1.ReasonUnreachable).Status)
	refuses.Store(false)
	h.runRound()
	require.Equal(t, v1.ConditionTrue, h.awaitHealth(v1.ReasonNoTarget).Status)
	h.deleteAndVerify()
}

func TestHealth_SkipsDisabledCheck(t *testing.T) {
	h := newHealthFixture(t)
	h.startProxy(v1.HealthCheck{Disabled: true})
	require.Zero(t, h.runRound().Probed)
	h.deleteAndVerify()
}

func TestHealth_EditedLoginKeepsProxyHealthyUntilReplaced(t *testing.T) {
	h := newHealthFixture(t)
	h.hasProbeTarget = true
	h.activities = append(h.activities,
		&driftact.Activities{Instances: h.instances(), Fleet: driftFleet{fleetadapter.Drift{Client: h.Client}, h.fixture}},
		&gcact.Activities{Instances: h.instances(), Names: func() []string { return []string{"fake"} }})
	ref := v1.SecretRef{Name: "proxy", Key: "login"}
	activitytest.WriteSecret(t, h.secrets, ref, []byte("user:s3nt1nel-old"))
	h.startWorker()
	h.apply("apply", v1.ProxySpec{Provider: "fake", Port: h.port, AuthRef: &ref})
	h.awaitHealth(v1.ReasonHealthy)
	require.Equal(t, 1, h.runRound().Reasons[v1.ReasonHealthy])
	require.Zero(t, h.sweepDrift().Hinted)

	activitytest.WriteSecret(t, h.secrets, ref, []byte("user:s3nt1nel-new"))
	r := h.runRound()
	require.Equal(t, 1, r.Reasons[v1.ReasonInconclusive])
	require.Empty(t, r.Changed)
	h.denies.Store(true)
	require.Equal(t, 1, h.runRound().Reasons[v1.ReasonRefused], "other failures still count")

	require.Equal(t, 1, h.sweepDrift().Hinted)
	require.Eventually(t, func() bool { return len(h.backend.Requests()) == 2 }, waitFor, tick)
	require.Equal(t, "s3nt1nel-new", h.backend.Requests()[1].Login.Password)
	require.NotContains(t, h.history("").String(), "s3nt1nel")
	h.deleteAndVerify()
}
