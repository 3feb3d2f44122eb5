package gateway

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

const rateOfOne = `[{match: "*", rate: 1, assetRate: 10}]`

// takesAsAsked is a site that answers a path such as /8s after that time. A query such as ?500 gives the status.
var takesAsAsked = httpProxy(func(_ *testUpstream, c net.Conn, req *http.Request) {
	_, _ = io.Copy(io.Discard, req.Body)
	took, _ := time.ParseDuration(strings.TrimPrefix(req.URL.Path, "/"))
	<-time.After(took)
	status := req.URL.RawQuery
	if status == "" {
		status = "200"
	}
	_, _ = fmt.Fprintf(c, "HTTP/1.1 %s X\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", status)
})

func startWithTimedSite(l *lab, rules string) {
	l.useSites(rules)
	l.start(l.upstream("a", takesAsAsked))
}

func (l *lab) getEach(paths ...string) {
	for _, path := range paths {
		l.get(path, "")
	}
}

// getAtOnce returns the simulated time that n requests need together.
func (l *lab) getAtOnce(n int, path string) time.Duration {
	start := time.Now()
	var clients sync.WaitGroup
	for range n {
		clients.Go(func() { l.get(path, "") })
	}
	clients.Wait()
	return time.Since(start)
}

func (l *lab) requireRate(want float64, source v1.RateSource) {
	l.t.Helper()
	view := l.siteView()
	require.InDelta(l.t, want, view.RateLimit, 0.001)
	require.Equal(l.t, source, view.RateLimitSource)
}

func TestResponseTime_LowersTheRateInProportionToItsMedian(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		paths string
		rate  float64
	}{
		"two seconds":      {"/2s /2s /2s /2s /2s", 1},
		"two exports":      {"/50s /0s /50s /0s", 1},
		"eight seconds":    {"/8s /8s /8s", 0.25},
		"mixed":            {"/4s /0s /40s /0s /8s", 0.5},
		"slow errors":      {"/8s?500 /8s?500 /8s?500", 0.25},
		"quick errors":     {"/8s /8s /8s /0s?500 /0s?500 /0s?500", 0.25},
		"quick again":      {"/8s /8s /8s /8s /8s /0s /0s /0s?404", 1},
		"beyond the limit": {"/200s /200s /200s", 1.0 / 80},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.opts.Limits.SiteWait = time.Hour
				startWithTimedSite(l, rateOfOne)
				l.getEach(strings.Fields(row.paths)...)
				require.InDelta(t, row.rate, l.siteView().RateLimit, 0.001)
			})
		})
	}
}

func TestResponseTime_SpacesRequestsAndHoldsNoPlace(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		startWithTimedSite(l, rateOfOne)
		l.getEach("/8s", "/8s", "/8s")
		l.requireRate(0.25, v1.RateSourceResponseTime)
		require.Equal(t, (3*4+8)*time.Second, l.getAtOnce(4, "/8s"))
		require.Equal(t, 3*time.Second, l.getAtOnce(4, "/0s"), "a quick response lets the next request go")
		l.requireRate(1, v1.RateSourceRule)
	})
}

func TestResponseTime_OfRepeatedLongPollsHoldsBackNoOtherPath(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		startWithTimedSite(l, rateOfOne)
		var pollers sync.WaitGroup
		for _, path := range []string{"/20s", "/20s", "/21s", "/21s"} {
			pollers.Go(func() { l.getEach(slices.Repeat([]string{path}, 5)...) })
		}
		advance(100 * time.Second)
		require.Equal(t, v1.RateSourceResponseTime, l.siteView().RateLimitSource)
		require.LessOrEqual(t, l.getAtOnce(1, "/0s"), 2*time.Second)
		pollers.Wait()
	})
}

func TestResponseTime_OfThreePathsHoldsBackAll(t *testing.T) {
	t.Parallel()
	for paths, spacing := range map[string]time.Duration{
		"/8s /8.0s /8.00s": 4 * time.Second,
		"/8s /8.0s /8s":    time.Second,
	} {
		simulate(t, func(t *testing.T, l *lab) {
			startWithTimedSite(l, rateOfOne)
			l.getEach(strings.Fields(paths)...)
			require.Equal(t, spacing+9*time.Second, l.getAtOnce(2, "/9s"), paths)
		})
	}
}

