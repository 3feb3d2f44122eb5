//go:build tools

package e2e

import (
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	dummyPolicy = "scrapy.extensions.httpcache.DummyPolicy"
	rfcPolicy   = "scrapy.extensions.httpcache.RFC2616Policy"
	metaRefresh = `<meta http-equiv="refresh" content="0; url=/captcha">`
)

func (s scrapySettings) withCache(dir, policy string) scrapySettings {
	return s.with("HTTPCACHE_ENABLED", true).with("HTTPCACHE_DIR", dir).with("HTTPCACHE_POLICY", policy)
}

func respondWithHTML(status int, body string) answerFunc {
	return func(w http.ResponseWriter, _ *http.Request, _ visit) {
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// startRefusingSite returns a URL for each kind of refusal, over HTTP and HTTPS. All of them may be cached.
func (m middlewareTest) startRefusingSite() (site *crawlSite, urls []string) {
	refusals := map[string]answerFunc{
		"/forbidden":  respondWithHTML(http.StatusForbidden, metaRefresh),
		"/refresh":    respondWithHTML(http.StatusOK, metaRefresh+"CAPTCHA"),
		"/redirect":   respondWith(http.StatusMovedPermanently, "Location", "/captcha"),
		"/compressed": compressedCaptcha,
	}
	site = startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
		w.Header().Set("Cache-Control", "max-age=3600")
		assert.NotEqual(m, "/captcha", v.path, "a refusal was followed")
		if refusal, ok := refusals[v.path]; ok {
			refusal(w, r, v)
		} else {
			forbid(w, r, v) // the gateway compares exits at "/"
		}
	})
	for path := range refusals {
		urls = append(urls, site.plain.URL+path, site.secure.URL+path)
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
		assert.NotRegexp(m, "Proxy-Authorization|"+crawlToken, string(data), path)
		return err
	}))
}

func (m middlewareTest) cachesNoRefusal() {
	for policy, order := range map[string]int{dummyPolicy: 610, rfcPolicy: 749} {
		_, urls := m.startRefusingSite()
		limited := startOwnSite(m.T, respondWith(http.StatusTooManyRequests, "Cache-Control", "max-age=3600"))
		good := startOwnSite(m.T, respondWith(http.StatusOK, "Cache-Control", "max-age=3600"))
		dead := startOwnSite(m.T, servePage)
		dead.plain.Close() // the gateway answers with its own error
		urls = append(urls, limited.secure.URL, dead.plain.URL, good.plain.URL, good.secure.URL)

		dir := m.TempDir()
		settings := m.settings().withCache(dir, policy).with("RETRY_ENABLED", false)
		s := m.start(settings.with("DOWNLOADER_MIDDLEWARES", map[string]int{middlewareName: order}), urls...)
		require.Len(m, s.pages(), len(urls))
		require.Contains(m, s.Log.String(), "'httpcache/store': 2,", policy)
		m.requireNoLoginIn(dir)
	}
}

func (m middlewareTest) replacesCachedRefusal() {
	captcha := startOwnSite(m.T, refusingOnce(compressedCaptcha))
	limited := startOwnSite(m.T, refusingOnce(respondWith(http.StatusTooManyRequests)))
	urls := []string{captcha.plain.URL, limited.secure.URL}
	dir := m.TempDir()
	m.start(withoutMiddleware(m.fleet.proxy()).withCache(dir, dummyPolicy), urls...).pages()

	settings := m.settings().withCache(dir, dummyPolicy)
	offline := m.start(settings.with("HTTPCACHE_IGNORE_MISSING", true), captcha.plain.URL).pages()
	require.Len(m, offline, 1)
	require.Equal(m, http.StatusForbidden, offline[0].Status)
	for range 2 {
		s := m.start(settings, urls...)
		s.requireServed(2)
		require.Empty(m, s.reports())
		require.Equal(m, 2, captcha.visitCount())
		require.Equal(m, 2, limited.visitCount())
	}
}

// inTurn gives each request the next answer, and repeats the last one.
func inTurn(answers ...answerFunc) answerFunc {
	return func(w http.ResponseWriter, r *http.Request, v visit) {
		answers[0](w, r, v)
		if len(answers) > 1 {
			answers = answers[1:]
		}
	}
}

func (m middlewareTest) keepsStalePageAfterRefusal() {
	next := inTurn(servePage, compressedCaptcha, respondWith(http.StatusNotModified))
	site := startOwnSite(m.T, func(w http.ResponseWriter, r *http.Request, v visit) {
		w.Header().Set("Cache-Control", "max-age=0")
		w.Header().Set("ETag", `"1"`)
		next(w, r, v)
	})
	settings := m.settings().withCache(m.TempDir(), rfcPolicy)
	for range 2 {
		m.start(settings, site.secure.URL).requireServed(1)
	}
	require.Equal(m, 3, site.visitCount())
}

func (m middlewareTest) failsPageThatStaysRefused() {
	settings := m.settings().with("HTTPERROR_ALLOW_ALL", false)
	for name, settings := range map[string]scrapySettings{
		"retries used up": settings,
		"dont_retry":      settings.with("TEST_META", map[string]bool{"dont_retry": true}),
		"tls-intercept":   settings.with("EGRESSFLEET_GATEWAY", m.fleet.interceptingProxy()),
	} {
		site, urls := m.startRefusingSite()
		s := m.start(settings, urls...)
		require.Empty(m, s.pages(), name)
		require.Equal(m, len(urls), strings.Count(s.Log.String(), "errback HttpError"), name)
		require.Empty(m, m.fleet.bannedExits(m.T, site), name)
	}
}

func (m middlewareTest) failsPageIfIsBanRaises() {
	site := startOwnSite(m.T, respondWithHTML(http.StatusOK, "break is_ban"))
	s := m.start(m.settings().withCache(m.TempDir(), dummyPolicy), site.secure.URL)
	require.Empty(m, s.pages())
	require.Contains(m, s.Log.String(), "errback LookupError")
	require.NotContains(m, s.Log.String(), "httpcache/store")
}

// A site that marks a crawler with a cookie must recognise it at the next exit.
func (m middlewareTest) keepsCookiesOfRefusal() {
	mark := respondWith(http.StatusForbidden, "Set-Cookie", "refused=1")
	site := startOwnSite(m.T, inTurn(mark, func(w http.ResponseWriter, r *http.Request, v visit) {
		assert.Equal(m, "refused=1", r.Header.Get("Cookie"))
		servePage(w, r, v)
	}))
	m.start(m.settings(), site.secure.URL).requireServedByMiddleware(1)
}

func (m middlewareTest) obeysRefusedRobotsFile() {
	robots := inTurn(
		respondWith(http.StatusTooManyRequests, "Retry-After", "2"),
		respondWithHTML(http.StatusOK, "User-agent: *\nDisallow: /private\nDisallow: /CAPTCHA\n"), // misleads is_ban
	)
	site := startOwnSite(m.T, withRobotsFile(robots, servePage))
	// Without the report, the retry for robots.txt waits in the middleware.
	settings := withMiddleware(m.startFaultyGateway(sendStatus(http.StatusInternalServerError)))
	s := m.start(settings.with("ROBOTSTXT_OBEY", true), site.secure.URL+"/private", site.secure.URL+"/public")
	s.requireServedByMiddleware(1)
	require.Equal(m, map[string]int{"/robots.txt": 3, "/public": 1}, countBy(site.visitsSince(0), byPath))
}
