package gateway

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/feedback"
)

const (
	failOnPause      = "Proxy-Connection: keep-alive, Fail-On-Pause\r\n"
	impatientConnect = "CONNECT " + site + ":443 HTTP/1.1\r\nHost: " + site + "\r\n" + failOnPause + "\r\n"
)

func TestFailOnPause_RefusesAtOnce(t *testing.T) {
	t.Parallel()
	for _, backoff := range []string{"site", "exit"} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(`[{match: "*", backoff: ` + backoff + `}]`)
			a := l.upstream("a", refusesFirst("429 \r\nRetry-After: 20"))
			l.start(a)
			l.get("/", failOnPause)
			for _, got := range []response{l.get("/", failOnPause), l.client().roundTrip(impatientConnect)} {
				got.assertRefused(t, http.StatusTooManyRequests, "the site has asked for fewer requests")
				require.Equal(t, "20", got.header.Get("Retry-After"), backoff)
			}

			advance(19 * time.Second)
			require.Equal(t, http.StatusOK, l.get("/", failOnPause).status, "the last second is waited out")
			require.Len(t, a.received(), 2)
			require.Empty(t, a.received()[1].Header["Proxy-Connection"])
		})
	}
}

func TestFailOnPause_EndsAWaitForTheRate(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 0.1}]`)
		l.start(l.upstream("a", working))
		l.get("/", "")
		time.AfterFunc(time.Second, func() { l.pauseSite(20 * time.Second) })
		require.Equal(t, "20", l.get("/", failOnPause).header.Get("Retry-After"))
	})
}

func TestFailOnPause_ClosesOnlyAUsedTunnel(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		tunnel := l.client()
		require.Equal(t, http.StatusOK, tunnel.roundTrip(impatientConnect).status)
		l.pauseSite(5 * time.Second)
		require.True(t, tunnel.echoes())
		l.pauseSite(5 * time.Second)
		require.False(t, tunnel.echoes())
	})
}

func TestFailOnPause_WaitsOutTheLastSecondInATunnel(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		tunnel := l.client()
		require.Equal(t, http.StatusOK, tunnel.roundTrip(impatientConnect).status)
		require.True(t, tunnel.echoes())
		l.pauseSite(5 * time.Second)
		advance(4 * time.Second)
		require.True(t, tunnel.echoes())
	})
}

func TestFailOnPause_IgnoresThePauseOfAnotherExit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 0.1, backoff: exit}]`)
		l.start(l.upstream("a", working))
		l.get("/", "")
		time.AfterFunc(time.Second, func() {
			limit := feedback.RateLimit{Domain: site, Exit: "203.0.113.9", At: time.Now(), RetryAfter: time.Minute}
			l.opts.Bans.TakeRateLimit(limit)
		})
		require.Equal(t, http.StatusOK, l.get("/", failOnPause).status)
	})
}
