package gateway

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// askForTunnel sends a tunnel request, and reads everything that precedes the reply.
func (c *client) askForTunnel(p protocol) {
	if p == protocolConnect {
		_, err := io.WriteString(c, "CONNECT "+site+":443 HTTP/1.1\r\n\r\n")
		require.NoError(c.t, err)
		return
	}
	_, err := io.WriteString(c, "\x05\x01\x00\x05\x01\x00\x03\x0c"+site+"\x01\xbb")
	require.NoError(c.t, err)
	_, err = c.reader.Discard(2)
	require.NoError(c.t, err)
}

func (l *lab) counted(p protocol, r proxyerr.Result) int {
	return int(testutil.ToFloat64(l.metrics.requests.WithLabelValues(string(p), string(r))))
}

func TestHangUp_CancelsWaitingTunnel(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*lab){
		"pool":     func(l *lab) { l.pools.set(poolIn(v1.PoolIdle, "shop")); l.start() },
		"upstream": func(l *lab) { l.start(l.upstream("a", silent)) },
		"site rate": func(l *lab) {
			l.opts.Limits.SiteRate = 0.2
			l.start(l.upstream("a", working))
			l.exit("")
		},
	} {
		for _, p := range []protocol{protocolConnect, protocolSOCKS} {
			t.Run(name+"/"+string(p), func(t *testing.T) {
				simulate(t, func(t *testing.T, l *lab) {
					l.opts.Limits.MaxConnectionsPerToken = 1
					start(l)
					c := l.client()
					c.askForTunnel(p)
					advance(time.Second)
					l.assertAtLimit("")
					require.NoError(t, c.Close())
					assert.Zero(t, l.connections())
					assert.Equal(t, 1, l.counted(p, proxyerr.ResultCanceled))
					assert.Empty(t, l.ejected())
				})
			})
		}
	}
}

func TestHangUp_KeepsDataSentWhileWaiting(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 2 * maxEarlyBytes} {
		simulate(t, func(t *testing.T, l *lab) {
			received := make(chan string, 1)
			l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
				<-time.After(time.Second)
				_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
				data := make([]byte, size)
				_, _ = io.ReadFull(c, data)
				received <- string(data)
			})))
			c, early := l.client(), strings.Repeat("x", size)
			c.askForTunnel(protocolConnect)
			advance(time.Second / 2)
			c.send(early)
			assert.Contains(t, c.rest(), "HTTP/1.1 200")
			assert.Equal(t, early, <-received)
		})
	}
}

func TestHangUp_ServesHalfClosedClient(t *testing.T) {
	for p, want := range map[protocol]string{protocolConnect: "^HTTP/1.1 200 ", protocolSOCKS: "^\x05\x00\x00\x01"} {
		l, connected := newLab(t), make(chan struct{})
		l.start(l.upstream("a", httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
			<-connected
			serveSite(u, c, req)
		})))
		c := l.client()
		c.askForTunnel(p)
		require.NoError(t, c.Conn.(*net.TCPConn).CloseWrite())
		_, err := c.reader.Peek(1) // the gateway has seen the half-close
		close(connected)
		require.NoError(t, err)
		assert.Regexp(t, "(?s)"+want+".*a\n$", c.rest())
	}
}

func TestHangUp_TellsCloseFromHalfCloseOverTCP(t *testing.T) {
	l, asked, canceled := newLab(t), make(chan struct{}), make(chan struct{})
	l.opts.Limits.AttemptTimeout = time.Hour
	l.start(l.upstream("a", httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) {
		close(asked)
		silent(u, c)
		close(canceled)
	})))
	c := l.client()
	c.askForTunnel(protocolConnect)
	<-asked
	require.NoError(t, c.Close())
	select {
	case <-canceled:
	case <-time.After(20 * time.Second):
		t.Fatal("the attempt was not cancelled")
	}
}
