//go:build tools

package e2e

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// middlewareTest is one case with one version of Scrapy. All cases share a fleet.
type middlewareTest struct {
	*testing.T
	fleet  *siteFleet
	python string
}

func TestSites_Middleware(t *testing.T) {
	t.Parallel()
	_, flags := createCA(t)
	// No ban may replace a member that other cases are using.
	fleet := startSiteFleet(t, defaultRule, 0, append(flags, "--feedback-replace-at=0", "--gateway-site-wait=3s")...)
	for version, python := range scrapyPythons {
		for name, run := range map[string]func(middlewareTest){
			"bans the refused exit":                     middlewareTest.bansRefusedExit,
			"bans no exit for a forbidden page":         middlewareTest.bansNoExitForForbiddenPage,
			"bans for the host of a redirect":           middlewareTest.bansForHostOfRedirect,
			"obeys settings against retries":            middlewareTest.obeysSettingsAgainstRetries,
			"reports rate limits":                       middlewareTest.reportsRateLimits,
			"stays polite when reports fail":            middlewareTest.staysPoliteWhenReportsFail,
			"loses no page when a ban is not accepted":  middlewareTest.losesNoPageWhenBanReportFails,
			"does not report the gateway's errors":      middlewareTest.ignoresGatewayErrors,
			"waits for the gateway, unless interrupted": middlewareTest.waitsForGatewayUnlessInterrupted,
			"retries when the gateway does not answer":  middlewareTest.retriesWhenGatewayDoesNotAnswer,
			"loses no page while the gateway is down":   middlewareTest.losesNoPageWhileGatewayIsDown,
			"leaves a request's own proxy":              middlewareTest.leavesOwnProxy,
			"caches no refusal":                         middlewareTest.cachesNoRefusal,
			"replaces a cached refusal":                 middlewareTest.replacesCachedRefusal,
			"keeps a stale page after a refusal":        middlewareTest.keepsStalePageAfterRefusal,
			"fails a page that stays refused":           middlewareTest.failsPageThatStaysRefused,
			"fails a page if is_ban raises":             middlewareTest.failsPageIfIsBanRaises,
			"keeps the cookies of a refusal":            middlewareTest.keepsCookiesOfRefusal,
			"obeys a robots.txt that was refused":       middlewareTest.obeysRefusedRobotsFile,
			"crawls other sites during a pause":         middlewareTest.crawlsOtherSitesDuringPause,
			"crawls on while robots.txt is paused":      middlewareTest.crawlsOnWhileRobotsFileIsPaused,
			"obeys a postponed robots.txt":              middlewareTest.obeysPostponedRobotsFile,
			"gives up on a robots.txt that only pauses": middlewareTest.givesUpOnRobotsFileThatOnlyPauses,
			"fetches robots.txt after any pause":        middlewareTest.fetchesRobotsFileAfterAnyPause,
			"repeats a first request that a pause cuts": middlewareTest.repeatsFirstRequestThatPauseCuts,
			"loses no request to a pause in a tunnel":   middlewareTest.losesNoRequestToPauseInTunnel,
			"keeps paused requests in JOBDIR":           middlewareTest.keepsPausedRequestsInJobDir,
			"waits for a gateway that is starting":      middlewareTest.waitsForStartingGateway,
			"repeats no POST that may have been sent":   middlewareTest.repeatsNoSentPost,
			"opens no more tunnels than Scrapy would":   middlewareTest.opensNoFurtherTunnels,
			"follows exits when tunnels close":          middlewareTest.followsExitsWhenTunnelsClose,
			"follows exits in an intercepted tunnel":    middlewareTest.followsExitsInInterceptedTunnel,
			"obeys errors in an intercepted tunnel":     middlewareTest.obeysErrorsInInterceptedTunnel,
			"crawls on beside slow sites":               middlewareTest.crawlsOnBesideSlowSites,
			"crawls on past a request that is skipped":  middlewareTest.crawlsOnPastSkippedRequests,
			"keeps a slow site's requests in JOBDIR":    middlewareTest.keepsSlowSitesRequestsInJobDir,
			"reports a site's errors":                   middlewareTest.reportsSiteErrors,
			"reports a timeout in a tunnel":             middlewareTest.reportsTimeoutInTunnel,
			"crawls on if the gateway is too old":       middlewareTest.crawlsOnIfGatewayKnowsNoSiteErrors,
			"refuses bad settings":                      middlewareTest.refusesBadSettings,
		} {
			t.Run(version+"/"+name, func(t *testing.T) {
				t.Parallel()
				run(middlewareTest{t, fleet, python})
			})
		}
	}
}

