package gateway

import (
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

const (
	apiHost = "api." + site
	wwwHost = "www." + site
)

// withSubdomain returns a rule for the site and one for apiHost.
func withSubdomain(parent, subdomain string) string {
	return fmt.Sprintf("[{match: %s, %s}, {match: %s, %s}]", site, parent, apiHost, subdomain)
}

func TestSubdomain_KeepsItsOwnRateAndLeavesTheRestToItsParent(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(withSubdomain("rate: 10", "rate: 30/min"))
		l.start()
		log := crawlHosts([]*lab{l}, []string{apiHost, wwwHost}, time.Millisecond, 20*time.Second)
		requireRate(t, log.of(apiHost), 0.5, "the subdomain")
		requireRate(t, log.of(apiHost, wwwHost), 10, "the site")
		require.Len(t, log.of(apiHost), 10)
		require.Len(t, log.of(wwwHost), 190)
	})
}

func TestSubdomain_HoldsUpNoOtherHostAtAPeer(t *testing.T) {
	t.Parallel()
	// Held up by the subdomain, the other host would get about 10 requests. Peers lose part of a rate between windows.
	for parent, least := range map[string]int{"rate: 10": 60, "rate: 0": 1000, "concurrency: 6": 1000} {
		simulate(t, func(t *testing.T, l *lab) {
			gateways := []*lab{l, l.startWithPeer()}
			for _, g := range gateways {
				g.opts.Limits = DefaultLimits()
				g.editSites(withSubdomain(parent, "rate: 20/min"))
			}
			log := crawlHosts(gateways, []string{apiHost, wwwHost}, 200*time.Millisecond, 30*time.Second)
			requireRate(t, log.of(apiHost), 1.0/3, parent)
			require.GreaterOrEqual(t, len(log.of(apiHost)), 7, parent)
			require.GreaterOrEqual(t, len(log.of(wwwHost)), least, parent)
		})
	}
}

func TestSubdomain_LeavesOnlyTheLimitThatItRaises(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(withSubdomain("rate: 1, concurrency: 3", "rate: 20"))
		l.start()
		log := crawlHosts([]*lab{l}, []string{apiHost, wwwHost}, 500*time.Millisecond, 20*time.Second)
		require.Equal(t, 3, mostAtOnce(log.of(apiHost, wwwHost)))
		require.Greater(t, len(log.of(apiHost)), 80)

		l.editSites(withSubdomain("rate: 4, concurrency: 1", "concurrency: 3"))
		log = crawlHosts([]*lab{l}, []string{apiHost, wwwHost}, 2*time.Second, 20*time.Second)
		requireRate(t, log.of(apiHost, wwwHost), 4, "the site")
		require.Equal(t, 4, mostAtOnce(log.of(apiHost, wwwHost)))
	})
}

func TestSubdomain_SharesThePauseUnlessItAllowsMore(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		parent, subdomain string
		shares            bool
	}{
		{"rate: 4", "rate: 3", true},
		{"rate: 4", "rate: 240/min", true},
		{"rate: 4", "concurrency: 2", true},
		{"rate: 0", "rate: 100", true},
		{"rate: 4", "backoff: site", true},
		{"backoff: exit", "rate: 3", true},
		{"backoff: exit", "backoff: site", true},
		{"rate: 4", "rate: 5", false},
		{"rate: 4", "rate: 0", false},
		{"concurrency: 2", "rate: 9, concurrency: 3", false},
		{"rate: 4", "backoff: exit", false},
		{"rate: 4", "backoff: none", false},
		{"backoff: none", "backoff: site", false},
	} {
		for refusing, other := range map[string]string{apiHost: wwwHost, wwwHost: apiHost} {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(withSubdomain(c.parent, c.subdomain))
				l.start(l.upstream("a", refusesFirst("429 \r\nRetry-After: 20")))
				l.request(protocolHTTP, refusing, "")
				var waiting sync.WaitGroup
				defer waiting.Wait()
				if !c.shares { // its place at the head of the line must not stop the other host
					waiting.Go(func() { l.request(protocolHTTP, refusing, "") })
				}
				advance(time.Second)
				_, took := l.timed(protocolConnect, other, "")
				if !c.shares {
					assert.Zero(t, took, "%v, refused by %s", c, refusing)
					return
				}
				assert.Equal(t, 19*time.Second, took, "%v, refused by %s", c, refusing)
				_, took = l.timed(protocolHTTP, other, "")
				want := 500 * time.Millisecond
				if refusing == apiHost && c.subdomain == "rate: 3" {
					want = 2 * time.Second / 3 // half the rate
				}
				assert.Equal(t, want, took, "the slowdown of %v, refused by %s", c, refusing)
			})
		}
	}
}

