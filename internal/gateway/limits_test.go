package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// malformed maps requests to the start of their responses.
var malformed = map[string]string{
	"nonsense\r\n\r\n":                            "HTTP/1.1 400",
	"\x16\x03\x01\x02\x00":                        "HTTP/1.1 400", // TLS
	"\x04\x01\x00\x50\xc0\x00\x02\x01\x00":        "HTTP/1.1 400", // SOCKS4
	"GET / HTTP/1.1\r\nHost: x\r\n\r\n":           "HTTP/1.1 400",
	"GET https://shop.invalid/ HTTP/1.0\r\n\r\n":  "HTTP/1.0 400",
	"CONNECT shop.invalid HTTP/1.1\r\n\r\n":       "HTTP/1.1 400",
	"CONNECT shop.invalid:70000 HTTP/1.1\r\n\r\n": "HTTP/1.1 400",

	"POST http://shop.invalid/ HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n": "HTTP/1.1 400",
	"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n":                                   "HTTP/1.1 400",
	"GET http://shop.invalid/ HTTP/1.1\r\nX: " + strings.Repeat("x", 80<<10):                    "HTTP/1.1 431",

	"\x05\x01\x01": "\x05\xff", // GSSAPI only
	"\x05\x01\x00\x05\x02\x00\x01\xc0\x00\x02\x01\x00\x50": "\x05\x00\x05\x07", // BIND
	"\x05\x01\x00\x05\x01\x00\x03\x04a\r\nb\x00\x50":       "\x05\x00\x05\x01", // header injection
}

func TestLimits_RefusesMalformedClientsAtOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		for request, want := range malformed {
			c := l.client()
			require.NoError(t, c.SetDeadline(time.Now().Add(2*time.Second)))
			c.send(request)
			got, err := io.ReadAll(c)
			assert.NoError(t, err, "%.60q", request)
			assert.True(t, strings.HasPrefix(string(got), want), "%.60q got %q", request, got)
		}
		assert.Empty(t, l.ejected())
	})
}

func TestLimits_DropsSlowClients(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start()
		l.client()
		for _, start := range []string{"CONNECT ", "\x05\xff"} {
			c := l.client()
			go c.rest()
			go func() {
				for _, err := io.WriteString(c, start); err == nil; _, err = io.WriteString(c, "a") {
					<-time.After(time.Second)
				}
			}()
		}
		advance(l.opts.Limits.HeaderTimeout - time.Second)
		assert.InDelta(t, 3, testutil.ToFloat64(l.metrics.connections), 0)
		advance(2 * time.Second)
		assert.Zero(t, testutil.ToFloat64(l.metrics.connections))
	})
}

func TestLimits_Connections(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("one: scopes: [gateway]", "two: scopes: [gateway]")
		l.opts.Limits.MaxConnections, l.opts.Limits.MaxConnectionsPerToken = 2, 1
		l.start(l.upstream("a", working))
		first := l.openTunnel("x:secret-one")
		l.request(p, site, "x:secret-one").assertRefused(t, http.StatusTooManyRequests, "maxConnectionsPerToken")
		advance(time.Second)
		l.openTunnel("x:secret-two")
		l.request(p, site, "x:secret-two").assertRefused(t, http.StatusServiceUnavailable, "connection_limit_reached")
		advance(time.Second)
		for range 2 * maxRefusals {
			l.client()
		}
		synctest.Wait()
		assert.InDelta(t, 2+maxRefusals, testutil.ToFloat64(l.metrics.connections), 0)
		require.NoError(t, first.Close())
		synctest.Wait()
		assert.Equal(t, "a", l.request(p, site, "x:secret-one").exit)
	})
}

func TestLimits_SiteRate(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.Limits.SiteRate = 0.25
		l.opts.Limits.SiteWait = 10 * time.Second
		a := l.upstream("a", working)
		l.start(a)
		for i := range 3 {
			c := l.client()
			c.send(fmt.Sprintf("GET http://www%d.%s/ HTTP/1.0\r\n\r\n", i, site))
			go c.rest()
		}
		synctest.Wait()
		fourth := l.send(protocolConnect, "")
		assert.Equal(t, "a", l.request(protocolConnect, "other.invalid", "").exit)
		for want := 2; want <= 4; want++ {
			assert.Len(t, a.received(), want)
			advance(4 * time.Second)
		}
		answered(t, fourth).assertRefused(t, http.StatusTooManyRequests, "siteRate")
	})
}