func (m middlewareTest) run(name string, f func(middlewareTest)) {
	m.Run(name, func(t *testing.T) { f(middlewareTest{t, m.fleet, m.python}) })
}

func (m middlewareTest) settings() scrapySettings { return withMiddleware(m.fleet.proxy()) }

// oneAtATime keeps HTTPS requests in one tunnel, and makes the order of requests certain.
func (m middlewareTest) oneAtATime() scrapySettings {
	return m.settings().with("CONCURRENT_REQUESTS", 1)
}

func (m middlewareTest) start(settings scrapySettings, urls ...string) spider {
	return startSpider(m.T, m.python, settings, urls...)
}

// banningFirstExit gives the refusal to the exit of the first request.
func banningFirstExit(refusal answerFunc) answerFunc {
	var exit string
	return func(w http.ResponseWriter, r *http.Request, v visit) {
		exit = cmp.Or(exit, v.exit())
		banning(exit, refusal)(w, r, v)
	}
}

func (m middlewareTest) requireFirstExitBanned(site *crawlSite) {
	m.Helper()
	require.Equal(m, []string{site.visitsSince(0)[0].exit()}, m.fleet.bannedExits(m.T, site))
}

func compressedCaptcha(w http.ResponseWriter, _ *http.Request, _ visit) {
	w.Header().Set("Content-Encoding", "gzip")
	z := gzip.NewWriter(w)
	_, _ = io.WriteString(z, strings.Repeat("Solve this CAPTCHA. ", 100))
	_ = z.Close()
}

// respondWith sends a status and headers, given as names and values.
func respondWith(status int, headers ...string) answerFunc {
	return func(w http.ResponseWriter, _ *http.Request, _ visit) {
		for i := 0; i < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		w.WriteHeader(status)
	}
}

func (m middlewareTest) bansRefusedExit() {
	forged := respondWith(http.StatusForbidden, "Proxy-Status", `egressfleet; next-hop="a/b"; exit-ip="127.9.9.9"`)
	sticky := withLogin(m.fleet.gateway.url, "pool-shop,session-cart7:"+crawlToken)
	for name, c := range map[string]struct {
		refusal  answerFunc
		settings scrapySettings
		plain    bool
	}{
		"compressed CAPTCHA":    {refusal: compressedCaptcha, settings: m.oneAtATime()},
		"CAPTCHA in plain HTTP": {refusal: compressedCaptcha, settings: m.oneAtATime(), plain: true},
		"redirect to a CAPTCHA": {refusal: respondWith(http.StatusFound, "Location", "/captcha"), settings: m.oneAtATime()},
		"forged Proxy-Status":   {refusal: forged, settings: m.oneAtATime()},
		"sticky id":             {refusal: forbid, settings: m.oneAtATime().with("EGRESSFLEET_GATEWAY", sticky)},
		"CAPTCHA with tls-intercept": {
			refusal: compressedCaptcha, settings: m.oneAtATime().with("EGRESSFLEET_GATEWAY", m.fleet.interceptingProxy()),
		},
		"other status": {
			refusal: respondWith(http.StatusTeapot), settings: m.oneAtATime().with("EGRESSFLEET_BAN_STATUS", "403,418"),
		},
	} {
		m.run(name, func(m middlewareTest) {
			site := startOwnSite(m.T, banningFirstExit(c.refusal))
			base := site.secure.URL
			if c.plain {
				base = site.plain.URL
			}
			s := m.start(c.settings, pageURLs(base, 30)...)
			s.requireServedByMiddleware(30)
			m.requireFirstExitBanned(site)
			require.Equal(m, 33, site.visitCount(), "three refusals, and none after the report")
			require.Empty(m, s.warnings())
		})
	}
}