func TestSubdomain_ThatIsASiteLearnsOfItsPauseWhileItWaits(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(withSubdomain("rate: 1/min", "rate: 3/min"))
		l.start(l.upstream("a", working))
		l.request(protocolHTTP, apiHost, "")
		pause := func() {
			l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: apiHost, At: time.Now(), RetryAfter: 10 * time.Minute})
		}
		time.AfterFunc(15*time.Second, pause)
		got, took := l.timed(protocolHTTP, apiHost, "")
		require.Equal(t, "600", got.header.Get("Retry-After"))
		require.Equal(t, 15*time.Second, took)

		advance(time.Minute)
		time.AfterFunc(time.Second, func() { l.Unpause(apiHost) })
		_, took = l.timed(protocolHTTP, apiHost, "")
		require.Equal(t, time.Second, took)
	})
}

func TestSubdomain_CountsTheRequestsInItsTunnels(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(withSubdomain("rate: 1", "rate: 30/min"))
		l.start(l.upstream("a", working))
		tunnel := l.client()
		tunnel.request(protocolConnect, apiHost, "")
		require.True(t, tunnel.echoes())
		start := time.Now()
		require.True(t, tunnel.echoes())
		require.Equal(t, 2*time.Second, time.Since(start))
		_, took := l.timed(protocolHTTP, wwwHost, "")
		require.Equal(t, time.Second, took)
	})
}

func TestSubdomain_GetsRoomOnlyFromATunnelThatIsInItsWay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		subdomain string
		yields    bool
	}{
		"the parent's concurrency": {"concurrency: 1, rate: 5", true},
		"its own rate":             {"concurrency: 1, rate: 1/min", false},
		"its own concurrency":      {"concurrency: 2", false},
	} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(withSubdomain("concurrency: 1", c.subdomain))
			l.start(l.upstream("a", working))
			l.request(protocolHTTP, apiHost, "")
			idle := l.openTunnel("")
			require.True(t, idle.echoes())
			l.request(protocolHTTP, apiHost, "")
			require.Equal(t, c.yields, !idle.echoes(), name)
		})
	}
}

func TestSubdomain_AddsUpWithCrawlDelayAndInterception(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(withSubdomain("rate: 2, robots: obey", "rate: 1"))
		l.serveFile(func(w http.ResponseWriter, req *http.Request) {
			if strings.HasPrefix(req.Host, "slow.") {
				_, _ = fmt.Fprint(w, "User-agent: *\nCrawl-delay: 4\n")
			}
		})
		l.start(l.exits("a")...)
		hosts := []string{"slow." + apiHost, apiHost, wwwHost}
		var workers sync.WaitGroup
		for _, host := range hosts {
			crawler := l.crawler(intercepted)
			workers.Go(func() {
				for range 6 {
					req := crawler.newRequest(http.MethodGet, "/page", nil)
					req.Host = host
					req.URL.Host = host
					assert.Equal(t, http.StatusOK, crawler.do(req).status)
				}
			})
		}
		workers.Wait()
		log := new(siteLog)
		for _, v := range l.visitsTo("") {
			host, path, _ := strings.Cut(strings.TrimPrefix(v.url, "https://"), "/")
			if path == "robots.txt" && host == hosts[0] { // its delay was not known yet
				host = apiHost
			}
			log.entries = append(log.entries, logEntry{host: host, from: v.at})
		}
		require.Len(t, log.of(hosts...), 3*7)
		requireRate(t, log.of(hosts[:1]...), 0.25, "the host")
		requireRate(t, log.of(hosts[:2]...), 1, "the subdomain")
		requireRate(t, log.of(hosts...), 2, "the site")
	})
}

func TestSubdomain_BringsTheSavedPauseOfItsFormerSite(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(withSubdomain("rate: 4", "rate: 3"))
		l.start(l.upstream("a", working))
		l.admission.RestorePauses(admission.SavedPauses{ // as release 0.4.0 has saved it
			Scopes: []string{apiHost, site},
			Pauses: []pacing.SavedPause{{Site: apiHost, Until: time.Now().Add(20 * time.Second), Length: time.Minute}},
		})
		advance(time.Second)
		l.editSites(withSubdomain("rate: 4", "rate: 5"))
		var requests sync.WaitGroup
		for _, host := range []string{apiHost, wwwHost} {
			requests.Go(func() {
				_, took := l.timed(protocolHTTP, host, "")
				assert.Equal(t, 19*time.Second, took, host)
			})
		}
		requests.Wait()
	})
}

