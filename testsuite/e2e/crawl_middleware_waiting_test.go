//go:build tools

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// servingChain links each page /N to the next, up to /length.
func servingChain(length int) answerFunc {
	return func(w http.ResponseWriter, r *http.Request, v visit) {
		if n, _ := strconv.Atoi(path.Base(v.path)); n < length {
			w.Header().Set("Next", fmt.Sprint("/", n+1))
		}
		servePage(w, r, v)
	}
}

func (s spider) waitForPages(n int) {
	s.WaitUntil(func() bool { return len(pageLine.FindAllString(s.Log.String(), -1)) >= n })
}

var pauseBeyondTest = respondWith(http.StatusTooManyRequests, "Retry-After", "900")

func (m middlewareTest) crawlsOtherSitesDuringPause() {
	for _, proxy := range []string{m.fleet.proxy(), m.fleet.interceptingProxy()} {
		plain := startOwnSite(m.T, pauseBeyondTest)
		secure := startOwnSite(m.T, pauseBeyondTest)
		other := startOwnSite(m.T, servingChain(20))
		urls := append(pageURLs(plain.plain.URL, 40), pageURLs(secure.secure.URL, 40)...)
		s := m.start(withMiddleware(proxy), append(urls, other.secure.URL+"/1")...)
		s.waitForPages(20)
		s.Interrupt()
		s.requireServedByMiddleware(20)
		require.NotContains(m, s.Log.String(), "errback")
		require.Contains(m, s.Log.String(), "Spider closed (shutdown)")
	}
}

func (m middlewareTest) keepsPausedRequestsInJobDir() {
	paused := startOwnSite(m.T, refusingOnce(pauseBeyondTest))
	index := startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
		w.Header()["Next"] = pageURLs(paused.secure.URL, 20)
		servePage(w, r, v)
	})
	dir := m.TempDir()
	settings := m.oneAtATime().with("JOBDIR", dir)
	// The gateway must not learn of the pause, or the second run would wait too.
	deaf := m.startFaultyGateway(sendStatus(http.StatusInternalServerError))
	s := m.start(settings.with("EGRESSFLEET_GATEWAY", deaf), index.secure.URL)
	s.WaitUntil(func() bool { return strings.Count(s.Log.String(), "until its host's pause ends") == 20 })
	s.Interrupt()
	s.requireServedByMiddleware(1)
	m.requireNoLoginIn(dir)

	m.start(settings).requireServedByMiddleware(20)
	require.Empty(m, m.start(settings).pages())
}

func hangUp(c net.Conn) { _ = c.Close() }

func (m middlewareTest) waitsForStartingGateway() {
	for name, fault := range map[string]func(net.Conn){
		"port hangs up":    hangUp,
		"fleet not loaded": func(c net.Conn) { _ = balancer.ErrFleetUnknown.Send(c) },
	} {
		m.run(name, func(m middlewareTest) {
			site := startOwnSite(m.T, servePage)
			for _, url := range []string{site.plain.URL, site.secure.URL} {
				var ready atomic.Bool
				proxy := m.startFrontEndFor("127.0.0.1:0", func(string) bool { return !ready.Load() }, fault)
				s := m.start(withMiddleware(proxy).with("RETRY_TIMES", 0), url)
				s.waitForOutage()
				ready.Store(true)
				s.requireServedByMiddleware(1)
			}
		})
	}
}

func (s spider) waitForOutage() {
	s.WaitUntil(func() bool { return strings.Contains(s.Log.String(), "is not available; requests wait") })
}

func (m middlewareTest) repeatsNoSentPost() {
	site := startOwnSite(m.T, servePage)
	proxy := m.startFrontEndFor("127.0.0.1:0", func(string) bool { return true }, hangUp)
	settings := withMiddleware(proxy).with("TEST_METHOD", http.MethodPost).with("RETRY_TIMES", 0)
	s := m.start(settings.with("DOWNLOAD_TIMEOUT", 5), site.plain.URL)
	require.Empty(m, s.pages())
	require.Contains(m, s.Log.String(), "'downloader/request_count': 1,")
}

// In one cached crawl, a site bans an exit, another asks for a pause, and the gateway crashes.
func TestSites_MiddlewareSurvivesBanPauseAndRestart(t *testing.T) {
	t.Parallel()
	const pages = 20
	f := startSiteFleet(t, defaultRule, 0, "--feedback-replace-at=0")
	crashed := make(chan struct{})
	var inFlight atomic.Int32
	spiders := map[*crawlSite]spider{}
	for _, python := range scrapyPythons {
		bans := startOwnSite(t, banningFirstExit(compressedCaptcha))
		limits := startOwnSite(t, refusingOnce(respondWith(http.StatusTooManyRequests, "Retry-After", "2")))
		hangs := startOwnSite(t, refusingOnce(func(http.ResponseWriter, *http.Request, visit) {
			inFlight.Add(1)
			select {
			case <-crashed:
			case <-t.Context().Done():
			}
		}))
		urls := append(pageURLs(bans.secure.URL, pages), pageURLs(limits.plain.URL, pages)...)
		settings := withMiddleware(f.proxy()).withCache(t.TempDir(), dummyPolicy)
		settings = settings.with("CONCURRENT_REQUESTS_PER_DOMAIN", 2)
		spiders[bans] = startSpider(t, python, settings, append(urls, hangs.secure.URL)...)
	}

	f.gateway.WaitUntil(func() bool { return int(inFlight.Load()) == len(spiders) })
	f.gateway.Kill()
	close(crashed)
	for _, s := range spiders {
		s.waitForOutage()
	}
	f.gateway.Process = fleettest.Start(t, f.Command("worker", f.gateway.args...))

	for site, s := range spiders {
		s.requireServedByMiddleware(2*pages + 1)
		require.Contains(t, s.Log.String(), fmt.Sprintf("'httpcache/store': %d,", 2*pages+1))
		require.NotContains(t, s.Log.String(), "errback")
		refused := site.visitsSince(0)[0].exit()
		require.Subset(t, []string{refused}, f.bannedExits(t, site), "the crash may lose the ban, but not move it")
	}
}
