//go:build tools

package sites

import (
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const metaRefresh = `<meta http-equiv="refresh" content="0; url=/captcha">`

func respondWithHTML(status int, body string) testsite.Answer {
	return func(w http.ResponseWriter, _ *http.Request, _ testsite.Visit) {
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// startRefusingSite returns a URL for each kind of refusal, over HTTP and HTTPS. All of them may be cached.
func (m middlewareTest) startRefusingSite() (site *testsite.Site, urls []string) {
	refusals := map[string]testsite.Answer{
		"/forbidden":  respondWithHTML(http.StatusForbidden, metaRefresh),
		"/refresh":    respondWithHTML(http.StatusOK, metaRefresh+"CAPTCHA"),
		"/redirect":   testsite.RespondWith(http.StatusMovedPermanently, "Location", "/captcha"),
		"/compressed": testsite.CompressedCaptcha,
	}
	site = testsite.StartOwn(m.T, func(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
		w.Header().Set("Cache-Control", "max-age=3600")
		assert.NotEqual(m, "/captcha", v.Path, "a refusal was followed")
		if refusal, ok := refusals[v.Path]; ok {
			refusal(w, r, v)
		} else {
			testsite.Forbid(w, r, v) // the gateway compares exits at "/"
		}
	})
	for path := range refusals {
		urls = append(urls, site.Plain.URL+path, site.Secure.URL+path)
	}
	return site, urls
}

// requireNoLoginIn requires that no file below dir has a proxy login.
func (m middlewareTest) requireNoLoginIn(dir string) {
	files := os.DirFS(dir)
	require.NoError(m, fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		assert.NotRegexp(m, "Proxy-Authorization|"+fleettest.CrawlToken, string(data), path)
		return err
	}))
}

func (m middlewareTest) cachesNoRefusal() {
	for policy, order := range map[string]int{crawler.DummyPolicy: 610, crawler.RfcPolicy: 749} {
		_, urls := m.startRefusingSite()
		limited := testsite.StartOwn(m.T, testsite.RespondWith(http.StatusTooManyRequests, "Cache-Control", "max-age=3600"))
		good := testsite.StartOwn(m.T, testsite.RespondWith(http.StatusOK, "Cache-Control", "max-age=3600"))
		dead := testsite.StartOwn(m.T, testsite.ServePage)
		dead.Plain.Close() // the gateway answers with its own error
		urls = append(urls, limited.Secure.URL, dead.Plain.URL, good.Plain.URL, good.Secure.URL)

		dir := m.TempDir()
		settings := m.settings().WithCache(dir, policy).With("RETRY_ENABLED", false)
		s := m.start(settings.With("DOWNLOADER_MIDDLEWARES", map[string]int{crawler.MiddlewareName: order}), urls...)
		require.Len(m, s.Pages(), len(urls))
		require.Contains(m, s.Log.String(), "'httpcache/store': 2,", policy)
		m.requireNoLoginIn(dir)
	}
}

func (m middlewareTest) replacesCachedRefusal() {
	captcha := testsite.StartOwn(m.T, testsite.RefusingOnce(testsite.CompressedCaptcha))
	limited := testsite.StartOwn(m.T, testsite.RefusingOnce(testsite.RespondWith(http.StatusTooManyRequests)))
	urls := []string{captcha.Plain.URL, limited.Secure.URL}
	dir := m.TempDir()
	m.start(crawler.WithoutMiddleware(m.fleet.Proxy()).WithCache(dir, crawler.DummyPolicy), urls...).Pages()

	settings := m.settings().WithCache(dir, crawler.DummyPolicy)
	offline := m.start(settings.With("HTTPCACHE_IGNORE_MISSING", true), captcha.Plain.URL).Pages()
	require.Len(m, offline, 1)
	require.Equal(m, http.StatusForbidden, offline[0].Status)
	for range 2 {
		s := m.start(settings, urls...)
		s.RequireServed(2)
		require.Empty(m, s.Reports())
		require.Equal(m, 2, captcha.VisitCount())
		require.Equal(m, 2, limited.VisitCount())
	}
}

// inTurn gives each request the next answer, and repeats the last one.
func inTurn(answers ...testsite.Answer) testsite.Answer {
	return func(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
		answers[0](w, r, v)
		if len(answers) > 1 {
			answers = answers[1:]
		}
	}
}

func (m middlewareTest) keepsStalePageAfterRefusal() {
	next := inTurn(testsite.ServePage, testsite.CompressedCaptcha, testsite.RespondWith(http.StatusNotModified))
	site := testsite.StartOwn(m.T, func(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
		w.Header().Set("Cache-Control", "max-age=0")
		w.Header().Set("ETag", `"1"`)
		next(w, r, v)
	})
	settings := m.settings().WithCache(m.TempDir(), crawler.RfcPolicy)
	for range 2 {
		m.start(settings, site.Secure.URL).RequireServed(1)
	}
	require.Equal(m, 3, site.VisitCount())
}

func (m middlewareTest) failsPageThatStaysRefused() {
	settings := m.settings().With("HTTPERROR_ALLOW_ALL", false)
	for name, settings := range map[string]crawler.Settings{
		"retries used up": settings,
		"dont_retry":      settings.With("TEST_META", map[string]bool{"dont_retry": true}),
		"tls-intercept":   settings.With("EGRESSFLEET_GATEWAY", m.fleet.InterceptingProxy()),
	} {
		site, urls := m.startRefusingSite()
		s := m.start(settings, urls...)
		require.Empty(m, s.Pages(), name)
		require.Equal(m, len(urls), strings.Count(s.Log.String(), "errback HttpError"), name)
		require.Empty(m, m.fleet.BannedExits(m.T, site), name)
	}
}

func (m middlewareTest) failsPageIfIsBanRaises() {
	site := testsite.StartOwn(m.T, respondWithHTML(http.StatusOK, "break is_ban"))
	s := m.start(m.settings().WithCache(m.TempDir(), crawler.DummyPolicy), site.Secure.URL)
	require.Empty(m, s.Pages())
	require.Contains(m, s.Log.String(), "errback LookupError")
	require.NotContains(m, s.Log.String(), "httpcache/store")
}

// A site that marks a crawler with a cookie must recognise it at the next exit.
func (m middlewareTest) keepsCookiesOfRefusal() {
	mark := testsite.RespondWith(http.StatusForbidden, "Set-Cookie", "refused=1")
	site := testsite.StartOwn(m.T, inTurn(mark, func(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
		assert.Equal(m, "refused=1", r.Header.Get("Cookie"))
		testsite.ServePage(w, r, v)
	}))
	m.start(m.settings(), site.Secure.URL).RequireServedByMiddleware(1)
}

func (m middlewareTest) obeysRefusedRobotsFile() {
	robots := inTurn(
		testsite.RespondWith(http.StatusTooManyRequests, "Retry-After", "2"),
		respondWithHTML(http.StatusOK, "User-agent: *\nDisallow: /private\nDisallow: /CAPTCHA\n"), // misleads is_ban
	)
	site := testsite.StartOwn(m.T, withRobotsFile(robots, testsite.ServePage))
	// Without the report, the retry for robots.txt waits in the middleware.
	settings := crawler.WithMiddleware(m.startFaultyGateway(sendStatus(http.StatusInternalServerError)))
	s := m.start(settings.With("ROBOTSTXT_OBEY", true), site.Secure.URL+"/private", site.Secure.URL+"/public")
	s.RequireServedByMiddleware(1)
	require.Equal(m, map[string]int{"/robots.txt": 3, "/public": 1}, testsite.CountBy(site.Visits(), testsite.ByPath))
}
