package probe_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

func TestProbe_SpeaksOnlyPinnedTLS(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	pinned, other := certificates.New(t, time.Hour), certificates.New(t, time.Hour)
	expired := certificates.New(t, -time.Hour)
	getsNothing := func(c certificates.Certificate) func(net.Conn) {
		return func(conn net.Conn) { assert.Empty(t, readRequest(tls.Server(conn, c.Server()))) }
	}
	plain := func(response string) func(net.Conn) {
		return func(conn net.Conn) {
			first := make([]byte, 1)
			_, _ = conn.Read(first)
			assert.EqualValues(t, 0x16, first[0], "every connection begins with a TLS handshake")
			if _, _ = io.WriteString(conn, response); response != "" {
				_, _ = io.Copy(io.Discard, conn)
			}
		}
	}
	const unknown = v1.ReasonInconclusive
	for name, c := range map[string]struct {
		pin                    string
		handle                 func(net.Conn)
		health, text, openness string
	}{
		"pinned": {
			pinned.SHA256, func(conn net.Conn) { tunnelTo(tgt.address)(tls.Server(conn, pinned.Server())) },
			v1.ReasonHealthy, "TLS verified", v1.ReasonOpenProxy,
		},
		"another":     {pinned.SHA256, getsNothing(other), v1.ReasonProxyTLSFailed, "another certificate", unknown},
		"unknown pin": {"", getsNothing(other), v1.ReasonProxyTLSFailed, "another certificate", unknown},
		"expired":     {expired.SHA256, getsNothing(expired), v1.ReasonProxyTLSFailed, "expired", unknown},
		"plain":       {pinned.SHA256, plain(denied), v1.ReasonProxyTLSFailed, "not TLS", unknown},
		"hangs up":    {pinned.SHA256, plain(""), v1.ReasonUnreachable, "does not serve TLS", unknown},
	} {
		proxy := serve(t, c.handle)
		proxy.TLS, proxy.Certificate = true, c.pin
		var err error
		proxy.Credentials, err = probe.ParseCredentials("ann:plum")
		require.NoError(t, err)
		p := probe.Prober{Limits: longLimits(), Dial: tgt.dialer(tgt.address)}
		verdict := p.Probe(t.Context(), tgt.Target, proxy)
		require.Equal(t, c.health, verdict.Reason, name)
		require.Contains(t, verdict.Text, c.text, name)
		require.Equal(t, c.openness,
			p.OpenProxies(t.Context(), []probe.Job{{Target: tgt.Target, Proxy: proxy}})[0].Reason, name)
	}
}

func TestProbe_BlamesAnEmptyCAStoreOnThisMachine(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	tgt.Roots = x509.NewCertPool()
	p := probe.Prober{Limits: longLimits(), Dial: tgt.dialer(tgt.address)}
	verdict := p.Probe(t.Context(), tgt.Target, serve(t, tunnelTo(tgt.address)))
	require.Equal(t, v1.ReasonInconclusive, verdict.Reason)
	require.Equal(t, localhost.ErrNoAuthorities.Error(), verdict.Text)
}

func TestControl_SaysThatItIgnoresTheEnvironmentsProxy(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "http://ann:plum@127.0.0.1:1")
	t.Setenv("NO_PROXY", "none.invalid")
	tgt := newTarget(t)
	blocked := probe.Prober{Limits: longLimits(), Dial: tgt.dialer("")}
	text := blocked.Control(t.Context(), tgt.Target).Text
	require.Contains(t, text, "need direct connections")
	require.NotContains(t, text, "plum")

	open := probe.Prober{Limits: longLimits(), Dial: tgt.dialer(tgt.address)}
	require.NotContains(t, open.Control(t.Context(), tgt.Target).Text, "HTTPS_PROXY")
}
