package probe_test

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	opened        = "HTTP/1.1 200 OK\r\n\r\n"
	denied        = "HTTP/1.1 403 Forbidden\r\n\r\n"
	unavailable   = "HTTP/1.1 503 Service Unavailable\r\n\r\n"
	connectFailed = "HTTP/1.1 503 Service Unavailable\r\nX-Squid-Error: ERR_CONNECT_FAIL 111\r\n\r\n"
	gateway       = "HTTP/1.1 502 Bad Gateway\r\n\r\n"
)

// See scrapoxy/scrapoxy#21: open proxies were used to send spam.
func TestOpenProxy_ClassifiesResponses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		web, smtp string // responses to CONNECT; empty closes the connection
		direct    bool   // the target can be reached directly
		status    v1.ConditionStatus
		reason    string
	}{
		"both refused":            {denied, denied, true, v1.ConditionFalse, v1.ReasonClosed},
		"credentials required":    {needsAuth, denied, true, v1.ConditionFalse, v1.ReasonClosed},
		"web open":                {opened, denied, true, v1.ConditionTrue, v1.ReasonOpenProxy},
		"mail open":               {denied, opened, true, v1.ConditionTrue, v1.ReasonOpenProxy},
		"mail dial failed":        {denied, connectFailed, true, v1.ConditionTrue, v1.ReasonOpenProxy},
		"mail bad gateway":        {denied, gateway, true, v1.ConditionTrue, v1.ReasonOpenProxy},
		"bare 503":                {denied, unavailable, true, v1.ConditionUnknown, v1.ReasonInconclusive},
		"connection dropped":      {"", "", true, v1.ConditionFalse, v1.ReasonClosed},
		"dropped, prober offline": {"", "", false, v1.ConditionUnknown, v1.ReasonInconclusive},
		"refused, prober offline": {denied, denied, false, v1.ConditionFalse, v1.ReasonClosed},
		"not HTTP":                {"SSH-2.0\r\n", denied, true, v1.ConditionUnknown, v1.ReasonInconclusive},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tgt := newTarget(t)
			proxy := serve(t, func(conn net.Conn) {
				text := c.web
				if strings.HasPrefix(readRequest(conn), "CONNECT target.example:25 ") {
					text = c.smtp
				}
				_, _ = io.WriteString(conn, text)
			})
			p := probe.Prober{Limits: longLimits(), Dial: tgt.dialer("")}
			if c.direct {
				p.Dial = tgt.dialer(tgt.address)
			}
			got := p.OpenProxies(t.Context(), []probe.Job{{Target: tgt.Target, Proxy: proxy}})[0]
			require.Equal(t, c.status, got.Status, got.Text)
			require.Equal(t, c.reason, got.Reason, got.Text)
			require.Contains(t, got.Text, "target.example:443")
			require.Contains(t, got.Text, "target.example:25")
		})
	}
}

func TestOpenProxies_SharesControlProbe(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	newJob := func(text string) probe.Job {
		return probe.Job{Target: tgt.Target, Proxy: serve(t, func(conn net.Conn) {
			readRequest(conn)
			_, _ = io.WriteString(conn, text)
		})}
	}
	dropped, untargeted := newJob(""), newJob(opened)
	untargeted.Target = probe.Target{}
	jobs := []probe.Job{newJob(opened), dropped, untargeted, newJob(denied), dropped}
	var direct atomic.Int32
	dial := tgt.dialer(tgt.address)
	p := probe.Prober{Limits: longLimits(), Concurrency: 2, Dial: func(
		ctx context.Context, network, address string,
	) (net.Conn, error) {
		if address == tgt.Address() {
			direct.Add(1)
		}
		return dial(ctx, network, address)
	}}
	var reasons []string
	for _, o := range p.OpenProxies(t.Context(), jobs) {
		reasons = append(reasons, o.Reason)
	}
	require.Equal(t, []string{
		v1.ReasonOpenProxy, v1.ReasonClosed, v1.ReasonNoTarget, v1.ReasonClosed, v1.ReasonClosed,
	}, reasons)
	require.EqualValues(t, 1, direct.Load())

	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, o := range p.OpenProxies(cancelled, []probe.Job{newJob(opened)}) {
		require.Equal(t, v1.ConditionUnknown, o.Status, o.Text)
	}
}

func TestOpenProxy_UnknownWithoutProberOrTarget(t *testing.T) {
	t.Parallel()
	got := probe.NoSecondProber()
	require.Equal(t, v1.ConditionUnknown, got.Status)
	require.Equal(t, v1.ReasonNoSecondProber, got.Reason)
	got = new(probe.Prober).OpenProxies(t.Context(), []probe.Job{{Target: probe.Target{}, Proxy: probe.Proxy{}}})[0]
	require.Equal(t, v1.ConditionUnknown, got.Status)
	require.Equal(t, v1.ReasonNoTarget, got.Reason)
}