func (m middlewareTest) bansNoExitForForbiddenPage() {
	site := startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
		if strings.HasPrefix(v.path, "/private/") {
			forbid(w, r, v)
		} else {
			servePage(w, r, v)
		}
	})
	var urls []string
	for _, base := range []string{site.secure.URL, site.plain.URL} {
		urls = append(append(urls, pageURLs(base+"/private", 30)...), pageURLs(base, 10)...)
	}
	s := m.start(m.settings(), urls...)
	statuses := map[int]int{}
	for _, page := range s.pages() {
		statuses[page.Status]++
	}
	require.Equal(m, map[int]int{http.StatusForbidden: 60, http.StatusOK: 20}, statuses)
	require.Equal(m, []string{"reported/denied"}, s.reports())
	require.Empty(m, m.fleet.bannedExits(m.T, site))

	m.requireFailures(site, "denied", 60*3, "each of three attempts, once")
}

// requireFailures requires that the gateway's statistics have n failures of site with that cause.
func (m middlewareTest) requireFailures(site *crawlSite, cause string, n int, reason string) {
	m.Helper()
	var stats v1.Statistics
	host, _, _ := strings.Cut(strings.TrimPrefix(site.plain.URL, "http://"), ":")
	body := m.fleet.callGateway(m.T, http.MethodGet, "/v1/sites?site="+host, crawlToken, nil)
	require.NoError(m, json.Unmarshal(body, &stats))
	require.EqualValues(m, n, stats.Sites[0].Failures[cause], reason)
}

func (m middlewareTest) followsExitsInInterceptedTunnel() {
	next := respondWith(http.StatusForbidden, "Proxy-Status", `egressfleet; next-hop="a/b"; exit-ip="127.9.9.9"`)
	site := startOwnSite(m.T, refusingOnce(next))
	settings := m.oneAtATime().with("EGRESSFLEET_GATEWAY", m.fleet.interceptingProxy())
	s := m.start(settings, pageURLs(site.secure.URL, 30)...)
	s.requireServedByMiddleware(30)
	require.Equal(m, m.fleet.exits, exitsOf(site.visitsSince(0), true))
	require.Empty(m, s.warnings())
	require.Empty(m, s.reports())
	m.requireFailures(site, "denied", 1, "the gateway has seen the refusal itself")
}

func (m middlewareTest) obeysErrorsInInterceptedTunnel() {
	site := startOwnSite(m.T, servePage)
	m.report(site, v1.Report{Kind: v1.ReportRateLimited, RetryAfter: 900})
	s := m.start(withMiddleware(m.fleet.interceptingProxy()).with("RETRY_ENABLED", false), site.secure.URL)
	pages := s.pages()
	require.Len(m, pages, 1)
	require.Equal(m, http.StatusTooManyRequests, pages[0].Status)
	require.Empty(m, s.reports())
	require.Len(m, s.warnings(), 1)
	require.Contains(m, s.warnings()[0], "fewer requests")
}

func (m middlewareTest) bansForHostOfRedirect() {
	target := startOwnSite(m.T, banningFirstExit(forbid))
	origin := startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
		http.Redirect(w, r, target.secure.URL+v.path, http.StatusFound)
	})
	m.start(m.oneAtATime(), pageURLs(origin.plain.URL, 10)...).requireServedByMiddleware(10)
	m.requireFirstExitBanned(target)
	require.Empty(m, m.fleet.bannedExits(m.T, origin))
}

func (m middlewareTest) obeysSettingsAgainstRetries() {
	for name, value := range map[string]any{
		"RETRY_ENABLED": false, "RETRY_TIMES": 0, "TEST_META": map[string]bool{"dont_retry": true},
	} {
		site := startOwnSite(m.T, forbid)
		require.Len(m, m.start(m.settings().with(name, value), site.secure.URL).pages(), 1, name)
		require.Equal(m, 1, site.visitCount(), name)
	}
}

