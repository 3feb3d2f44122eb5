package gateway

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const memberDrainTimeout = time.Minute

// member plays the workflow of a Pool's member. Each request extends its drain by a minute.
type member struct {
	*testUpstream
	lab *lab

	mu       sync.Mutex
	failures int // requests that are yet to fail
	asked    int
}

// startWithMember starts the gateway with u as the only member of a Pool.
func (l *lab) startWithMember(u *testUpstream) *member {
	m := &member{testUpstream: u, lab: l}
	u.Metadata.Pool = "shop"
	u.Spec.DrainTimeout = v1.Duration(memberDrainTimeout.String())
	l.opts.ExtendDrain = m.extend
	l.start(u)
	return m
}

func (m *member) retire() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Status.Phase = v1.PhaseDeleting
	m.Status.Since = time.Now()
	m.Status.DrainUntil = time.Now().Add(memberDrainTimeout)
	m.lab.setFleet(m.testUpstream)
}

func (m *member) extend(context.Context, v1.Proxy) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.asked++
	if m.failures > 0 {
		m.failures--
		return errors.New("no answer")
	}
	if time.Now().Before(m.Status.DrainUntil) {
		m.Status.DrainUntil = time.Now().Add(time.Minute)
		m.lab.setFleet(m.testUpstream)
	}
	return nil
}

func (m *member) timesAsked() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.asked
}

func (m *member) isRunning() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.Status.DrainUntil)
}

// trickle writes a byte every second.
func trickle(w io.Writer, seconds int) {
	for range seconds {
		<-time.After(time.Second)
		_, _ = io.WriteString(w, "x")
		if flusher, ok := w.(http.Flusher); ok {
			flusher.Flush()
		}
	}
}

func TestExtension_LastsAsLongAsADownload(t *testing.T) {
	t.Parallel()
	const seconds = 600
	for name, c := range map[string]struct{ proxy, scheme string }{
		"plain":       {"http://", "http"},
		"intercepted": {intercepted, "https"},
		"tunnel":      {"http://", "https"},
	} {
		t.Run(name, func(t *testing.T) {
			simulateTLS(t, func(t *testing.T, l *tlsLab) {
				l.handler = func(w http.ResponseWriter, _ *http.Request) { trickle(w, seconds) }
				l.plainSite = func(_ *testUpstream, c net.Conn, _ *http.Request) {
					_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n")
					trickle(c, seconds)
				}
				if name == "tunnel" {
					l.clientRoots = l.opts.SiteRoots
				}
				m := l.startWithMember(l.exits("a")[0])
				m.failures = 2
				client := l.crawler(c.proxy)
				req := client.newRequest(http.MethodGet, "/file", nil)
				req.URL.Scheme = c.scheme
				resp := client.open(req)
				defer resp.Body.Close()

				advance(20 * time.Second)
				assert.True(t, l.Busy(), "the gateway must notice a drain quickly")
				assert.Zero(t, m.timesAsked())
				m.retire()
				body, err := io.ReadAll(resp.Body)
				require.NoError(t, err)
				assert.Len(t, body, seconds)
				assert.True(t, m.isRunning())
				assert.LessOrEqual(t, m.timesAsked(), 2+seconds/30)

				advance(70 * time.Second)
				assert.False(t, m.isRunning())
				assert.False(t, l.Busy())
			})
		})
	}
}

func TestExtension_IsNotForIdleOrBusyTunnels(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		m := l.startWithMember(l.upstream("a", scriptedSite))
		unused, idle, busy := l.openTunnel(""), l.openTunnel(""), l.openTunnel("")
		require.True(t, idle.fetch("a 2s slow 2s page."))
		m.retire()
		busy.crawl("100ms page.")
		advance(time.Second)
		assert.Zero(t, m.timesAsked())
		for _, c := range []*client{unused, idle, busy} {
			assert.True(t, c.isClosed())
		}
	})
}

func TestExtension_IsNotForAWebSocket(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
		m := l.startWithMember(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade)
			_, _ = io.Copy(io.Discard, c)
		})))
		c := l.client()
		c.send("GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n" + upgrade)
		require.Contains(t, c.line(), "101")
		go c.rest()
		m.retire()
		advance(memberDrainTimeout)
		assert.Zero(t, m.timesAsked())
	})
}

func TestExtension_GivesOtherTunnelsNoMoreTime(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		m := l.startWithMember(l.upstream("a", scriptedSite))
		download, idle, busy := l.openTunnel(""), l.openTunnel(""), l.openTunnel("")
		require.True(t, idle.fetch("page."))
		isWhole := make(chan bool)
		go func() { isWhole <- download.fetch(strings.Repeat("x 1s x 5s ", 30) + "end.") }()
		m.retire()

		assert.Less(t, busy.crawl("100ms page."), memberDrainTimeout)
		advance(time.Second)
		assert.True(t, idle.isClosed())
		assert.True(t, <-isWhole)

		advance(10 * time.Second)
		assert.True(t, m.isRunning())
		assert.True(t, download.isClosed(), "it has fallen idle")
		assert.Equal(t, map[string]float64{"closed drain": 3}, l.tunnelCounts())
	})
}

// The gateway cannot see the end of a download before the client sends its next request.
func TestExtension_AllowsATunnelOneMoreRequest(t *testing.T) {
	t.Parallel()
	for _, next := range []string{"100ms page.", "2s page.", strings.Repeat("x 1s ", 200) + "end."} {
		simulate(t, func(t *testing.T, l *lab) {
			m := l.startWithMember(l.upstream("a", scriptedSite))
			c := l.openTunnel("")
			m.retire()
			require.True(t, c.fetch(strings.Repeat("x 1s ", 100)+"end."))
			require.True(t, c.fetch(next))
			assert.True(t, m.isRunning())
			assert.True(t, c.isClosed())
		})
	}
}

func TestExtension_LosesNoRequestToASlowSite(t *testing.T) {
	t.Parallel()
	for _, latency := range []string{"700ms", "1100ms", "2s", "3s", "4s", "6s", "25s"} {
		simulate(t, func(t *testing.T, l *lab) {
			m := l.startWithMember(l.upstream("a", scriptedSite))
			c := l.openTunnel("")
			m.retire()
			c.crawl(latency + " page.")
			if !c.isClosed() {
				require.True(t, c.fetch(latency+" page."), latency)
				assert.True(t, m.isRunning(), latency)
			}
			assert.True(t, c.isClosed(), latency)
		})
	}
}
