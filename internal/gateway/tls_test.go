package gateway

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

func (u *testUpstream) pin(sha256 string) *testUpstream {
	u.Spec.TLS, u.Status.Certificate.SHA256 = &v1.SecretRef{Name: "proxy", Key: "certificate"}, sha256
	return u
}

func overTLS(config *tls.Config) behaviour {
	return func(u *testUpstream, c net.Conn) { working(u, tls.Server(c, config)) }
}

func TestTLS_SendsNothingToAProxyWithoutItsCertificate(t *testing.T) {
	pinned, other := certificates.New(t, time.Hour), certificates.New(t, time.Hour)
	expired := certificates.New(t, -time.Hour)
	plain := func(_ *testUpstream, c net.Conn) {
		first := make([]byte, 1)
		if n, _ := c.Read(first); n == 0 {
			return // a background check that the end of the test has cancelled
		}
		assert.EqualValues(t, 0x16, first[0], "every connection begins with a TLS handshake")
		_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n")
	}
	for name, c := range map[string]struct {
		pin   string
		serve behaviour
		want  string
	}{
		"another":     {pinned.SHA256, overTLS(other.Server()), "tls_certificate_error"},
		"unknown pin": {"", overTLS(other.Server()), "tls_certificate_error"},
		"expired":     {expired.SHA256, overTLS(expired.Server()), "tls_certificate_error"},
		"plain":       {pinned.SHA256, plain, "spec.tls"},
	} {
		for _, p := range []protocol{protocolConnect, protocolHTTP} {
			t.Run(name, func(t *testing.T) {
				l := newLab(t)
				bad, good := l.upstream("a", c.serve).pin(c.pin), l.upstream("b", overTLS(pinned.Server())).pin(pinned.SHA256)
				l.opts.Limits.SiteWait = time.Millisecond
				l.start(bad)
				l.request(p, site, "").assertRefused(t, http.StatusBadGateway, c.want)
				l.setFleet(bad, good)
				for range 3 {
					require.Equal(t, "b", l.request(p, site, "").exit)
				}
				require.Empty(t, bad.received())
			})
		}
	}
}

func TestTLS_ResumesSessions(t *testing.T) {
	for _, listed := range []bool{false, true} {
		l, c := newLab(t), certificates.New(t, time.Hour)
		config, resumed := c.Server(), make(chan bool, 10)
		config.VerifyConnection = func(s tls.ConnectionState) error { resumed <- s.DidResume; return nil }
		a := l.upstream("a", overTLS(config)).pin(c.SHA256)
		if listed {
			l.useList("https://" + a.addr)
			l.roots = c.Roots()
			l.start()
		} else {
			l.start(a)
		}
		for _, want := range []bool{false, true, true} {
			require.Equal(t, "a", l.request(protocolConnect, site, "").exit)
			require.Equal(t, want, <-resumed, "listed: %t", listed)
		}
	}
}

func TestTLS_ReusesNoPlainConnectionOfThePreviousInstance(t *testing.T) {
	l, c := newLab(t), certificates.New(t, time.Hour)
	keepsAlive := responds("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\na\n")
	a := l.upstream("a", func(u *testUpstream, c net.Conn) { keepsAlive(u, c); keepsAlive(u, c) })
	l.opts.Limits.SiteWait = time.Millisecond
	l.start(a)
	require.Equal(t, "a", l.request(protocolHTTP, site, "").exit)
	a.set(func(*testUpstream, net.Conn) {})
	l.setFleet(a.pin(c.SHA256))
	l.request(protocolHTTP, site, "").assertRefused(t, http.StatusBadGateway, "tls_protocol_error")
	require.Len(t, a.received(), 1)
}
