//go:build tools

package sites

import (
	"net/http"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// startStalledSite starts a site that serves its pages only once resume is closed.
func (m middlewareTest) startStalledSite(resume <-chan struct{}) *testsite.Site {
	return testsite.StartOwn(m.T, func(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
		select {
		case <-resume:
			testsite.ServePage(w, r, v)
		case <-m.Context().Done():
		}
	})
}

// alternatingURLs returns n pages of each site, with the sites in turn.
func alternatingURLs(n int, bases ...string) (urls []string) {
	for i := range n {
		for _, base := range bases {
			urls = append(urls, testsite.PageURLs(base, n)[i])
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
	fast := testsite.StartOwn(m.T, testsite.ServePage)
	urls := alternatingURLs(pages, plain.Plain.URL, secure.Secure.URL, fast.Plain.URL)
	s := m.start(m.settings().With("RETRY_ENABLED", false), urls...)
	s.WaitForPages(pages)
	close(resume)
	s.RequireServedByMiddleware(3 * pages)
	require.Equal(m, 2*pages, plain.VisitCount()+secure.VisitCount())
	require.NotContains(m, s.Log.String(), "errback")
	require.Empty(m, s.Warnings())
}

// The stalled site keeps the spider from becoming idle, as a long crawl's other work would.
func (m middlewareTest) crawlsOnPastSkippedRequests() {
	resumeSlow := make(chan struct{})
	resumeStalled := make(chan struct{})
	slow := m.startStalledSite(resumeSlow)
	stalled := m.startStalledSite(resumeStalled)
	settings := m.settings().
		With("CONCURRENT_REQUESTS_PER_DOMAIN", 1).
		With("SCHEDULER_MEMORY_QUEUE", "scrapy.squeues.FifoMemoryQueue").
		With("DOWNLOADER_MIDDLEWARES", map[string]int{"__main__.SkipOnReturn": 50, crawler.MiddlewareName: 610})
	urls := []string{stalled.Plain.URL}
	for _, path := range []string{"/first", "/drop", "/answer", "/last"} {
		urls = append(urls, slow.Plain.URL+path)
	}
	s := m.start(settings, urls...)
	s.WaitUntil(func() bool { return strings.Count(s.Log.String(), "until its site has a free place") == 3 })
	close(resumeSlow)
	s.WaitForPages(3)
	close(resumeStalled)
	require.Len(m, s.Pages(), 4)
	require.Equal(m, 2, slow.VisitCount(), "the first page and the last")
	require.Equal(m, 1, strings.Count(s.Log.String(), "errback IgnoreRequest"))
	require.NotContains(m, s.Log.String(), "did not return")
	s.RequireCleanLog()
}

func (m middlewareTest) keepsSlowSitesRequestsInJobDir() {
	const pages = 30
	resume := make(chan struct{})
	slow := m.startStalledSite(resume)
	fast := testsite.StartOwn(m.T, testsite.ServePage)
	dir := m.TempDir()
	settings := m.settings().With("JOBDIR", dir)
	urls := alternatingURLs(pages, slow.Secure.URL, fast.Secure.URL)
	first := m.start(settings.With("CLOSESPIDER_PAGECOUNT", pages), urls...)
	first.WaitUntil(func() bool { return strings.Contains(first.Log.String(), "Closing spider") })
	close(resume)
	served := len(first.Pages())
	require.Less(m, served, 2*pages, "the shutdown does not wait for parked requests")
	m.requireNoLoginIn(dir)

	m.start(settings).RequireServedByMiddleware(2*pages - served)
	require.Equal(m, pages, slow.VisitCount())
}

func (m middlewareTest) reportsSiteErrors() {
	broken := testsite.StartOwn(m.T, testsite.RespondWith(http.StatusInternalServerError))
	urls := append(testsite.PageURLs(broken.Secure.URL, 5), testsite.PageURLs(broken.Plain.URL, 5)...)
	s := m.start(m.settings(), urls...)
	require.Len(m, s.Pages(), 10)
	require.Equal(m, []string{"reported/siteError"}, s.Reports())
	require.Empty(m, m.fleet.BannedExits(m.T, broken))
	m.requireFailures(broken, "siteError", 10*3, "each of three attempts, once")
}

func (m middlewareTest) reportsTimeoutInTunnel() {
	hanging := m.startStalledSite(nil)
	s := m.start(m.settings().With("DOWNLOAD_TIMEOUT", 10).With("RETRY_ENABLED", false), hanging.Secure.URL)
	require.Empty(m, s.Pages())
	require.Equal(m, []string{"reported/siteError"}, s.Reports())
	m.requireFailures(hanging, "siteError", 1, "the timeout")
}

func (m middlewareTest) crawlsOnIfGatewayKnowsNoSiteErrors() {
	site := testsite.StartOwn(m.T, testsite.RefusingOnce(testsite.RespondWith(http.StatusInternalServerError)))
	old := m.startFaultyGateway(sendStatus(http.StatusUnprocessableEntity))
	s := m.start(crawler.WithMiddleware(old), testsite.PageURLs(site.Secure.URL, 5)...)
	s.RequireServedByMiddleware(5)
	require.Len(m, s.Warnings(), 1)
	require.Contains(m, s.Warnings()[0], "too old")
}