// refusingOnce gives the first request the refusal.
func refusingOnce(refusal answerFunc) answerFunc {
	next := refusal
	return func(w http.ResponseWriter, r *http.Request, v visit) {
		next(w, r, v)
		next = servePage
	}
}

func (m middlewareTest) reportsRateLimits() {
	reported := []string{"reported/rateLimited"}
	for name, c := range map[string]struct {
		refusal answerFunc
		reports []string
		tunnels int
	}{
		"429":                  {respondWith(http.StatusTooManyRequests), reported, 2},
		"503 with Retry-After": {respondWith(http.StatusServiceUnavailable, "Retry-After", "1"), reported, 2},
		"503":                  {respondWith(http.StatusServiceUnavailable), []string{"reported/siteError"}, 1},
	} {
		m.run(name, func(m middlewareTest) {
			site := startOwnSite(m.T, refusingOnce(c.refusal))
			s := m.start(m.settings(), site.secure.URL)
			s.requireServedByMiddleware(1)
			require.Equal(m, c.reports, s.reports())
			require.Len(m, countBy(site.visitsSince(0), byTunnel), c.tunnels, "only a rate limit ends the tunnel")
			require.Empty(m, m.fleet.bannedExits(m.T, site))
		})
	}
}

// startFaultyGateway passes proxy traffic on to the gateway, and gives reports to fault.
func (m middlewareTest) startFaultyGateway(fault func(net.Conn)) (proxy string) {
	return m.startFrontEnd("127.0.0.1:0", fault)
}

func (m middlewareTest) startFrontEnd(address string, fault func(net.Conn)) (proxy string) {
	return m.startFrontEndFor(address, func(start string) bool { return start == "POST /" }, fault)
}

// startFrontEndFor gives fault the connections whose first six bytes match, and passes on the others.
func (m middlewareTest) startFrontEndFor(address string, match func(string) bool, fault func(net.Conn)) (proxy string) {
	listener, err := net.Listen("tcp", address)
	require.NoError(m, err)
	m.Cleanup(func() { _ = listener.Close() })
	serve := func(client net.Conn) {
		defer func() { _ = client.Close() }()
		in := bufio.NewReader(client)
		if start, _ := in.Peek(len("POST /")); match(string(start)) {
			fault(client)
			_, _ = io.Copy(io.Discard, in)
		} else if gateway, err := net.Dial("tcp", strings.TrimPrefix(m.fleet.gateway.url, "http://")); err == nil {
			go func() { _, _ = io.Copy(gateway, in); _ = gateway.Close() }()
			_, _ = io.Copy(client, gateway)
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go serve(client)
		}
	}()
	return withLogin("http://"+listener.Addr().String(), "pool-shop:"+crawlToken)
}

func sendStatus(status int) func(net.Conn) {
	return func(c net.Conn) { _, _ = fmt.Fprintf(c, "HTTP/1.1 %d No\r\nContent-Length: 0\r\n\r\n", status) }
}

func (m middlewareTest) staysPoliteWhenReportsFail() {
	for name, c := range map[string]struct {
		fault   func(net.Conn)
		warning string
	}{
		"forbidden": {sendStatus(http.StatusForbidden), "gateway scope in EGRESSFLEET_GATEWAY"},
		"hang-up":   {hangUp, "no answer"},
		"silence":   {func(net.Conn) {}, "no answer"},
	} {
		m.run(name, func(m middlewareTest) {
			var refusals int
			var notBefore time.Time
			site := startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
				assert.False(m, time.Now().Before(notBefore), "a request came during a Retry-After")
				if refusals++; refusals > 2 {
					servePage(w, r, v)
					return
				}
				notBefore = time.Now().Add(time.Second)
				respondWith(http.StatusTooManyRequests, "Retry-After", "1")(w, r, v)
			})
			s := m.start(withMiddleware(m.startFaultyGateway(c.fault)), site.secure.URL)
			s.requireServedByMiddleware(1)
			require.Equal(m, []string{"report_failed/rateLimited"}, s.reports())
			require.Len(m, s.warnings(), 1)
			require.Contains(m, s.warnings()[0], c.warning)
		})
	}
}