func TestResponseTime_StillAppliesAfterAPauseAndAnOutage(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(rateOfOne)
		exit := l.upstream("a", takesAsAsked)
		l.start(exit)
		l.getEach("/8s", "/8s", "/8s")

		// After the pause, the site gets one request at a time for as long again.
		l.pauseSite(5 * time.Second)
		require.Equal(t, (5+5+2*4+8)*time.Second, l.getAtOnce(4, "/8s"))

		l.setReachable(exit, false)
		time.AfterFunc(10*time.Second, func() { l.setReachable(exit, true) })
		require.GreaterOrEqual(t, l.getAtOnce(4, "/8s"), (10+3*4+8)*time.Second)
		require.Len(t, exit.received(), 3+4+4, "no request is lost")
	})
}

func TestResponseTime_OfAWebSocketEndsWithItsHandshake(t *testing.T) {
	t.Parallel()
	const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
	for handshake, rate := range map[time.Duration]float64{0: 1, 8 * time.Second: 0.25} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(rateOfOne)
			l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
				<-time.After(handshake)
				_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade)
				_, _ = io.Copy(c, c)
			})))
			var sockets []*client
			for range 5 {
				socket := l.client()
				got := socket.roundTrip("GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n" + upgrade)
				require.Equal(t, http.StatusSwitchingProtocols, got.status)
				sockets = append(sockets, socket)
			}

			advance(30 * time.Second)
			for _, socket := range sockets {
				require.True(t, socket.echoes())
				require.NoError(t, socket.Close())
			}
			advance(time.Second)
			require.InDelta(t, rate, l.siteView().RateLimit, 0.001)
		})
	}
}

func TestResponseTime_AppliesWhileTemporalIsDown(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		startWithTimedSite(l, rateOfOne)
		l.fleet.Store(&fleetview.State{Snapshot: l.fleet.Load().Snapshot, Age: time.Minute, Stale: true})
		l.getEach("/8s", "/8s", "/8s")
		require.Equal(t, (3*4+8)*time.Second, l.getAtOnce(4, "/8s"))
	})
}

func TestResponseTime_ReleasesWaitingRequestsAfterAnEdit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		startWithTimedSite(l, rateOfOne)
		l.getEach("/8s", "/8s", "/8s")
		time.AfterFunc(time.Second/2, func() { l.editSites(`[{match: "*", rate: 1, backoff: none}]`) })
		require.Equal(t, (3+8)*time.Second, l.getAtOnce(4, "/8s"))
	})
}

func TestResponseTime_IsForgottenAfterTenIdleMinutes(t *testing.T) {
	t.Parallel()
	simulate(t, func(_ *testing.T, l *lab) {
		startWithTimedSite(l, rateOfOne)
		l.getEach("/8s", "/8s", "/8s")
		advance(9 * time.Minute)
		l.requireRate(0.25, v1.RateSourceResponseTime)
		advance(time.Minute)
		l.getEach("/8s")
		l.requireRate(1, v1.RateSourceRule)
	})
}

func TestResponseTime_NeedsARateAndYieldsToTheRule(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{"rate: 1, concurrency: 8", "rate: 1, backoff: none", "backoff: site"} {
		simulate(t, func(t *testing.T, l *lab) {
			l.opts.Limits.SiteRate = 1
			startWithTimedSite(l, `[{match: "*", `+fields+`}]`)
			l.getEach("/8s", "/8s", "/8s")
			require.Equal(t, (3+8)*time.Second, l.getAtOnce(4, "/8s"), fields)
		})
	}
}

