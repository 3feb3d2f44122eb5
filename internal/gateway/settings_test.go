package gateway

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/feedback"
)

// editSites applies other rules to the running gateway.
func (l *lab) editSites(rules string) {
	l.useSites(rules)
	l.reconfigure()
}

// reconfigure applies the changes of l.opts.Settings.
func (l *lab) reconfigure() {
	l.Reconfigure(l.opts.Settings)
	synctest.Wait()
}

func TestReconfigure_SlowsAnOpenTunnel(t *testing.T) {
	t.Parallel()
	withTunnel(t, func(t *testing.T, l *lab, _ *testUpstream, c *client) {
		require.True(t, c.fetch("page."))
		l.editSites(`[{match: shop.invalid, rate: 0.5}]`)
		start := time.Now()
		for range 4 {
			require.True(t, c.fetch("page."))
		}
		require.Equal(t, 6*time.Second, time.Since(start))
	})
}

func TestReconfigure_GivesOpenTunnelsAPlaceInANewConcurrency(t *testing.T) {
	t.Parallel()
	withTunnel(t, func(t *testing.T, l *lab, _ *testUpstream, c *client) {
		l.editSites(`[{match: shop.invalid, concurrency: 1}]`)
		require.Less(t, c.crawl("100ms page."), 5*time.Second)
		require.GreaterOrEqual(t, l.openTunnel("").crawl("100ms page."), time.Minute, "the new tunnel has its place")
	})
}

func TestReconfigure_ReleasesWaitingRequests(t *testing.T) {
	t.Parallel()
	for _, rules := range []string{`[{match: "*", concurrency: 2}]`, `[]`} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(`[{match: "*", concurrency: 1}]`)
			l.start(l.upstream("a", working))
			l.openTunnel("")
			waiting := l.send(protocolHTTP, "")
			require.Empty(t, waiting)
			l.editSites(rules)
			require.Len(t, waiting, 1, rules)
			require.Equal(t, http.StatusOK, (<-waiting).status)
		})
	}
}

func TestReconfigure_KeepsPausesAndLearnedRates(t *testing.T) {
	t.Parallel()
	const (
		host    = "api." + site
		anySite = `[{match: "*"}]`
		ownRule = `[{match: "*", concurrency: 8}, {match: api.shop.invalid, concurrency: 9}]`
	)
	for name, c := range map[string]struct{ before, after string }{
		"same site":         {anySite, `[{match: "*", banStatus: [403]}]`},
		"split off":         {anySite, ownRule},
		"joined":            {ownRule, anySite},
		"from exit to site": {`[{match: "*", backoff: exit}]`, anySite},
		"from site to exit": {anySite, `[{match: "*", backoff: exit}]`},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(c.before)
				l.start(l.upstream("a", refusesFirst("429 \r\nRetry-After: 20")))
				l.request(protocolHTTP, host, "")
				l.editSites(c.after)
				_, took := l.timed(protocolHTTP, host, "")
				require.Equal(t, 20*time.Second, took)
				_, took = l.timed(protocolHTTP, host, "")
				require.Equal(t, 500*time.Millisecond, took)
			})
		})
	}
}

func TestReconfigure_PausesNoHostThatWasASiteOfItsOwn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 2}, {match: api.shop.invalid, rate: 9}]`)
		l.start(l.upstream("a", working))
		l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: site, At: time.Now(), RetryAfter: time.Minute})
		l.editSites(`[{match: "*", rate: 2}, {match: api.shop.invalid, rate: 5}]`)
		_, took := l.timed(protocolHTTP, "api."+site, "")
		require.Zero(t, took)
	})
}

func TestReconfigure_AppliesLimits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit  func(*Limits)
		check func(*testing.T, *lab, *client)
	}{
		"maxConnections": {func(l *Limits) { l.MaxConnections = 1 }, func(t *testing.T, l *lab, open *client) {
			require.Equal(t, http.StatusServiceUnavailable, l.get("/", "").status)
			require.True(t, open.echoes())
		}},
		"maxConnectionsPerToken": {func(l *Limits) { l.MaxConnectionsPerToken = 1 }, func(t *testing.T, l *lab, _ *client) {
			require.Equal(t, http.StatusTooManyRequests, l.get("/", "").status)
		}},
		"maxHeaderBytes": {func(l *Limits) { l.MaxHeaderBytes = 1024 }, func(t *testing.T, l *lab, _ *client) {
			long := "Cookie: " + strings.Repeat("x", 8000) + "\r\n"
			require.Equal(t, http.StatusRequestHeaderFieldsTooLarge, l.get("/", long).status)
		}},
		"maxTunnelAge": {func(l *Limits) { l.MaxTunnelAge = time.Second }, func(t *testing.T, _ *lab, open *client) {
			advance(20 * time.Second)
			require.True(t, open.isClosed())
		}},
		"sessionTimeout": {func(l *Limits) { l.SessionTimeout = time.Second }, func(t *testing.T, l *lab, _ *client) {
			l.exit("session-ann")
			advance(5 * time.Second)
			require.Zero(t, l.balancer.SessionCount())
		}},
		"maxStale": {func(l *Limits) { l.MaxStale = time.Second }, func(t *testing.T, l *lab, _ *client) {
			state, _ := l.Current()
			state.Stale, state.Age = true, 2*time.Second
			l.fleet.Store(&state)
			l.get("/", "").assertRefused(t, http.StatusServiceUnavailable, "no current list")
		}},
		"maxSessions": {func(l *Limits) { l.MaxSessions = 2 }, func(t *testing.T, l *lab, _ *client) {
			l.stickyExits(5)
			require.Equal(t, 2, l.balancer.SessionCount())
		}},
		"attemptTimeout": {func(l *Limits) { l.AttemptTimeout = time.Second }, func(t *testing.T, l *lab, _ *client) {
			l.setFleet(l.upstream("b", silent), l.upstream("c", working))
			start := time.Now()
			require.Equal(t, map[string]int{"c": 2}, l.countExits(2, ""))
			require.Equal(t, []string{"b"}, l.ejected())
			took := time.Since(start)
			require.LessOrEqual(t, took, time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.start(l.upstream("a", working))
				open := l.openTunnel("")
				c.edit(&l.opts.Limits)
				l.reconfigure()
				c.check(t, l, open)
			})
		})
	}
}

func TestReconfigure_AddsReplacesAndRemovesTheCA(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		siteRoots := l.opts.SiteRoots
		l.opts.CA, l.opts.SiteRoots = nil, nil
		l.start(l.exits("a")...)
		l.request(protocolConnect, site, "tls-intercept").assertRefused(t, http.StatusBadRequest, "needs a CA")

		l.opts.SiteRoots = siteRoots
		var crawlers []crawler
		for range 2 {
			l.opts.CA, l.clientRoots = l.newCA()
			l.reconfigure()
			crawlers = append(crawlers, l.crawler(intercepted))
			for _, c := range crawlers {
				require.Equal(t, http.StatusOK, c.get("/").status)
			}
		}

		l.opts.CA = nil
		l.reconfigure()
		require.Equal(t, http.StatusForbidden, crawlers[0].get("/").status)
	})
}

func TestReconfigure_EndsAPauseIfBackoffIsTurnedOff(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		l.pauseSite(10 * time.Minute)
		waiting := l.send(protocolHTTP, "")
		l.editSites(`[{match: shop.invalid, backoff: none}]`)
		require.Equal(t, http.StatusOK, answered(t, waiting).status)
	})
}
