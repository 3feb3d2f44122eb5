package openproxy

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	sdktest "go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func TestNextStatus_KeepsTrueUntilClosed(t *testing.T) {
	t.Parallel()
	const (
		yes, no, unknown = v1.ConditionTrue, v1.ConditionFalse, v1.ConditionUnknown
		noProber         = v1.ReasonNoSecondProber
	)
	for name, c := range map[string]struct {
		was, found             v1.ConditionStatus
		wasReason, foundReason string
		status                 v1.ConditionStatus
		changed                bool
	}{
		"first check, closed":    {unknown, no, noProber, v1.ReasonClosed, no, true},
		"first check, open":      {unknown, yes, noProber, v1.ReasonOpenProxy, yes, true},
		"still closed":           {no, no, v1.ReasonClosed, v1.ReasonClosed, no, false},
		"still open":             {yes, yes, v1.ReasonOpenProxy, v1.ReasonOpenProxy, yes, false},
		"closed to open":         {no, yes, v1.ReasonClosed, v1.ReasonOpenProxy, yes, true},
		"open to closed":         {yes, no, v1.ReasonOpenProxy, v1.ReasonClosed, no, true},
		"still no prober":        {unknown, unknown, noProber, noProber, unknown, false},
		"no prober to no target": {unknown, unknown, noProber, v1.ReasonNoTarget, unknown, true},
		"closed, prober gone":    {no, unknown, v1.ReasonClosed, noProber, unknown, true},
		"closed, inconclusive":   {no, unknown, v1.ReasonClosed, v1.ReasonInconclusive, unknown, true},
		"open, prober gone":      {yes, unknown, v1.ReasonOpenProxy, noProber, yes, false},
		"open, inconclusive":     {yes, unknown, v1.ReasonOpenProxy, v1.ReasonInconclusive, yes, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			status, changed := nextStatus(v1.Condition{Status: c.was, Reason: c.wasReason},
				probe.Openness{Status: c.found, Reason: c.foundReason})
			require.Equal(t, c.status, status)
			require.Equal(t, c.changed, changed)
		})
	}
}

func TestOutside_ResolvesTargets(t *testing.T) {
	t.Parallel()
	roots := x509.NewCertPool()
	acts := Activities{
		Fleet: &recordingFleet{}, Names: func() []string { return []string{"laptop", "gcp"} },
		TargetOf: func(provider string) probe.Target {
			if provider == "laptop" {
				return probe.Target{Host: "127.0.0.1", Port: 8443, Roots: roots}
			}
			return probe.Target{Host: "target.example", Port: 443}
		},
	}
	plan, err := acts.PlanOpenProxies(t.Context())
	require.NoError(t, err)
	require.Equal(t, map[string]Target{
		"": {Address: "target.example:443"}, "gcp": {Address: "target.example:443"},
		"laptop": {Address: "127.0.0.1:8443", Echo: true},
	}, plan.Targets)

	outside := Outside{Echo: func(t probe.Target) probe.Target { t.Roots = roots; return t }}
	targetOf := func(provider, override string) probe.Target {
		p := v1.Proxy{Spec: v1.ProxySpec{Provider: provider, HealthCheck: v1.HealthCheck{Target: override}}}
		return outside.target(BatchInput{Targets: plan.Targets}, p)
	}
	require.Equal(t, probe.Target{Host: "127.0.0.1", Port: 8443, Roots: roots}, targetOf("laptop", ""))
	require.Equal(t, probe.Target{Host: "target.example", Port: 443}, targetOf("gcp", ""))
	require.Equal(t, probe.Target{Host: "target.example", Port: 443}, targetOf("gone", ""))
	require.Equal(t, probe.Target{Host: "own.example", Port: 8080}, targetOf("laptop", "own.example:8080"))
	require.True(t, targetOf("gcp", "own example").IsZero(), "invalid target")
	require.True(t, outside.target(BatchInput{}, v1.Proxy{}).IsZero())
	require.Equal(t, Target{}, encodeTarget(probe.Target{}))
}

// recordingFleet serves one page of proxies and records their reports.
type recordingFleet struct {
	proxies []v1.Proxy
	reports []string
	err     error
}

func (f *recordingFleet) Pages(context.Context, int) ([][]byte, error) { return [][]byte{nil}, f.err }

func (f *recordingFleet) Page(context.Context, int, []byte) ([]v1.Proxy, error) {
	return f.proxies, f.err
}

func (f *recordingFleet) ReportOpenProxy(_ context.Context, p v1.Proxy, o probe.Openness) error {
	if p.Metadata.Name == "unreachable" {
		return errors.New("signal failed")
	}
	f.reports = append(f.reports, p.Metadata.Name+" "+o.Reason)
	return nil
}

// serveResponse starts a loopback server that replies to every request with text.
func serveResponse(t *testing.T, text string) *net.TCPAddr {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Read(make([]byte, 1<<10))
			_, _ = fmt.Fprint(conn, text)
			_ = conn.Close()
		}
	}()
	return l.Addr().(*net.TCPAddr)
}

func proxyAt(name string, addr *net.TCPAddr, cond v1.Condition) v1.Proxy {
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: name}}
	p.Spec, p.Status.IP = v1.ProxySpec{Provider: "p", Port: addr.Port}, addr.IP.String()
	if cond.Type != "" {
		p.Status.Conditions = []v1.Condition{cond}
	}
	return p
}