func TestSubdomain_TakesItsParentsPauseAlongWhenAnEditRaisesItsRate(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(withSubdomain("rate: 4", "rate: 3"))
		l.start(l.upstream("a", working))
		l.pauseSite(20 * time.Second)
		l.editSites(withSubdomain("rate: 4", "rate: 5"))
		_, took := l.timed(protocolHTTP, apiHost, "")
		require.Equal(t, 20*time.Second, took)
	})
}

func TestSubdomain_IsToldHowLongItsOwnQueueIs(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(withSubdomain("rate: 4", "rate: 1/min"))
		l.start(l.upstream("a", working))
		l.request(protocolHTTP, apiHost, "")
		var later sync.WaitGroup
		defer later.Wait()
		later.Go(func() {
			<-time.After(time.Second)
			l.request(protocolHTTP, apiHost, "")
		})
		require.Equal(t, "90", l.request(protocolHTTP, apiHost, "").header.Get("Retry-After"))
	})
}

func TestRule_AboveRegistrableDomainsJoinsThem(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 5}, {match: invalid, rate: 1}, {match: shop.invalid, concurrency: 1}]`)
		l.start(l.upstream("a", working))
		l.request(protocolHTTP, "other.invalid", "")
		_, took := l.timed(protocolHTTP, site, "")
		require.Equal(t, time.Second, took)
	})
}

// rateInForce is the part of a site's statistics that says what limits its rate.
type rateInForce struct {
	site       string
	limit      float64
	source     v1.RateSource
	parent     string
	subdomains []v1.SubdomainRate
}

func (l *lab) rateInForce(host string) rateInForce {
	synctest.Wait()
	s := l.Statistics(sitestats.Query{Site: host, Limit: 1}).Sites[0]
	return rateInForce{s.Name, s.RateLimit, s.RateLimitSource, s.RateLimitParent, s.SubdomainRates}
}

func TestStatistics_ShowTheRateInForce(t *testing.T) {
	t.Parallel()
	lower := []v1.SubdomainRate{{Domain: apiHost, RateLimit: 3}}
	for rules, want := range map[string]rateInForce{
		"[]":                                {site, 9, v1.RateSourceSiteRate, "", nil},
		withSubdomain("rate: 0", "rate: 3"): {site, 9, v1.RateSourceSiteRate, "", lower},
		withSubdomain("rate: 4", "rate: 3"): {site, 4, v1.RateSourceRule, "", lower},
		withSubdomain("rate: 4", "rate: 5"): {apiHost, 5, v1.RateSourceRule, "", nil},
		withSubdomain("rate: 4, concurrency: 1", "concurrency: 2"): {apiHost, 4, v1.RateSourceRule, site, nil},
	} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(rules)
			l.opts.Limits.SiteRate = 9
			l.start()
			require.Equal(t, want, l.rateInForce(apiHost), rules)
			l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: apiHost, At: time.Now()})
			slowed := rateInForce{want.site, 2, v1.RateSourceSlowdown, "", want.subdomains}
			if want.subdomains != nil {
				slowed.limit = 1.5 // half the rate of the host that was refused
			}
			got := l.rateInForce(apiHost)
			got.limit = math.Round(got.limit*1e6) / 1e6 // a spacing has whole nanoseconds
			require.Equal(t, slowed, got)
		})
	}
}

func TestStatistics_ShowACrawlDelayWhileItBindsEveryHost(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, rate: 1.25}]`)
		l.serveRules(delayRules)
		l.start(l.exits("a")...)
		l.get("/", "")
		l.crawler(intercepted).get("/")
		require.Equal(t, rateInForce{site: site, limit: 0.5, source: v1.RateSourceCrawlDelay}, l.rateInForce(site))
		l.request(protocolHTTP, wwwHost, "")
		require.Equal(t, rateInForce{site: site, limit: 1, source: v1.RateSourceCrawlDelay}, l.rateInForce(site))

		byRule := rateInForce{site: site, limit: 1.25, source: v1.RateSourceRule}
		l.editSites(`[{match: "*", robots: obey, rate: 1.25}, {match: img.shop.invalid, robots: ignore}]`)
		require.Equal(t, byRule, l.rateInForce(site))
		l.editSites(`[{match: "*", robots: obey, rate: 1.25}]`)
		l.serveRules(privateRules)
		l.request(protocolHTTP, apiHost, "")
		require.Equal(t, byRule, l.rateInForce(site))
	})
}
