package gateway

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestPause_IsTheSitesWishUnlessItFollowsBareServerErrors(t *testing.T) {
	t.Parallel()
	const asked = "the site has asked for fewer requests"
	for name, row := range map[string]struct {
		response, backoff string
		errorStatus       int
	}{
		"503":                  {"503 Down", "site", 503},
		"503 at each exit":     {"503 Down", "exit", 503},
		"503 with Retry-After": {"503 Down\r\nRetry-After: 60", "site", 0},
		"429":                  {"429 Slow", "site", 0},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(`[{match: "*", pauseStatus: [503], backoff: ` + row.backoff + `}]`)
				l.start(l.upstream("a", siteThat(func(string, *http.Request) string { return row.response })))
				port := new(runport.Port)
				end := l.attach(port)
				got := l.get("/", "")
				for got.status != http.StatusTooManyRequests || got.header.Get("Retry-After") == "" {
					got = l.get("/", "") // until the pause outlasts siteWait
				}

				details := asked
				warning := "has asked for a pause"
				if row.errorStatus != 0 {
					details = "has answered with server errors"
					warning = details
				}
				got.assertRefused(t, http.StatusTooManyRequests, details)
				l.get("/", failOnPause).assertRefused(t, http.StatusTooManyRequests, `details="`+asked)
				assert.Equal(t, row.errorStatus != 0, l.siteView().PausedAfterErrors)
				assert.Contains(t, l.awaitExit(new(runport.Port)).after(time.Second).warning, warning)

				traffic := end()
				assert.Contains(t, lossesOf(traffic),
					runlink.Loss{Miss: runlink.MissedInPause, Queue: runlink.QueueOfPause, ErrorStatus: row.errorStatus})
				counts := traffic.Sites[site]
				require.Positive(t, counts.Failures["rateLimited"], "the cause keeps its meaning")
				if row.errorStatus == 0 {
					assert.Empty(t, counts.PausingErrors)
				} else {
					assert.Equal(t, map[int]int64{503: counts.Failures["rateLimited"]}, counts.PausingErrors)
				}
			})
		})
	}
}

func TestSlowdown_AfterServerErrorsNamesThem(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 0.025, pauseStatus: [503]}]`)
		l.start(l.upstream("a", refusesFirst("503 Down")))
		end := l.attach(new(runport.Port))
		l.get("/", "")
		l.get("/", "").assertRefused(t, http.StatusTooManyRequests, "the site's server errors have slowed it")
		require.Contains(t, lossesOf(end()),
			runlink.Loss{Miss: runlink.MissedInPause, Queue: runlink.QueueOfSlowdown, ErrorStatus: 503})
	})
}
