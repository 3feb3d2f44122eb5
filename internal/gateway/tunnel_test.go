package gateway

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTunnel_KeepsDataSentWithHandshake(t *testing.T) {
	payload := strings.Repeat("0123456789", 1000)
	for handshake, reply := range map[string]string{
		"CONNECT " + site + ":443 HTTP/1.1\r\n\r\n": "HTTP/1.1 200 Connection established\r\n" +
			`Proxy-Status: egressfleet; next-hop="default/a"; exit-ip="203.0.113.101"` + "\r\n\r\n",
		"\x05\x01\x00\x05\x01\x00\x03\x0c" + site + "\x01\xbb": "\x05\x00\x05\x00\x00\x01\x00\x00\x00\x00\x00\x00",
	} {
		l := newLab(t)
		a := l.upstream("a", working)
		l.start(a)
		c := l.client()
		_, err := io.WriteString(c, handshake+payload)
		require.NoError(t, err)
		require.NoError(t, c.Conn.(*net.TCPConn).CloseWrite())
		assert.Equal(t, reply+"a\n"+payload, c.rest())
		assert.Equal(t, site+":443", a.received()[0].RequestURI, "the upstream resolves the name")
	}
}

func TestTunnel_DeliversResponseAfterHalfClose(t *testing.T) {
	l := newLab(t)
	l.start(l.upstream("a", httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
		serveSite(u, c, req)
		_, _ = io.WriteString(c, "late")
	})))
	c := l.openTunnel("")
	require.NoError(t, c.Conn.(*net.TCPConn).CloseWrite())
	assert.Equal(t, "late", c.rest())
}

func TestTunnel_ClosesWhenIdle(t *testing.T) {
	t.Parallel()
	for _, p := range []protocol{protocolConnect, protocolSOCKS} {
		simulate(t, func(t *testing.T, l *lab) {
			l.start(l.upstream("a", working))
			c := l.client()
			c.request(p, site, "")
			advance(l.opts.Limits.IdleTimeout - time.Second)
			assert.True(t, c.echoes())
			advance(l.opts.Limits.IdleTimeout + time.Second)
			assert.False(t, c.echoes())
		})
	}
}