func TestResponseTime_CountsRequestsThatAreNeverAnswered(t *testing.T) {
	t.Parallel()
	simulate(t, func(_ *testing.T, l *lab) {
		l.useSites(rateOfOne)
		l.start(l.upstream("a", hangs))
		for range 3 {
			l.requestAndLeave(site, 8*time.Second)
			advance(time.Millisecond)
		}
		l.requireRate(0.25, v1.RateSourceResponseTime)
	})
}

func TestResponseTime_LeavesOutWhatIsNotTheSites(t *testing.T) {
	t.Parallel()
	late := func(b behaviour) behaviour {
		return func(u *testUpstream, c net.Conn) {
			<-time.After(4 * time.Second)
			b(u, c)
		}
	}
	t.Run("the queue", func(t *testing.T) {
		simulate(t, func(_ *testing.T, l *lab) {
			startWithTimedSite(l, rateOfOne)
			l.getAtOnce(20, "/1s")
			l.requireRate(1, v1.RateSourceRule)
		})
	})
	t.Run("the way to the site", func(t *testing.T) {
		simulateTLS(t, func(t *testing.T, l *tlsLab) {
			l.useSites(rateOfOne)
			exits := l.exits("a", "b", "c", "d", "e")
			for _, u := range exits {
				u.set(late(l.tunnelsToSite(u.Metadata.Name)))
			}
			l.start(exits...)
			require.Len(t, l.crawler(intercepted).countExits(len(exits)), len(exits))
			l.requireRate(1, v1.RateSourceRule)
		})
	})
	for name, exit := range map[string]behaviour{
		"a silent exit":               silent,
		"a site that is not reached":  late(squidError(503, "ERR_CONNECT_FAIL")),
		"an exit that refuses to try": late(squidError(403, "ERR_ACCESS_DENIED")),
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(rateOfOne)
				l.start(l.upstreams(exit, "a", "b", "c")...)
				require.GreaterOrEqual(t, l.get("/", "").status, http.StatusBadRequest)
				l.requireRate(1, v1.RateSourceRule)
			})
		})
	}
}

func TestResponseTime_BeginsAtTheEndOfAnUpload(t *testing.T) {
	t.Parallel()
	for path, rate := range map[string]float64{"/0s": 1, "/4s": 0.5} {
		simulate(t, func(t *testing.T, l *lab) {
			startWithTimedSite(l, rateOfOne)
			for range 3 {
				c := l.client()
				c.send(fmt.Sprintf("POST http://%s%s HTTP/1.1\r\nHost: %[1]s\r\nContent-Length: 2\r\n\r\na", site, path))
				advance(10 * time.Second)
				require.Equal(t, http.StatusOK, c.roundTrip("b").status)
			}
			require.InDelta(t, rate, l.siteView().RateLimit, 0.001)
		})
	}
}

func TestResponseTime_JudgesAssetsApartFromPages(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		startWithTimedSite(l, rateOfOne)
		for range 3 {
			l.get("/8s", "")
			for range 5 {
				l.getAs("image", site, "/0s")
			}
		}
		l.requireRate(0.25, v1.RateSourceResponseTime)
		require.InDelta(t, 10, l.siteView().AssetRateLimit, 0.001)

		for range 3 {
			l.getAs("image", site, "/4s")
		}
		require.InDelta(t, 5, l.siteView().AssetRateLimit, 0.001)
	})
}

func TestResponseTime_DoesNotHoldUpTunnels(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(rateOfOne)
		exit := l.upstream("a", takesAsAsked)
		l.start(exit)
		l.getEach("/8s", "/8s", "/8s")
		exit.set(working)
		l.exit("")
		_, took := l.timed(protocolConnect, site, "")
		require.Equal(t, time.Second, took)
	})
}

func TestResponseTime_IsToldUntilTheRuleHasAConcurrency(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		startWithTimedSite(l, rateOfOne)
		port := new(runport.Port)
		go l.NoteSlowdowns(t.Context(), port)
		l.getEach("/8s", "/8s", "/8s")
		l.getAtOnce(4, "/8s")
		require.Empty(t, l.problemsOfKind(v1.ProblemSiteSlowed), "it has only just begun")

		for range 3 {
			l.getAtOnce(4, "/8s")
		}
		l.requireProblem(`is slowed to one request every 4s, from 1/s.* 8s to answer.*concurrency`)
		require.InDelta(t, 8, port.Take().Slowdowns[site].ResponseSeconds, 0.001)

		l.editSites(`[{match: "*", rate: 1, concurrency: 8}]`)
		require.Empty(t, l.problemsOfKind(v1.ProblemSiteSlowed))
		l.requireRate(1, v1.RateSourceRule)
	})
}

