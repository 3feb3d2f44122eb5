package gateway

import (
	"encoding/json"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// The scoreboard has whole crawls through long pauses. These tests combine one with the gateway's other parts.

// pauseLab is a run at a site that answers /busy?N with Retry-After: N.
type pauseLab struct {
	*robotsLab
	port   *runport.Port
	client crawler
	pages  atomic.Int32 // that the site has been asked for
}

func simulatePause(t *testing.T, test func(*testing.T, *pauseLab)) {
	simulateRobots(t, func(t *testing.T, inner *robotsLab) {
		l := &pauseLab{robotsLab: inner}
		l.useSites(rulesOfInit)
		l.opts.Limits.SiteWait = 2 * time.Minute
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path != robots.Path {
				l.pages.Add(1)
			}
			if req.URL.Path == "/moved" {
				w.WriteHeader(http.StatusMultipleChoices)
			}
			if req.URL.Path == "/busy" {
				w.Header().Set("Retry-After", req.URL.RawQuery)
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}
		l.start(l.exits("a")...)
		l.startRun()
		test(t, l)
	})
}

func (l *pauseLab) startRun() {
	l.port = new(runport.Port)
	l.attachIntercepting(l.port)
	l.client = l.crawler(noLogin)
}

// beginPause has the site serve a page, and then ask for ten minutes. The crawler ignores that, and the gateway's 429
// too, which takes ten of those seconds.
func (l *pauseLab) beginPause() {
	require.Equal(l.t, http.StatusOK, l.client.get("/").status)
	require.Equal(l.t, http.StatusTooManyRequests, l.client.get("/busy?600").status)
	require.Equal(l.t, http.StatusTooManyRequests, l.client.get("/next").status)
}

// statusLater requests a URL in the background.
func (l *pauseLab) statusLater(address string) <-chan int {
	req, err := http.NewRequestWithContext(l.t.Context(), http.MethodGet, address, nil)
	require.NoError(l.t, err)
	status := make(chan int, 1)
	client := l.client
	go func() {
		defer close(status)
		if resp, err := client.Do(req); err == nil {
			_ = resp.Body.Close()
			status <- resp.StatusCode
		}
	}()
	return status
}

func TestLongPause_HoldsARequestThatAlsoNeedsRobots(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		l.beginPause()
		status := l.statusLater("https://news." + site + "/")
		advance(589 * time.Second)
		require.Empty(t, status)
		require.Equal(t, http.StatusOK, <-status)
	})
}

// restart replaces the gateway with one that has only its saved pauses, and the run's holds.
func (l *pauseLab) restart() {
	stored, err := json.Marshal(l.admission.SavePauses())
	require.NoError(l.t, err)
	holds := l.port.TakeHolds()
	l.stop()
	<-l.stopped

	l.lab = l.successor()
	l.buffered = true
	l.start(l.exits("b")...)
	var saved admission.SavedPauses
	require.NoError(l.t, json.Unmarshal(stored, &saved))
	l.admission.RestorePauses(saved)
	l.startRun()
	l.port.ResumeHolds(holds)
}

func TestLongPause_HoldsALaterRunUnlessTheSiteHasAskedForTooLong(t *testing.T) {
	t.Parallel()
	for seconds, want := range map[string]int{"900": http.StatusOK, "901": http.StatusTooManyRequests} {
		for _, beginLaterRun := range []func(*pauseLab){(*pauseLab).startRun, (*pauseLab).restart} {
			simulatePause(t, func(t *testing.T, l *pauseLab) {
				l.client.get("/busy?" + seconds)
				beginLaterRun(l)
				l.client.get("/").assertRefused(t, http.StatusTooManyRequests, "paused")
				require.Equal(t, want, l.client.get("/").status, seconds)
			})
		}
	}
}

func TestLongPause_HoldsAtOnceAfterARestart(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		l.beginPause()
		l.statusLater("https://" + site + "/")
		advance(time.Minute)
		l.restart()
		require.Equal(t, http.StatusOK, l.client.get("/").status)
		require.EqualValues(t, 3, l.pages.Load())
	})
}

func TestLongPause_HoldsNoRelayedTunnelOfALaterRun(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		l.beginPause()
		l.attach(new(runport.Port))
		for range 3 {
			_, got := l.relayed(site + ":443")
			require.Equal(t, http.StatusTooManyRequests, got.status)
		}
	})
}

func TestLongPause_TakesNeitherRobotsNorARedirectForAPage(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		require.Equal(t, http.StatusOK, l.client.get(robots.Path).status)
		require.Equal(t, http.StatusMultipleChoices, l.client.get("/moved").status)
		l.client.get("/busy?600")
		for range 3 {
			l.client.get("/").assertRefused(t, http.StatusTooManyRequests, "paused")
		}
	})
}

