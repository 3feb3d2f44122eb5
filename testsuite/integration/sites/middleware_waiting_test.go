//go:build tools

package sites

import (
	"fmt"
	"net"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// servingChain links each page /N to the next, up to /length.
func servingChain(length int) testsite.Answer {
	return func(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
		if n, _ := strconv.Atoi(path.Base(v.Path)); n < length {
			w.Header().Set("Next", fmt.Sprint("/", n+1))
		}
		testsite.ServePage(w, r, v)
	}
}

var pauseBeyondTest = testsite.RespondWith(http.StatusTooManyRequests, "Retry-After", "900")

func (m middlewareTest) crawlsOtherSitesDuringPause() {
	for _, proxy := range []string{m.fleet.Proxy(), m.fleet.InterceptingProxy()} {
		plain := testsite.StartOwn(m.T, pauseBeyondTest)
		secure := testsite.StartOwn(m.T, pauseBeyondTest)
		other := testsite.StartOwn(m.T, servingChain(20))
		urls := append(testsite.PageURLs(plain.Plain.URL, 40), testsite.PageURLs(secure.Secure.URL, 40)...)
		s := m.start(crawler.WithMiddleware(proxy), append(urls, other.Secure.URL+"/1")...)
		s.WaitForPages(20)
		s.Interrupt()
		s.RequireServedByMiddleware(20)
		require.NotContains(m, s.Log.String(), "errback")
		require.Contains(m, s.Log.String(), "Spider closed (shutdown)")
	}
}

func (m middlewareTest) keepsPausedRequestsInJobDir() {
	paused := testsite.StartOwn(m.T, testsite.RefusingOnce(pauseBeyondTest))
	index := testsite.StartOwn(m.T, func(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
		w.Header()["Next"] = testsite.PageURLs(paused.Secure.URL, 20)
		testsite.ServePage(w, r, v)
	})
	dir := m.TempDir()
	settings := m.oneAtATime().With("JOBDIR", dir)
	// The gateway must not learn of the pause, or the second run would wait too.
	deaf := m.startFaultyGateway(sendStatus(http.StatusInternalServerError))
	s := m.start(settings.With("EGRESSFLEET_GATEWAY", deaf), index.Secure.URL)
	s.WaitUntil(func() bool { return strings.Count(s.Log.String(), "until its host's pause ends") == 20 })
	s.Interrupt()
	s.RequireServedByMiddleware(1)
	m.requireNoLoginIn(dir)

	m.start(settings).RequireServedByMiddleware(20)
	require.Empty(m, m.start(settings).Pages())
}

func hangUp(c net.Conn) { _ = c.Close() }

func (m middlewareTest) waitsForStartingGateway() {
	for name, fault := range map[string]func(net.Conn){
		"port hangs up":    hangUp,
		"fleet not loaded": func(c net.Conn) { _ = balancer.ErrFleetUnknown.Send(c) },
	} {
		m.run(name, func(m middlewareTest) {
			site := testsite.StartOwn(m.T, testsite.ServePage)
			for _, url := range []string{site.Plain.URL, site.Secure.URL} {
				var ready atomic.Bool
				proxy := m.startFrontEndFor("127.0.0.1:0", func(string) bool { return !ready.Load() }, fault)
				s := m.start(crawler.WithMiddleware(proxy).With("RETRY_TIMES", 0), url)
				s.WaitForOutage()
				ready.Store(true)
				s.RequireServedByMiddleware(1)
			}
		})
	}
}

func (m middlewareTest) repeatsNoSentPost() {
	site := testsite.StartOwn(m.T, testsite.ServePage)
	proxy := m.startFrontEndFor("127.0.0.1:0", func(string) bool { return true }, hangUp)
	settings := crawler.WithMiddleware(proxy).With("TEST_METHOD", http.MethodPost).With("RETRY_TIMES", 0)
	s := m.start(settings.With("DOWNLOAD_TIMEOUT", 5), site.Plain.URL)
	require.Empty(m, s.Pages())
	require.Contains(m, s.Log.String(), "'downloader/request_count': 1,")
}
