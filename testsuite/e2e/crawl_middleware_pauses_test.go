//go:build tools

package e2e

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// pause reports a rate limit as another client would.
func (m middlewareTest) pause(site *crawlSite, seconds float64) {
	m.report(site, v1.Report{Kind: v1.ReportRateLimited, RetryAfter: seconds})
}

// withRobotsFile gives the requests for robots.txt to robots, and the others to pages.
func withRobotsFile(robots, pages answerFunc) answerFunc {
	return func(w http.ResponseWriter, r *http.Request, v visit) {
		if v.path == "/robots.txt" {
			robots(w, r, v)
		} else {
			pages(w, r, v)
		}
	}
}

var disallowPrivate = respondWithHTML(http.StatusOK, "User-agent: *\nDisallow: /private\n")

// The pause is shorter than siteWait, so the gateway would let requests wait for all of it.
func TestSites_MiddlewareCrawlsOnDuringPauseOfAnotherClient(t *testing.T) {
	t.Parallel()
	_, flags := createCA(t)
	fleet := startSiteFleet(t, defaultRule, 0, append(flags, "--gateway-site-wait=15m")...)
	for version, python := range scrapyPythons {
		for name, proxy := range map[string]string{"tunnel": fleet.proxy(), "intercepted": fleet.interceptingProxy()} {
			t.Run(version+"/"+name, func(t *testing.T) {
				t.Parallel()
				middlewareTest{t, fleet, python}.crawlsOnDuringPauseOfAnotherClient(proxy)
			})
		}
	}
}

func (m middlewareTest) crawlsOnDuringPauseOfAnotherClient(proxy string) {
	plain := startOwnSite(m.T, servePage)
	secure := startOwnSite(m.T, servePage)
	m.pause(plain, 800)
	m.pause(secure, 800)
	other := startOwnSite(m.T, servingChain(20))
	var inUse *crawlSite // is paused while the spider has a tunnel to it
	inUse = startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
		m.pause(inUse, 800)
		w.Header()["Next"] = append([]string{other.secure.URL + "/1"}, pageURLs(inUse.secure.URL, 5)...)
		servePage(w, r, v)
	})
	urls := append(pageURLs(plain.plain.URL, 5), pageURLs(secure.secure.URL, 5)...)
	settings := withMiddleware(proxy).with("CONCURRENT_REQUESTS", 1).with("RETRY_ENABLED", false)
	s := m.start(settings.with("DOWNLOAD_TIMEOUT", 900), append(urls, inUse.secure.URL)...)
	s.waitForPages(21)
	s.Interrupt()
	s.requireServedByMiddleware(21)
	require.NotContains(m, s.Log.String(), "errback")
	require.Empty(m, s.warnings())
}

func (m middlewareTest) losesNoRequestToPauseInTunnel() {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		var site *crawlSite
		site = startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
			if v.path == "/1" {
				m.pause(site, 2)
			}
			servePage(w, r, v)
		})
		settings := m.oneAtATime().with("RETRY_ENABLED", false).with("TEST_METHOD", method)
		m.start(settings, pageURLs(site.secure.URL, 3)...).requireServedByMiddleware(3)
		require.Equal(m, 3, site.visitCount())
	}
}

func (m middlewareTest) crawlsOnWhileRobotsFileIsPaused() {
	paused := startOwnSite(m.T, pauseBeyondTest)
	redirects := startOwnSite(m.T, respondWith(http.StatusFound, "Location", paused.secure.URL+"/moved"))
	other := startOwnSite(m.T, withRobotsFile(disallowPrivate, servingChain(20)))
	urls := append(pageURLs(paused.secure.URL, 20), pageURLs(redirects.secure.URL, 20)...)
	s := m.start(m.settings().with("ROBOTSTXT_OBEY", true), append(urls, other.secure.URL+"/1")...)
	s.waitForPages(20)
	s.Interrupt()
	s.requireServedByMiddleware(20)
	require.NotContains(m, s.Log.String(), "errback")
	require.Equal(m, map[string]int{"/robots.txt": 1}, countBy(redirects.visitsSince(0), byPath))
}

func (m middlewareTest) obeysPostponedRobotsFile() {
	for name, meta := range map[string]map[string]*string{"gateway": {}, "no proxy": {"proxy": nil}} {
		pause := respondWith(http.StatusTooManyRequests, "Retry-After", "3")
		site := startOwnSite(m.T, withRobotsFile(inTurn(pause, pause, disallowPrivate), servePage))
		settings := m.settings().with("ROBOTSTXT_OBEY", true).with("TEST_META", meta)
		s := m.start(settings, append(pageURLs(site.secure.URL+"/private", 20), site.secure.URL+"/public")...)
		s.requireServed(1)
		s.requireCleanLog()
		require.Equal(m, map[string]int{"/robots.txt": 3, "/public": 1}, countBy(site.visitsSince(0), byPath), name)
		require.Equal(m, 20, strings.Count(s.Log.String(), "errback IgnoreRequest"), name)
	}
}

func (m middlewareTest) givesUpOnRobotsFileThatOnlyPauses() {
	site := startOwnSite(m.T, withRobotsFile(respondWith(http.StatusTooManyRequests, "Retry-After", "3"), servePage))
	m.start(m.settings().with("ROBOTSTXT_OBEY", true), site.secure.URL+"/public").requireServedByMiddleware(1)
	require.Equal(m, map[string]int{"/robots.txt": 3, "/public": 1}, countBy(site.visitsSince(0), byPath))
}

func (m middlewareTest) fetchesRobotsFileAfterAnyPause() {
	site := startOwnSite(m.T, withRobotsFile(disallowPrivate, servePage))
	m.pause(site, 15)
	settings := m.settings().with("ROBOTSTXT_OBEY", true).with("RETRY_ENABLED", false).with("DOWNLOAD_TIMEOUT", 5)
	m.start(settings, site.plain.URL+"/private", site.plain.URL+"/public").requireServedByMiddleware(1)
}

// The front end opens the first tunnel itself, and closes it when the spider has learned of the pause from the second.
func (m middlewareTest) repeatsFirstRequestThatPauseCuts() {
	site := startOwnSite(m.T, servePage)
	m.pause(site, 15)
	var opened atomic.Bool
	tunnels := make(chan net.Conn, 1)
	proxy := m.startFrontEndFor("127.0.0.1:0", func(string) bool { return !opened.Swap(true) }, func(c net.Conn) {
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		tunnels <- c
	})
	s := m.start(withMiddleware(proxy).with("RETRY_ENABLED", false), pageURLs(site.secure.URL, 2)...)
	s.WaitUntil(func() bool { return strings.Contains(s.Log.String(), "until its host's pause ends") })
	hangUp(<-tunnels)
	s.requireServedByMiddleware(2)
}
