package probe_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/echo"
)

// See scrapoxy/scrapoxy#170: a vendor-specific probe failed every third-party proxy.
func TestProbe_AcceptsMinimalProxy(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	proxy := serve(t, func(conn net.Conn) {
		r, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil || r.Method != http.MethodConnect || r.Host != tgt.Address() {
			return
		}
		_, _ = io.WriteString(conn, "HTTP/1.0 200 Connection established\r\nProxy-agent: minimal\r\n\r\n")
		splice(conn, tgt.address)
	})
	p := probe.Prober{Limits: longLimits(), Dial: tgt.dialer(tgt.address)}
	v := p.Probe(t.Context(), tgt.Target, proxy)
	require.Equal(t, v1.ReasonHealthy, v.Reason, v.Text)
	require.Equal(t, "127.0.0.1", v.EgressIP)
	require.Contains(t, v.Text, "200 Connection established")
	require.Contains(t, v.Text, "TLS verified to target.example:443")
	require.Positive(t, v.Took)
}

const needsAuth = "HTTP/1.1 407 Proxy Authentication Required\r\nProxy-Authenticate: Basic realm=\"x\"\r\n\r\n"

// requireAuth returns a handler that accepts only crawler:sentinel-password.
func requireAuth(upstream string) func(net.Conn) {
	return func(conn net.Conn) {
		// printf crawler:sentinel-password | base64
		if !strings.Contains(readRequest(conn), "\r\nProxy-Authorization: Basic Y3Jhd2xlcjpzZW50aW5lbC1wYXNzd29yZA==\r\n") {
			_, _ = io.WriteString(conn, needsAuth)
			return
		}
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		splice(conn, upstream)
	}
}

func credentials(t *testing.T, text string) probe.Credentials {
	t.Helper()
	c, err := probe.ParseCredentials(text)
	require.NoError(t, err)
	return c
}

// See alpkeskin/rota#28: a checker without credentials failed every proxy.
func TestProbe_SendsCredentials(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	proxy := serve(t, requireAuth(tgt.address))
	p := probe.Prober{Limits: longLimits(), Dial: tgt.dialer(tgt.address)}
	for name, c := range map[string]struct{ credentials, reason string }{
		"none":  {"", v1.ReasonAuthRequired},
		"wrong": {"crawler:other", v1.ReasonAuthRequired},
		"right": {"crawler:sentinel-password\n", v1.ReasonHealthy},
	} {
		authed := proxy
		if c.credentials != "" {
			authed.Credentials = credentials(t, c.credentials)
		}
		v := p.Probe(t.Context(), tgt.Target, authed)
		require.Equal(t, c.reason, v.Reason, "%s: %s", name, v.Text)
	}
}

// See alpkeskin/rota#46: a probe without TLS verification passed intercepting proxies.
func TestProbe_DetectsTLSInterception(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	for name, hosts := range map[string][]string{
		"for the target's name": {"target.example"}, "for another name": {"interceptor.example"},
	} {
		untrusted, err := echo.New(hosts...)
		require.NoError(t, err)
		proxy := serve(t, tunnelTo(serveEcho(t, untrusted).address))
		p := probe.Prober{Limits: longLimits(), Dial: tgt.dialer(tgt.address)}
		v := p.Probe(t.Context(), tgt.Target, proxy)
		require.Equal(t, v1.ReasonTLSIntercepted, v.Reason, name)
		require.Empty(t, v.EgressIP, name)
		require.Contains(t, v.Text, "the certificate is ", name)
		require.NotContains(t, v.Text, "interceptor", "certificate names must not be quoted")
	}
}

// See claffin/cloudproxy#62: a firewall blocked the prober, with no explanation for the user.
func TestProbe_SuggestsFirewallOnDialTimeout(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	limits := longLimits()
	limits.Dial = 20 * time.Millisecond
	p := probe.Prober{Limits: limits, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == "192.0.2.7:3128" { // drops every packet
			<-ctx.Done()
			return nil, &net.OpError{Op: "dial", Net: network, Err: context.DeadlineExceeded}
		}
		return new(net.Dialer).DialContext(context.WithoutCancel(ctx), network, tgt.address)
	}}
	v := p.Probe(t.Context(), tgt.Target, probe.Proxy{Address: "192.0.2.7:3128"})
	require.Equal(t, v1.ReasonUnreachable, v.Reason)
	require.Contains(t, v.Text, "TCP to 192.0.2.7:3128: timed out")
	require.Contains(t, v.Text, "port not reachable from prober")
}

// See luminati-io/luminati-proxy#168: a target outage discarded every proxy.
func TestProbe_TargetOutageIsInconclusive(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	proxies := []probe.Proxy{
		serve(t, respondWith("HTTP/1.1 503 Service Unavailable\r\n\r\n")), // cannot connect
		serve(t, respondWith("HTTP/1.1 200 OK\r\n\r\n")),                  // connects, then closes
		serve(t, hang), // times out
	}
	p := probe.Prober{Limits: shortLimits(), Dial: tgt.dialer("")}
	for _, proxy := range proxies {
		v := p.Probe(t.Context(), tgt.Target, proxy)
		require.Equal(t, v1.ReasonInconclusive, v.Reason, v.Text)
		require.Contains(t, v.Text, "the target cannot be reached directly either")
		require.False(t, v.Failed())
	}
	refusing := serve(t, respondWith("HTTP/1.1 403 Forbidden\r\n\r\n"))
	p.Limits = longLimits()
	v := p.Probe(t.Context(), tgt.Target, refusing)
	require.Equal(t, v1.ReasonRefused, v.Reason, "a refusal does not depend on the target")
}