func TestOutside_SignalsAndLogsOnlyChanges(t *testing.T) {
	t.Parallel()
	open, closed := serveResponse(t, "HTTP/1.1 200 OK\r\n\r\n"), serveResponse(t, "HTTP/1.1 403 Forbidden\r\n\r\n")
	openCond := v1.Condition{Type: v1.ConditionOpenProxy, Status: v1.ConditionTrue, Reason: v1.ReasonOpenProxy}
	f := &recordingFleet{proxies: []v1.Proxy{
		proxyAt("newly-open", open, v1.Condition{}),
		proxyAt("open-still", open, openCond),
		proxyAt("unreachable", open, v1.Condition{}),
		proxyAt("fixed", closed, openCond),
		proxyAt("without-an-address", &net.TCPAddr{}, v1.Condition{}),
	}}
	f.proxies[4].Status.IP = ""
	f.proxies[0].Spec.Port, f.proxies[0].Status.InstanceSpec = closed.Port, &v1.InstanceSpec{Port: open.Port}
	var log strings.Builder
	var s sdktest.WorkflowTestSuite
	env := s.NewTestActivityEnvironment()
	env.SetWorkerOptions(worker.Options{BackgroundActivityContext: providers.WithLogger(
		t.Context(), slog.New(slog.NewTextHandler(&log, nil)))})
	env.RegisterActivity(&Outside{Fleet: f, Prober: &probe.Prober{}})
	v, err := env.ExecuteActivity("AskAsStranger", BatchInput{Targets: map[string]Target{"": {Address: "target.invalid"}}})
	require.NoError(t, err)
	var r BatchReport
	require.NoError(t, v.Get(&r))
	require.Equal(t, []string{"newly-open OpenProxy", "fixed Closed"}, f.reports)
	require.Equal(t, 1, r.FailedSignals)
	require.Equal(t, 4, r.Probed)
	require.Equal(t, map[string]Counts{"p": {Open: 3, Closed: 1}}, r.Counts)
	require.Equal(t, []string{"default/newly-open", "default/open-still", "default/unreachable"}, r.Open)
	require.Len(t, r.Changed, 2)
	require.Equal(t, 1, strings.Count(log.String(),
		"level=WARN msg=\"open proxy: it accepts unauthorised clients\" proxy=default/newly-open"))
	require.NotContains(t, log.String(), "open-still")

	f.err = errors.New("unavailable")
	_, err = env.ExecuteActivity("AskAsStranger", BatchInput{})
	require.ErrorContains(t, err, "listing the running proxies: unavailable")
}

func TestNoSecondProber_KeepsOpenCondition(t *testing.T) {
	t.Parallel()
	cond := func(status v1.ConditionStatus, reason string) v1.Condition {
		return v1.Condition{Type: v1.ConditionOpenProxy, Status: status, Reason: reason}
	}
	at := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}
	f := &recordingFleet{proxies: []v1.Proxy{
		proxyAt("new", at, v1.Condition{}),
		proxyAt("closed", at, cond(v1.ConditionFalse, v1.ReasonClosed)),
		proxyAt("open", at, cond(v1.ConditionTrue, v1.ReasonOpenProxy)),
	}}
	r, err := (&Activities{Fleet: f}).TellNoSecondProber(t.Context(), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"closed NoSecondProber"}, f.reports)
	require.Equal(t, map[string]Counts{"p": {Open: 1, Unknown: 2}}, r.Counts)
	f.err = errors.New("unavailable")
	_, err = (&Activities{Fleet: f}).TellNoSecondProber(t.Context(), nil)
	require.ErrorContains(t, err, "unavailable")
	_, err = (&Activities{Fleet: f}).PlanOpenProxies(t.Context())
	require.ErrorContains(t, err, "unavailable")
}

func TestMetrics_ResetOnlyAfterCompleteCheck(t *testing.T) {
	t.Parallel()
	r := prometheus.NewRegistry()
	o := Activities{Metrics: NewMetrics(r)}
	observe := func(counts map[string]Counts, complete bool) string {
		require.NoError(t, o.NoteOpenProxies(t.Context(), Summary{Counts: counts, Complete: complete}))
		var b strings.Builder
		families, err := r.Gather()
		require.NoError(t, err)
		for _, m := range families[0].GetMetric() {
			fmt.Fprintf(&b, "%s=%v ", m.GetLabel()[0].GetValue(), m.GetGauge().GetValue())
		}
		return b.String()
	}
	require.Equal(t, "a=2 b=0 ", observe(map[string]Counts{"a": {Open: 2}, "b": {Closed: 3}}, true))
	at := testutil.ToFloat64(o.Metrics.lastRun)
	require.Positive(t, at)
	o.Metrics.lastRun.Set(1)
	require.Equal(t, "a=2 b=1 ", observe(map[string]Counts{"a": {Unknown: 2}, "b": {Open: 1}}, false))
	require.InDelta(t, 1, testutil.ToFloat64(o.Metrics.lastRun), 0, "a partial check keeps the timestamp")
	require.Equal(t, "b=0 ", observe(map[string]Counts{"b": {Closed: 3}}, true), "a has no proxies any more")
	require.NoError(t, (&Activities{}).NoteOpenProxies(t.Context(), Summary{Complete: true}), "nil metrics")
}