func (m middlewareTest) losesNoPageWhenBanReportFails() {
	site := startOwnSite(m.T, banningFirstExit(forbid))
	proxy := m.startFaultyGateway(sendStatus(http.StatusInternalServerError))
	s := m.start(m.oneAtATime().with("EGRESSFLEET_GATEWAY", proxy), pageURLs(site.secure.URL, 30)...)
	s.requireServedByMiddleware(30)
	require.Equal(m, []string{"report_failed/banned", "report_failed/denied"}, s.reports())
	require.Len(m, s.warnings(), 1)
}

// report sends the gateway a report about every exit.
func (m middlewareTest) report(site *crawlSite, report v1.Report) {
	address, err := url.Parse(site.plain.URL)
	require.NoError(m, err)
	for _, exit := range m.fleet.exits {
		report.Domain, report.Proxy = address.Hostname(), exit
		m.fleet.callGateway(m.T, http.MethodPost, "/v1/discovery/report", crawlToken, report)
	}
}

func (m middlewareTest) ignoresGatewayErrors() {
	for _, c := range []struct {
		status         int
		login, warning string
		report         v1.Report
	}{
		{status: http.StatusForbidden, login: "namespace-other:" + crawlToken, warning: "may not use the namespace"},
		{status: http.StatusProxyAuthRequired, login: "pool-shop:" + readToken, warning: "login is refused"},
		{status: http.StatusServiceUnavailable, report: v1.Report{Kind: v1.ReportBanned}, warning: "banned every"},
		{
			status: http.StatusTooManyRequests, report: v1.Report{Kind: v1.ReportRateLimited, RetryAfter: 900},
			warning: "fewer requests",
		},
	} {
		m.run(fmt.Sprint(c.status), func(m middlewareTest) {
			// Two hosts, because an error with Retry-After holds back its host's other requests.
			plain, secure := startOwnSite(m.T, servePage), startOwnSite(m.T, servePage)
			if c.report.Kind != "" {
				m.report(plain, c.report)
				m.report(secure, c.report)
			}
			settings := withMiddleware(withLogin(m.fleet.gateway.url, cmp.Or(c.login, "pool-shop:"+crawlToken)))
			s := m.start(settings.with("RETRY_ENABLED", false), plain.plain.URL, secure.secure.URL)
			pages := s.pages()
			require.Len(m, pages, 1)
			require.Equal(m, c.status, pages[0].Status)
			require.Empty(m, pages[0].Exit)
			require.Contains(m, s.Log.String(), fmt.Sprintf("{'status': %d", c.status), "the response to CONNECT")
			require.Empty(m, s.reports())
			require.Len(m, s.warnings(), 1)
			require.Contains(m, s.warnings()[0], c.warning)
			require.NotContains(m, s.Log.String(), "s3cret")
		})
	}
}

func (m middlewareTest) waitsForGatewayUnlessInterrupted() {
	site := startOwnSite(m.T, servePage)
	m.report(site, v1.Report{Kind: v1.ReportRateLimited, RetryAfter: 900})
	s := m.start(m.settings().with("LOGSTATS_INTERVAL", 1), site.secure.URL)
	// Without a pause, the next attempt would fail after siteWait.
	s.WaitUntil(func() bool {
		_, since, _ := strings.Cut(s.Log.String(), "failed 1 times")
		return strings.Count(since, "Crawled 0 pages") >= 5
	})
	s.Interrupt()
	require.NotContains(m, s.Log.String(), "failed 2 times")
	require.Contains(m, s.Log.String(), "Spider closed (shutdown)")
	s.requireCleanLog()
}

