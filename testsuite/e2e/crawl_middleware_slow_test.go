//go:build tools

package e2e

import (
	"net/http"
	"strings"

	"github.com/stretchr/testify/require"
)

// startStalledSite starts a site that serves its pages only once resume is closed.
func (m middlewareTest) startStalledSite(resume <-chan struct{}) *crawlSite {
	return startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
		select {
		case <-resume:
			servePage(w, r, v)
		case <-m.Context().Done():
		}
	})
}

// alternatingURLs returns n pages of each site, with the sites in turn.
func alternatingURLs(n int, bases ...string) (urls []string) {
	for i := range n {
		for _, base := range bases {
			urls = append(urls, pageURLs(base, n)[i])
		}
	}
	return urls
}

// To Scrapy, a request that waits for its turn at the gateway looks like one that waits for a stalled site.
func (m middlewareTest) crawlsOnBesideSlowSites() {
	const pages = 30
	resume := make(chan struct{})
	plain := m.startStalledSite(resume)
	secure := m.startStalledSite(resume)
	fast := startOwnSite(m.T, servePage)
	urls := alternatingURLs(pages, plain.plain.URL, secure.secure.URL, fast.plain.URL)
	s := m.start(m.settings().with("RETRY_ENABLED", false), urls...)
	s.waitForPages(pages)
	close(resume)
	s.requireServedByMiddleware(3 * pages)
	require.Equal(m, 2*pages, plain.visitCount()+secure.visitCount())
	require.NotContains(m, s.Log.String(), "errback")
	require.Empty(m, s.warnings())
}

// The stalled site keeps the spider from becoming idle, as a long crawl's other work would.
func (m middlewareTest) crawlsOnPastSkippedRequests() {
	resumeSlow := make(chan struct{})
	resumeStalled := make(chan struct{})
	slow := m.startStalledSite(resumeSlow)
	stalled := m.startStalledSite(resumeStalled)
	settings := m.settings().
		with("CONCURRENT_REQUESTS_PER_DOMAIN", 1).
		with("SCHEDULER_MEMORY_QUEUE", "scrapy.squeues.FifoMemoryQueue").
		with("DOWNLOADER_MIDDLEWARES", map[string]int{"__main__.SkipOnReturn": 50, middlewareName: 610})
	urls := []string{stalled.plain.URL}
	for _, path := range []string{"/first", "/drop", "/answer", "/last"} {
		urls = append(urls, slow.plain.URL+path)
	}
	s := m.start(settings, urls...)
	s.WaitUntil(func() bool { return strings.Count(s.Log.String(), "until its site has a free place") == 3 })
	close(resumeSlow)
	s.waitForPages(3)
	close(resumeStalled)
	require.Len(m, s.pages(), 4)
	require.Equal(m, 2, slow.visitCount(), "the first page and the last")
	require.Equal(m, 1, strings.Count(s.Log.String(), "errback IgnoreRequest"))
	require.NotContains(m, s.Log.String(), "did not return")
	s.requireCleanLog()
}

func (m middlewareTest) keepsSlowSitesRequestsInJobDir() {
	const pages = 30
	resume := make(chan struct{})
	slow := m.startStalledSite(resume)
	fast := startOwnSite(m.T, servePage)
	dir := m.TempDir()
	settings := m.settings().with("JOBDIR", dir)
	urls := alternatingURLs(pages, slow.secure.URL, fast.secure.URL)
	first := m.start(settings.with("CLOSESPIDER_PAGECOUNT", pages), urls...)
	first.WaitUntil(func() bool { return strings.Contains(first.Log.String(), "Closing spider") })
	close(resume)
	served := len(first.pages())
	require.Less(m, served, 2*pages, "the shutdown does not wait for parked requests")
	m.requireNoLoginIn(dir)

	m.start(settings).requireServedByMiddleware(2*pages - served)
	require.Equal(m, pages, slow.visitCount())
}

func (m middlewareTest) reportsSiteErrors() {
	broken := startOwnSite(m.T, respondWith(http.StatusInternalServerError))
	s := m.start(m.settings(), append(pageURLs(broken.secure.URL, 5), pageURLs(broken.plain.URL, 5)...)...)
	require.Len(m, s.pages(), 10)
	require.Equal(m, []string{"reported/siteError"}, s.reports())
	require.Empty(m, m.fleet.bannedExits(m.T, broken))
	m.requireFailures(broken, "siteError", 10*3, "each of three attempts, once")
}

func (m middlewareTest) reportsTimeoutInTunnel() {
	hanging := m.startStalledSite(nil)
	s := m.start(m.settings().with("DOWNLOAD_TIMEOUT", 10).with("RETRY_ENABLED", false), hanging.secure.URL)
	require.Empty(m, s.pages())
	require.Equal(m, []string{"reported/siteError"}, s.reports())
	m.requireFailures(hanging, "siteError", 1, "the timeout")
}

func (m middlewareTest) crawlsOnIfGatewayKnowsNoSiteErrors() {
	site := startOwnSite(m.T, refusingOnce(respondWith(http.StatusInternalServerError)))
	old := m.startFaultyGateway(sendStatus(http.StatusUnprocessableEntity))
	s := m.start(withMiddleware(old), pageURLs(site.secure.URL, 5)...)
	s.requireServedByMiddleware(5)
	require.Len(m, s.warnings(), 1)
	require.Contains(m, s.warnings()[0], "too old")
}
