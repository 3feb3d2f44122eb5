package gateway

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRun_LetsPausedDownloadFinish(t *testing.T) {
	t.Parallel()
	withTunnel(t, func(t *testing.T, l *lab, _ *testUpstream, c *client) {
		for range 5 {
			c.fetch("page.")
		}
		l.stop()
		assert.True(t, c.fetch("first 25s page."), "the first part has the size of a page")
		advance(5 * time.Second)
		assert.True(t, l.hasStopped())
	})
}

func TestRun_ServesOneMoreRequestOnKeepAliveConnection(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		busy, idle := l.client(), l.client()
		busy.request(protocolHTTP, site, "")
		idle.request(protocolHTTP, site, "")
		l.stop()
		advance(lastRequestWindow / 2)
		assert.Equal(t, http.StatusOK, busy.request(protocolHTTP, site, "").status)
		assert.True(t, busy.isClosed())
		advance(lastRequestWindow / 2)
		assert.True(t, l.hasStopped())
	})
}

func TestRun_ServesQueuedHTTP2StreamsUntilGraceEnds(t *testing.T) {
	t.Parallel()
	for path, served := range map[string]int{"/1s": 10, "/8s": 4} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.limitTokens(2)
			l.opts.Limits.ShutdownGrace = 20 * time.Second
			l.logArrivals()
			a := l.exits("a")[0]
			l.start(a)
			wait := l.http2Crawler("one").fetchAll(10, path)
			assert.Equal(t, 2, l.underWay(), "the others are queued")

			l.stop()
			advance(l.opts.Limits.ShutdownGrace)
			assert.True(t, l.hasStopped(), path)
			statuses := wait()
			assert.Equal(t, served, statuses[200], path)
			assert.Equal(t, 10-served, statuses[503]+statuses[0], "the others get 503, unless the close overtakes it")
			assert.Zero(t, l.underWay(), path)
			assert.Zero(t, a.open.Load(), path)
		})
	}
}

func TestRun_DoesNotWaitForIdleTunnels(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.start(l.upstream("a", scriptedSite))
		used := l.openTunnel("")
		assert.True(t, used.fetch("page."))
		l.openTunnel("")
		advance(10 * time.Second)
		l.rawTunnel(site + ":443")
		l.stop()
		advance(3 * time.Second)
		assert.True(t, l.hasStopped())
	})
}

func TestHandOver_ClosesNothingThatCouldLoseARequest(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		tunnels := l.upstream("a", scriptedSite)
		l.start(tunnels)
		busy, download := l.openTunnel(""), l.openTunnel("")
		tunnels.set(working)
		keepAlive := l.client()
		keepAlive.request(protocolHTTP, site, "")

		l.HandOver()
		assert.Less(t, busy.crawl("100ms page."), 5*time.Second)
		assert.True(t, download.fetch("first 2m rest."), "it outlasts shutdownGrace")
		assert.Equal(t, http.StatusOK, keepAlive.request(protocolHTTP, site, "").status)
		assert.True(t, keepAlive.isClosed())
		assert.False(t, l.hasStopped())
		_ = download.Close()
		advance(time.Second)
		assert.True(t, l.hasStopped())
	})
}

func TestHandOver_EndsWithAStopOrAfterAnHour(t *testing.T) {
	t.Parallel()
	for _, stop := range []bool{true, false} {
		withTunnel(t, func(t *testing.T, l *lab, _ *testUpstream, c *client) {
			c.send(strings.Repeat("more 1s ", 4000) + "\n")
			go c.rest()
			l.HandOver()
			if stop {
				advance(time.Minute)
				l.stop()
			} else {
				advance(maxHandOver)
			}
			advance(l.opts.Limits.ShutdownGrace - time.Second)
			assert.False(t, l.hasStopped())
			advance(2 * time.Second)
			assert.True(t, l.hasStopped())
		})
	}
}