func (m middlewareTest) retriesWhenGatewayDoesNotAnswer() {
	site := startOwnSite(m.T, servePage)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(m, err)
	defer func() { _ = silent.Close() }()
	for gateway, reasons := range map[string][]string{
		fleettest.LocalURL(fleettest.Port(m.T)): {"ConnectionRefusedError': 2,", "TunnelError': 2,"},
		"http://" + silent.Addr().String():      {"TimeoutError': 4,"},
	} {
		settings := withMiddleware(withLogin(gateway, "pool-shop:"+crawlToken)).with("DOWNLOAD_TIMEOUT", 1)
		s := m.start(settings, site.secure.URL, site.plain.URL)
		require.Empty(m, s.pages())
		for _, reason := range reasons {
			require.Regexp(m, "'retry/reason_count/.*"+reason, s.Log.String())
		}
		require.NotContains(m, s.Log.String(), "Unhandled")
	}
	require.Zero(m, site.visitCount(), "no request may go directly")
}

func (m middlewareTest) losesNoPageWhileGatewayIsDown() {
	site, address := startOwnSite(m.T, servePage), fmt.Sprint("127.0.0.1:", fleettest.Port(m.T))
	settings := withMiddleware(withLogin("http://"+address, "pool-shop:"+crawlToken)).with("RETRY_ENABLED", false)
	s := m.start(settings, append(pageURLs(site.secure.URL, 30), pageURLs(site.plain.URL, 30)...)...)
	s.WaitUntil(func() bool { return len(s.warnings()) > 0 })
	m.startFrontEnd(address, nil)
	s.requireServedByMiddleware(60)
	require.Len(m, s.warnings(), 1)
}

func (m middlewareTest) leavesOwnProxy() {
	for name, proxy := range map[string]any{"none": nil, "other login": withLogin(m.fleet.gateway.url, "x:"+crawlToken)} {
		site := startOwnSite(m.T, forbid)
		settings := m.settings().with("EGRESSFLEET_GATEWAY", withLogin(m.fleet.gateway.url, "x:wrong"))
		pages := m.start(settings.with("TEST_META", map[string]any{"proxy": proxy}), site.secure.URL).pages()
		require.Equal(m, []scrapedPage{{URL: site.secure.URL, Status: http.StatusForbidden}}, pages, name)
		require.Equal(m, 1, site.visitCount(), name)
		require.Equal(m, proxy != nil, slices.Contains(m.fleet.exits, site.visitsSince(0)[0].exit()), name)
	}
}

func (m middlewareTest) opensNoFurtherTunnels() {
	site := startOwnSite(m.T, servePage)
	settings := m.settings().with("CONCURRENT_REQUESTS_PER_DOMAIN", 2)
	m.start(settings, pageURLs(site.secure.URL, 40)...).requireServedByMiddleware(40)
	require.LessOrEqual(m, len(countBy(site.visitsSince(0), byTunnel)), 2)
}

func (m middlewareTest) followsExitsWhenTunnelsClose() {
	requests := map[netip.AddrPort]int{}
	site := startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
		requests[v.from]++
		if requests[v.from] == 3 {
			panic(http.ErrAbortHandler) // Twisted repeats the request in a new tunnel, and does not tell Scrapy
		}
		servePage(w, r, v)
	})
	m.start(m.settings(), pageURLs(site.secure.URL, 100)...).requireServedByMiddleware(100)
}

func (m middlewareTest) refusesBadSettings() {
	site := startOwnSite(m.T, servePage)
	for _, c := range []struct {
		name  string
		value any
	}{
		{"EGRESSFLEET_GATEWAY", nil},
		{"EGRESSFLEET_GATEWAY", "http://pool-shop:" + crawlToken},
		{"EGRESSFLEET_BAN_STATUS", "forbidden"},
		{"EGRESSFLEET_BAN_STATUS", []int{429}},
		{"DOWNLOADER_MIDDLEWARES", map[string]int{middlewareName: 543}},
	} {
		s := m.start(m.settings().with(c.name, c.value), site.plain.URL)
		require.Error(m, s.Wait(), c.name)
		assert.Regexp(m, "ValueError: "+c.name+".*; (use|set)", s.Log.String())
		assert.NotContains(m, s.Log.String(), crawlToken)
	}
	require.Zero(m, site.visitCount())
}
