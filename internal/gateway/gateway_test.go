package gateway

import (
	"crypto/tls"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
)

func (l *lab) hasStopped() bool {
	synctest.Wait()
	select {
	case <-l.stopped:
		return true
	default:
		return false
	}
}

func TestRun_LetsTunnelsFinish(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*client){
		"client closes": func(c *client) { _ = c.Close() },
		"grace ends":    func(*client) { advance(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.start(l.upstream("a", scriptedSite))
				c := l.openTunnel("")
				l.stop()
				for range l.opts.Limits.ShutdownGrace/time.Second - 1 {
					c.send("an upload without end")
					advance(time.Second)
				}
				assert.False(t, l.Ready())
				_, err := l.dial(t.Context(), "tcp", l.addr)
				assert.ErrorIs(t, err, syscall.ECONNREFUSED)
				assert.False(t, c.isClosed())
				assert.False(t, l.hasStopped())
				end(c)
				assert.True(t, l.hasStopped())
				assert.True(t, c.isClosed())
			})
		})
	}
}

func TestRun_ServesTLS(t *testing.T) {
	l := newLab(t)
	l.opts.TLS, l.roots = serverTLS(t)
	l.start(l.upstream("a", working))
	for _, p := range []protocol{protocolConnect, protocolHTTP, protocolSOCKS} {
		c := l.client()
		c.Conn = tls.Client(c.Conn, &tls.Config{RootCAs: l.roots, ServerName: "127.0.0.1"})
		c.reader.Reset(c.Conn)
		assert.Equal(t, "a", c.request(p, site, "").exit)
	}
}

func TestAccessLog_OmitsSecrets(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("crawler: scopes: [gateway]")
		l.opts.AccessLog = true
		l.start(l.upstream("a", working))
		l.request(p, site, "session-private:secret-crawler")
		l.request(p, site, "secret-crawler:secret-wrong")
		advance(time.Second)
		assert.Regexp(t, `result=ok attempts=1 sent=0 received=2 .* who=crawler target=shop.invalid:\d+ exit=default/a`,
			l.logs.String())
		assert.Regexp(t, "result=ok .* status=200", l.logs.String())
		assert.Regexp(t, "result=unauthorized .* status=407", l.logs.String())
		assert.NotRegexp(t, "secret-|private", l.logs.String())
		assert.InDelta(t, 1, testutil.ToFloat64(l.metrics.requests.WithLabelValues(string(p), "ok")), 0)
		assert.InDelta(t, 2, testutil.ToFloat64(l.metrics.received), 0)
	})
}