func TestResponseTime_IsToldOnlyToTokensThatSeeTheSite(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		startWithTimedSite(l, rateOfOne)
		l.getEach("/8s", "/8s", "/8s")
		l.getAtOnce(4, "/8s")

		l.useTokens("all: scopes: [gateway]", "other: scopes: [gateway], sites: [other.invalid]")
		require.Contains(t, l.slowedByResponseTime(l.opts.Tokens.Named("all")), site)
		require.Empty(t, l.slowedByResponseTime(l.opts.Tokens.Named("other")))
	})
}

func TestResponseTime_IsNotToldIfItCostsTheCrawlLittle(t *testing.T) {
	t.Parallel()
	for path, atOnce := range map[string]int{"/8s": 1, "/2.4s": 8} {
		simulate(t, func(t *testing.T, l *lab) {
			startWithTimedSite(l, rateOfOne)
			for range 20 {
				l.getAtOnce(atOnce, path)
			}
			require.Equal(t, v1.RateSourceResponseTime, l.siteView().RateLimitSource)
			require.Empty(t, l.problemsOfKind(v1.ProblemSiteSlowed), path)
		})
	}
}

func TestResponseTime_ThatComesAndGoesIsToldToARunIfItIsFrequent(t *testing.T) {
	t.Parallel()
	for slowShare, isTold := range map[float64]bool{0.5: true, 0.1: false} {
		simulate(t, func(t *testing.T, l *lab) {
			startWithTimedSite(l, `[{match: "*", rate: 10}]`)
			port := new(runport.Port)
			go l.NoteSlowdowns(t.Context(), port)

			random := rand.New(rand.NewPCG(1, 2))
			paths := make(chan string)
			var clients sync.WaitGroup
			for range 50 {
				clients.Go(func() {
					for path := range paths {
						l.get(path, "")
					}
				})
			}
			for i := range 2500 {
				took := time.Duration(i) * time.Microsecond // each path is new
				if random.Float64() < slowShare {
					took += 6 * time.Second
				}
				paths <- fmt.Sprintf("/%dus", took.Microseconds())
			}
			close(paths)
			clients.Wait()

			require.Equal(t, isTold, port.Take().Slowdowns[site] != nil, "with a share of %v slow", slowShare)
		})
	}
}

func TestResponseTime_IsNamedToARequestThatGetsNoTurn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		startWithTimedSite(l, rateOfOne)
		end := l.attach(new(runport.Port))
		l.getEach("/8s", "/8s", "/8s")
		responses := make([]response, 20)
		var clients sync.WaitGroup
		for i := range responses {
			clients.Go(func() { responses[i] = l.get("/8s", "") })
		}
		clients.Wait()
		require.Contains(t, fmt.Sprint(responses), "response time has lowered its rate")
		require.NotContains(t, fmt.Sprint(responses), "raise its limits")
		require.Regexp(t, `Retry-After:\[4\d\]`, fmt.Sprint(responses), "the time that the queue needs")
		require.Equal(t, runlink.QueueOfResponseTime, lossesOf(end())[0].Queue)
	})
}

func TestResponseTime_SurvivesARestart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		dir := t.TempDir()
		l.useSites(rateOfOne)
		exit := l.upstream("a", takesAsAsked)
		l.start(exit)
		_, stop := l.keepState(dir)
		l.getEach("/8s", "/8s", "/8s")
		stop()

		next := l.successor()
		next.start(exit)
		next.keepState(dir)
		require.Equal(t, (3*4+8)*time.Second, next.getAtOnce(4, "/8s"))
	})
}
