package gateway

import (
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPlain_HidesClientAndNamesExit(t *testing.T) {
	l := newLab(t)
	a := l.upstream("a", responds("HTTP/1.1 204 No Content\r\nProxy-Status: egressfleet; next-hop=\"forged\"\r\n\r\n"))
	l.start(a)
	got := l.client().roundTrip("GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\nAccept: */*\r\n" +
		"Proxy-Connection: keep-alive\r\nProxy-Authorization: " + login{"x", "token"}.basic() + "\r\n\r\n")
	assert.Equal(t, http.Header{"Accept": {"*/*"}}, a.received()[0].Header)
	assert.Equal(t, []string{`egressfleet; next-hop="default/a"; exit-ip="203.0.113.101"`}, got.header["Proxy-Status"])
}

func TestPlain_RelaysSiteErrorOnce(t *testing.T) {
	for _, status := range []int{401, 429, 503} {
		l := newLab(t)
		l.start(l.upstream("a", respondsStatus(status)), l.upstream("b", working))
		assert.Equal(t, status, l.request(protocolHTTP, site, "").status)
	}
}

func TestPlain_Upgrades(t *testing.T) {
	l := newLab(t)
	l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
		_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
		_, _ = io.Copy(c, c)
	})))
	c := l.client()
	got := c.roundTrip("GET http://" + site + "/ HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
	assert.Equal(t, http.StatusSwitchingProtocols, got.status)
	assert.True(t, c.echoes())
}

func TestPlain_SendsTheFilteredHost(t *testing.T) {
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", working)
		l.start(a)
		l.request(protocolHTTP, "0300.0.2.010", "")
		assert.Equal(t, "192.0.2.8", a.received()[0].URL.Host)
	})
}