func TestLongPause_HoldsNoClientThatAsksToFail(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		l.beginPause()
		for range 3 {
			got := l.get("/", "Proxy-Connection: fail-on-pause\r\n")
			got.assertRefused(t, http.StatusTooManyRequests, "paused")
		}
	})
}

func TestLongPause_HoldsSeveralWorkersOnceOneRepeatsAPage(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		require.Equal(t, http.StatusOK, l.client.get("/").status)
		busy := l.statusLater("https://" + site + "/busy?600")
		advance(0)
		queued := l.statusLater("https://" + site + "/")
		advance(15 * time.Second)
		require.Equal(t, http.StatusTooManyRequests, <-busy)
		require.Len(t, queued, 1)
		require.Equal(t, http.StatusTooManyRequests, <-queued)

		require.Equal(t, http.StatusOK, l.client.get("/").status)
	})
}

func TestLongPause_DoesNotHoldForAQueueThatIsOnlyLong(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		l.useSites(`[{match: "*", rate: 0.001}]`)
		l.Reconfigure(l.opts.Settings)
		require.Equal(t, http.StatusOK, l.client.get("/").status)
		for range 3 {
			l.client.get("/").assertRefused(t, http.StatusTooManyRequests, "too many requests are waiting")
		}
	})
}

func TestLongPause_DoesNotHoldForASiteThatRobotsRedirectsTo(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		const other = "https://partner.invalid"
		require.Equal(t, http.StatusOK, l.client.get("/").status)
		require.Equal(t, http.StatusTooManyRequests, <-l.statusLater(other+"/busy?600"))
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			if req.Host == "news."+site && req.URL.Path == robots.Path {
				http.Redirect(w, req, other+"/files/robots.txt", http.StatusMovedPermanently)
			}
		}
		for range 3 {
			require.Equal(t, http.StatusTooManyRequests, <-l.statusLater("https://news."+site+"/"))
		}
	})
}

func TestLongPause_EndsAsAnyOtherWaitDoes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end    func(*pauseLab)
		status int
	}{
		"unpause": {func(l *pauseLab) { l.admission.Site(site, site).Unpause() }, http.StatusOK},
		"wind-down": {
			func(l *pauseLab) { l.port.WindDown(runlink.WindDown{Until: time.Now().Add(time.Minute)}) },
			http.StatusServiceUnavailable,
		},
	} {
		for _, host := range []string{site, "news." + site} { // the second still needs its robots.txt
			simulatePause(t, func(t *testing.T, l *pauseLab) {
				l.beginPause()
				status := l.statusLater("https://" + host + "/")
				advance(time.Minute)
				require.Empty(t, status)
				c.end(l)
				advance(5 * time.Second)
				require.Len(t, status, 1, name)
				require.Equal(t, c.status, <-status, name)
			})
		}
	}
}

func TestLongPause_KeepsHoldingWhileTheGatewayOrItsExitIsReplaced(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]func(*pauseLab){
		"gateway": func(l *pauseLab) { l.HandOver() },
		"exit": func(l *pauseLab) {
			l.setFleet()
			advance(time.Minute)
			l.setFleet(l.exits("b")...)
		},
	} {
		simulatePause(t, func(t *testing.T, l *pauseLab) {
			l.beginPause()
			status := l.statusLater("https://" + site + "/")
			advance(time.Minute)
			replace(l)
			require.Equal(t, http.StatusOK, <-status, name)
			require.EqualValues(t, 3, l.pages.Load(), name)
		})
	}
}

func TestLongPause_KeepsHoldingThroughAnEditButNotThroughADeny(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		l.beginPause()
		status := l.statusLater("https://" + site + "/")
		advance(3 * time.Minute)
		l.useSites(`[{match: "*", rate: 2}]`)
		l.Reconfigure(l.opts.Settings)
		advance(3 * time.Minute)
		require.Empty(t, status)

		l.useSites(`[{match: "*", deny: true}]`)
		l.Reconfigure(l.opts.Settings)
		require.Equal(t, http.StatusForbidden, <-status)
		require.EqualValues(t, 2, l.pages.Load())
	})
}

func TestIdleTimeout_CountsFromTheEndOfAHold(t *testing.T) {
	t.Parallel()
	simulatePause(t, func(t *testing.T, l *pauseLab) {
		l.beginPause()
		l.handler = func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() }
		status := l.statusLater("https://" + site + "/")
		advance(590*time.Second + l.opts.Limits.IdleTimeout - time.Second)
		require.Equal(t, 1, l.underWay())
		advance(2 * time.Second)
		require.Zero(t, l.underWay())
		require.Zero(t, <-status, "under a run, a timeout is a connection error")
	})
}
