package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/feedback"
)

const (
	pausesOnly    = `[{match: "*"}]`
	limitedPause  = 2 * time.Second
	limitedGap    = 3 * time.Second
	limitedCrawl  = 5 * time.Minute
	clientLatency = 10 * time.Millisecond
)

// limitedSite allows one request in limitedGap, with a burst of two more. It refuses others for limitedPause.
type limitedSite struct {
	mu        sync.Mutex
	emptyAt   time.Time
	refusedAt time.Time
	siteCounts
}

type siteCounts struct{ served, refused, duringPause int }

func (s *limitedSite) refusal(string, *http.Request) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	// A request that follows a refusal within clientLatency was already under way.
	if since := now.Sub(s.refusedAt); since >= clientLatency && since < limitedPause {
		s.duringPause++
	}
	s.emptyAt = timing.Latest(s.emptyAt, now)
	if s.emptyAt.Sub(now) > 2*limitedGap {
		s.refused++
		s.refusedAt = now
		return fmt.Sprint("429 \r\nRetry-After: ", limitedPause.Seconds())
	}
	s.emptyAt = s.emptyAt.Add(limitedGap)
	s.served++
	return ""
}

// take returns the counts since the previous call.
func (s *limitedSite) take() (counts siteCounts) {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts, s.siteCounts = s.siteCounts, siteCounts{}
	return counts
}

// useSite gives the gateways that start later some rules, the default sharedRate, and one exit to a site.
func (p *peerLab) useSite(rules string, site behaviour) {
	p.first.useSites(rules)
	p.first.opts.SharedRate = true
	p.first.opts.Limits.SiteWait = 2 * time.Minute
	p.exits = p.exits[:1]
	p.exits[0].set(site)
}

func (p *peerLab) useLimitedSite(rules string) *limitedSite {
	s := new(limitedSite)
	p.useSite(rules, siteThat(s.refusal))
	return s
}

var lastPage atomic.Int64

// crawlThrough keeps one request for a new page waiting at each gateway, and returns how many each has had served.
func crawlThrough(d time.Duration, gateways ...*lab) []int {
	end := time.Now().Add(d)
	served := make([]int, len(gateways))
	var clients sync.WaitGroup
	for i, l := range gateways {
		clients.Go(func() {
			for time.Now().Before(end) {
				<-time.After(clientLatency + time.Duration(i)*time.Millisecond)
				if l.get(fmt.Sprint("/", lastPage.Add(1)), "").status == http.StatusOK {
					served[i]++
				}
			}
		})
	}
	clients.Wait()
	return served
}

func TestPeers_SlowDownAsOneGatewayDoes(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for name, c := range map[string]struct {
		rules      string
		isUnshared bool
		temporal   bool
	}{
		"a rate":        {rules: rateOfOne},
		"with Temporal": {rules: rateOfOne, temporal: true},
		"a rate each":   {rules: rateOfOne, isUnshared: true},
		"no rate":       {rules: pausesOnly},
		"backoff exit":  {rules: `[{match: "*", rate: 1, backoff: exit}]`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			crawl := func(count int) (counts siteCounts, byGateway []int) {
				simulatePeers(t, func(t *testing.T, p *peerLab) {
					site := p.useLimitedSite(c.rules)
					p.first.opts.SharedRate = !c.isUnshared
					if c.temporal {
						p.temporal = new(banList)
					}
					a, b, c := p.startAll()
					byGateway = crawlThrough(limitedCrawl, []*lab{a, b, c}[:count]...)
					counts = site.take()
					view := a.siteView()
					if view.RateLimitSource == v1.RateSourceSlowdown {
						require.True(t, view.RateLimitShared, "or the API would add up the gateways' rates")
					}
				})
				return counts, byGateway
			}
			one, _ := crawl(1)
			three, byGateway := crawl(3)
			t.Logf("one gateway: %+v; three: %+v, %v", one, three, byGateway)
			require.Positive(t, one.refused)
			require.LessOrEqual(t, float64(three.refused), 1.25*float64(one.refused)+3)
			require.GreaterOrEqual(t, float64(three.served), 0.85*float64(one.served))
			require.Zero(t, three.duringPause)
			require.Greater(t, slices.Min(byGateway), three.served/20, "each gateway gets its turns")
		})
	}
}

func TestPeers_ObeyAPauseOfOneSecond(t *testing.T) {
	t.Parallel()
	for _, rules := range []string{pausesOnly, `[{match: "*", rate: 100}]`, `[{match: "*", backoff: exit}]`} {
		simulatePeers(t, func(t *testing.T, p *peerLab) {
			p.useSite(rules, refusesFirst("429 \r\nRetry-After: 1"))
			a, b, _ := p.startAll()
			a.get("/", "")
			advance(clientLatency)
			require.GreaterOrEqual(t, b.getAtOnce(1, "/"), time.Second-clientLatency, rules)
			require.Contains(t, b.logs.String(), "pausing at a site's request")
		})
	}
}

func TestPeers_ThatHaveTurnedPausesOffIgnoreAPause(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		p.useSite(pausesOnly, refusesFirst("429 \r\nRetry-After: 60"))
		a := p.start(0)
		p.first.useSites(`[{match: "*", backoff: none}]`)
		b := p.start(1)
		advance(5 * time.Second)
		a.get("/", "")
		advance(newsTime)
		require.Zero(t, b.getAtOnce(1, "/"))
	})
}

