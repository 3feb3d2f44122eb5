package gateway

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
)

// pingLog has the times at which a site has been pinged.
type pingLog struct {
	mu    sync.Mutex
	times []time.Time
}

func (p *pingLog) add() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.times = append(p.times, time.Now())
}

func (p *pingLog) gaps() (gaps []time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := 1; i < len(p.times); i++ {
		gaps = append(gaps, p.times[i].Sub(p.times[i-1]))
	}
	return gaps
}

// serveSlowly starts an HTTP/2 site that sends a head and two bytes, each after a delay. A ping takes 2 seconds.
func (l *tlsLab) serveSlowly(delay time.Duration) *pingLog {
	const status200 = 0x88 // RFC 7541, appendix A
	pings := new(pingLog)
	l.clientHTTP2 = true
	l.rawSite = func(c *tls.Conn) {
		_, _ = io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
		f := http2.NewFramer(c, c)
		_ = f.WriteSettings()
		var mu sync.Mutex
		writeAfter := func(d time.Duration, write func() error) {
			time.AfterFunc(d, func() {
				mu.Lock()
				defer mu.Unlock()
				_ = write()
			})
		}
		for {
			frame, err := f.ReadFrame()
			if err != nil {
				return
			}
			stream := frame.Header().StreamID
			switch frame := frame.(type) {
			case *http2.PingFrame:
				pings.add()
				writeAfter(2*time.Second, func() error { return f.WritePing(true, frame.Data) })
			case *http2.HeadersFrame:
				head := http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte{status200}, EndHeaders: true}
				writeAfter(delay, func() error { return f.WriteHeaders(head) })
				writeAfter(2*delay, func() error { return f.WriteData(stream, false, []byte("o")) })
				writeAfter(3*delay, func() error { return f.WriteData(stream, true, []byte("k")) })
			}
		}
	}
	return pings
}

func TestPings_ReachASlowSiteOver30SecondsApart(t *testing.T) {
	t.Parallel()
	for _, attemptTimeout := range []time.Duration{time.Second, 10 * time.Second, 2 * time.Minute} {
		for _, delay := range []time.Duration{12 * time.Second, 35 * time.Second, 4 * time.Minute} {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				l.opts.Limits.AttemptTimeout = attemptTimeout
				pings := l.serveSlowly(delay)
				l.start(l.exits("a")...)
				require.Equal(t, "ok", l.crawler(intercepted).get("/").body)
				advance(time.Minute) // in which the connection is idle

				assert.Equal(t, 1, l.siteConnections())
				assert.Equal(t, delay > 30*time.Second, len(pings.gaps()) > 0)
				for _, gap := range pings.gaps() {
					assert.Greater(t, gap, 30*time.Second)
				}
			})
		}
	}
}

// freezableConn is a connection of a proxy that stops writing once isFrozen is set.
type freezableConn struct {
	net.Conn
	isFrozen *atomic.Bool
}

func (c freezableConn) Write(p []byte) (int, error) {
	if c.isFrozen.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// openQuietStream returns a response whose body is still to come, and a function that freezes its exit.
func (l *tlsLab) openQuietStream() (_ *http.Response, freeze func()) {
	l.clientHTTP2, l.siteHTTP2 = true, true
	l.handler = func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.WriteString(w, "start")
		_ = http.NewResponseController(w).Flush()
		<-req.Context().Done()
	}
	var isFrozen atomic.Bool
	tunnels := l.tunnelsToSite("a")
	exit := l.upstream("a", func(u *testUpstream, c net.Conn) { tunnels(u, freezableConn{c, &isFrozen}) })
	l.start(exit)
	c := l.crawler(intercepted)
	return c.open(c.newRequest(http.MethodGet, "/", nil)), func() {
		isFrozen.Store(true)
		exit.set(silent)
	}
}

func TestPings_NoticeAnExitThatFreezesDuringAResponse(t *testing.T) {
	t.Parallel()
	for _, quietSeconds := range []time.Duration{0, 9, 11, 19, 21, 30, 32, 52} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			resp, freeze := l.openQuietStream()
			advance(quietSeconds * time.Second)
			freeze()
			frozenAt := time.Now()
			_, err := io.ReadAll(resp.Body)
			require.Error(t, err)
			assert.LessOrEqual(t, time.Since(frozenAt), 26*time.Second)
		})
	}
}

func TestPings_ResponseThatAFrozenExitCutsIsAnErrorOfTheExit(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		resp, freeze := l.openQuietStream()
		freeze()
		_, _ = io.ReadAll(resp.Body)
		assert.EqualValues(t, 1, l.Statistics(everything).Total.Failures["exitError"])
	})
}

func TestPings_SpareAStreamThatTricklesThroughAFullProxy(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.serveSlowly(24 * time.Second) // data arrives while the ping to the proxy waits
		exits := l.exits("a")
		l.start(exits...)
		c := l.crawler(intercepted)
		resp := c.open(c.newRequest(http.MethodGet, "/", nil))
		exits[0].set(silent)
		_, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
	})
}

func TestPings_IdleConnectionCausesNoneToItsProxy(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.serveSlowly(time.Millisecond)
		exits := l.exits("a")
		l.start(exits...)
		l.crawler(intercepted).get("/")
		advance(time.Second)
		exits[0].set(func(*testUpstream, net.Conn) { t.Error("the proxy has got a connection") })
		advance(time.Minute)
	})
}
