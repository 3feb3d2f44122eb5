package gateway

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const pausingStatuses = `[{match: "*", banStatus: [451], pauseStatus: [503, 403]}, {match: shop.invalid, rate: 50}]`

func TestPauseStatus_PausesAndCountsLikeA429(t *testing.T) {
	t.Parallel()
	for refusal, pause := range map[string]time.Duration{
		"503 ":                   time.Second,
		"403 ":                   time.Second,
		"403 \r\nRetry-After: 7": 7 * time.Second,
	} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(pausingStatuses)
			l.start(l.upstream("a", refusesFirst(refusal)))
			l.get("/", "")
			require.Equal(t, outcomeCounts{"rateLimited": 1}, outcomesOf(l.siteView().Traffic), refusal)
			_, took := l.timed(protocolConnect, wwwHost, "")
			require.Equal(t, pause, took, refusal)
			_, took = l.timed(protocolHTTP, wwwHost, "")
			require.Equal(t, 500*time.Millisecond, took, refusal)
		})
	}
}

func TestPauseStatus_PausesAnInterceptedSite(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.useSites(pausingStatuses)
		l.handler = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }
		l.start(l.exits("a")...)
		crawler := l.crawler(intercepted)
		start := time.Now()
		for range 2 {
			require.Contains(t, crawler.get("/").header.Get("Proxy-Status"), `; pause-status="503 403"`)
		}
		require.Equal(t, time.Second, time.Since(start))
	})
}

func TestPauseStatus_OfRobotsTxtPausesTheSite(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, pauseStatus: [503]}]`)
		l.serveStatus(http.StatusServiceUnavailable)
		l.start(l.exits("a")...)
		l.get("/", "")
		require.NotZero(t, l.siteView().PausedUntil)
	})
}

func TestPauseStatus_IsNoEvidenceThatAnotherExitIsServed(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", banStatus: [451], retryBanned: true, pauseStatus: [403], backoff: none}]`)
		var refusals atomic.Int32
		l.start(l.upstreams(siteThat(func(exit string, _ *http.Request) string {
			if exit == "a" {
				refusals.Add(1)
				return "451 "
			}
			return "403 "
		}), "a", "b")...)
		for range 6 * lossesToBan {
			l.get("/", "")
			advance(time.Second)
		}
		require.Empty(t, l.opts.Bans.List().Items)
		require.Greater(t, int(refusals.Load()), lossesToBan)
	})
}

func TestPauseStatus_ReachesTheClientOfATunnelAfterAnEdit(t *testing.T) {
	t.Parallel()
	withTunnel(t, func(t *testing.T, l *lab, _ *testUpstream, c *client) {
		require.NotContains(t, l.request(protocolConnect, site, "").header.Get("Proxy-Status"), "pause-status")
		l.editSites(`[{match: "*", pauseStatus: [503]}]`)
		require.Less(t, c.crawl("100ms page."), 5*time.Second)
		require.Contains(t, l.request(protocolConnect, site, "").header.Get("Proxy-Status"), `; pause-status="503"`)
		require.GreaterOrEqual(t, l.openTunnel("").crawl("100ms page."), time.Minute)
	})
}