// A report without a Retry-After leaves the length of the pause to each gateway.
func TestPeers_ThatCarryNothingPauseNoLonger(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for _, onlyTemporal := range []bool{false, true} {
		simulatePeers(t, func(t *testing.T, p *peerLab) {
			p.useSite(rateOfOne, working)
			p.temporal = new(banList)
			carrier, idle, _ := p.startAll()
			if onlyTemporal {
				p.cutLinks([2]int{0, 1}, [2]int{0, 2})
			}
			pausedUntil := func(l *lab) time.Time { return l.admission.Pauses()[site][""] }
			for range 20 {
				carrier.getEach("/", "/")
				carrier.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: site, At: time.Now()})
				until := pausedUntil(carrier)
				require.Equal(t, time.Second, time.Until(until))
				for range 30 {
					advance(100 * time.Millisecond)
					require.False(t, pausedUntil(idle).After(until.Add(clientLatency)), "only Temporal: %v", onlyTemporal)
				}
			}
		})
	}
}

func TestPeers_KeepASlowdownThroughARollingRestart(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		site := p.useLimitedSite(rateOfOne)
		a, b, c := p.startAll()
		gateways := []*lab{a, b, c}
		crawlThrough(2*time.Minute, gateways...)
		advance(limitedPause)
		before := a.siteView().RateLimit
		require.Less(t, before, 0.5)

		for i, l := range gateways {
			l.stopAndWait()
			gateways[i] = p.start(i)
			advance(newsTime)
		}
		for _, l := range gateways {
			require.Equal(t, v1.RateSourceSlowdown, l.siteView().RateLimitSource)
			require.InEpsilon(t, before, l.siteView().RateLimit, 0.1)
		}
		site.take()
		crawlThrough(20*time.Second, gateways...)
		got := site.take()
		require.LessOrEqual(t, got.served+got.refused, 20/2+len(gateways), "with the requests that were left waiting")
	})
}

func TestPeers_KeepASlowdownWhileOneIsOutOfReach(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		site := p.useLimitedSite(rateOfOne)
		a, b, c := p.startAll()
		crawlThrough(2*time.Minute, a, b, c)
		p.cutLinks([2]int{0, 2}, [2]int{1, 2})
		site.take()
		crawlThrough(limitedCrawl, a, b)
		got := site.take()
		require.Greater(t, float64(got.served), 0.85*float64(limitedCrawl/limitedGap))
		require.Less(t, got.refused, got.served/10)

		p.cutLinks()
		advance(newsTime)
		require.InEpsilon(t, a.siteView().RateLimit, c.siteView().RateLimit, 0.01, "it has caught up")
	})
}

func TestPeers_UnpauseEndsTheSlowdownOfAll(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(_ *testing.T, p *peerLab) {
		p.useLimitedSite(rateOfOne)
		a, b, c := p.startAll()
		crawlThrough(2*time.Minute, a, b, c)
		p.exits[0].set(working)
		b.Unpause(site)
		crawlThrough(10*time.Second, a, b, c)
		for _, l := range []*lab{a, b, c} {
			l.requireRate(1, v1.RateSourceRule)
		}
	})
}

func TestPeers_JudgeASlowSiteByAllItsResponses(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		p.useSite(rateOfOne, takesAsAsked)
		a, b, c := p.startAll()
		gateways := []*lab{a, b, c}
		timeOfOneEach := func(path string) time.Duration {
			start := time.Now()
			var clients sync.WaitGroup
			for _, l := range gateways {
				clients.Go(func() { l.get(path, "") })
			}
			clients.Wait()
			return time.Since(start)
		}
		for _, l := range gateways {
			l.get("/8s", "")
		}
		advance(clientLatency)
		require.GreaterOrEqual(t, timeOfOneEach("/8s"), 2*4*time.Second+8*time.Second)

		a.stopAndWait()
		gateways[0] = p.start(0)
		advance(10 * time.Second)
		require.GreaterOrEqual(t, timeOfOneEach("/8s"), 2*4*time.Second+8*time.Second, "after a restart")

		b.getEach("/0s", "/0s", "/0s")
		advance(10 * time.Second)
		require.Less(t, timeOfOneEach("/8s"), 3*time.Second+8*time.Second, "once it is quick again")
	})
}

func TestPeers_FollowAQuickResponseAtTheRulesRate(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		p.useSite(rateOfOne, takesAsAsked)
		a, b, c := p.startAll()
		a.getEach("/20s", "/21s", "/22s", "/23s", "/24s")
		b.get("/1ms", "")
		for _, l := range []*lab{c, a, b, c} {
			advance(clientLatency)
			require.Less(t, l.getAtOnce(1, "/1ms"), 2*time.Second)
		}
	})
}

func TestPeers_ThatHaveJustStartedSendNothingDuringAPause(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		p.useSite(pausesOnly, refusesFirst("429 \r\nRetry-After: 600"))
		a, b, _ := p.startAll()
		a.get("/", "")
		b.stopAndWait()
		advance(time.Second / 2)
		b = p.start(1)
		require.False(t, b.Ready())
		b.get("/", "")
		require.Len(t, p.exits[0].received(), 1)
		require.True(t, b.Ready())
	})
}
