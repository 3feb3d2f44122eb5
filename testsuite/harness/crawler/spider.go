package crawler

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// The Scrapy middleware, and a second Python to run it with.
const (
	MiddlewareDir  = "api/client/scrapy"
	MiddlewareName = "egressfleet_scrapy.GatewayMiddleware"
	// CondaPython has conda-forge's Scrapy. The scripts in .ci put it on PATH.
	CondaPython = "conda-scrapy-python"
)

// ScrapyPythons have the oldest and the newest packaged Scrapy.
var ScrapyPythons = map[string]string{"Debian": SystemPython, "conda-forge": CondaPython}

// The policies of Scrapy's cache.
const (
	DummyPolicy = "scrapy.extensions.httpcache.DummyPolicy"
	RfcPolicy   = "scrapy.extensions.httpcache.RFC2616Policy"
)

// Settings are written as JSON.
type Settings map[string]any

// WithMiddleware returns the settings that enable the middleware.
func WithMiddleware(proxy string) Settings {
	return Settings{"DOWNLOADER_MIDDLEWARES": map[string]int{MiddlewareName: 610}, "EGRESSFLEET_GATEWAY": proxy}
}

// WithoutMiddleware only sets the proxy, for the start URLs and the links.
func WithoutMiddleware(proxy string) Settings {
	return Settings{"TEST_META": map[string]string{"proxy": proxy}}
}

// With returns a copy with one more setting.
func (s Settings) With(name string, value any) Settings {
	s = maps.Clone(s)
	s[name] = value
	return s
}

// WithCache returns a copy with Scrapy's cache enabled.
func (s Settings) WithCache(dir, policy string) Settings {
	return s.With("HTTPCACHE_ENABLED", true).With("HTTPCACHE_DIR", dir).With("HTTPCACHE_POLICY", policy)
}

// Spider is a running testdata/pages.py. Its log has Scrapy's debug messages and statistics.
type Spider struct {
	*fleettest.Process
	t *testing.T
}

// Page is a response that reached the spider.
type Page struct {
	URL, Body string
	Status    int
	Exit      string // according to the middleware
}

// StartSpider crawls urls, and the links in their responses' Next headers.
func StartSpider(t *testing.T, python string, settings Settings, urls ...string) Spider {
	t.Helper()
	text, err := json.Marshal(settings)
	require.NoError(t, err)
	// Scrapy logs in its signal handler. Without -u, that fails during another log write, and the signal is lost.
	args := append([]string{"-B", "-u", fleettest.RepoPath(t, programsDir+"/pages.py")}, urls...)
	cmd := exec.Command(python, args...) //nolint:gosec // arguments come from the test
	cmd.Env = []string{
		"SETTINGS=" + string(text), "PYTHONPATH=" + fleettest.RepoPath(t, MiddlewareDir), "HOME=" + t.TempDir(),
	}
	return Spider{fleettest.Start(t, cmd), t}
}

var (
	pageLine    = regexp.MustCompile(`(?m)^page (.*)$`)
	warningLine = regexp.MustCompile(`\[egressfleet_scrapy\] WARNING: .*`)
)

// Pages waits for the end of the crawl.
func (s Spider) Pages() (pages []Page) {
	s.t.Helper()
	require.NoError(s.t, s.Wait())
	for _, line := range pageLine.FindAllStringSubmatch(s.Log.String(), -1) {
		var page Page
		require.NoError(s.t, json.Unmarshal([]byte(line[1]), &page))
		pages = append(pages, page)
	}
	return pages
}

// WaitForPages waits until n responses have reached the spider.
func (s Spider) WaitForPages(n int) {
	s.WaitUntil(func() bool { return len(pageLine.FindAllString(s.Log.String(), -1)) >= n })
}

// WaitForOutage waits until the middleware has found the gateway unavailable.
func (s Spider) WaitForOutage() {
	s.WaitUntil(func() bool { return strings.Contains(s.Log.String(), "is not available; requests wait") })
}

// RequireServed requires n different pages from testsite.ServePage, and nothing else.
func (s Spider) RequireServed(n int) []Page {
	s.t.Helper()
	pages, served := s.Pages(), map[string]bool{}
	for _, page := range pages {
		if page.Status == http.StatusOK && strings.HasPrefix(page.Body, "127.") {
			served[page.URL] = true
		}
	}
	require.Zero(s.t, n-len(served), "lost pages, of %d", n)
	require.Zero(s.t, len(pages)-n, "further responses")
	return pages
}

// RequireServedByMiddleware also requires that the middleware knew each page's exit.
func (s Spider) RequireServedByMiddleware(n int) {
	s.t.Helper()
	for _, page := range s.RequireServed(n) {
		require.Equal(s.t, page.Body, page.Exit, page.URL)
	}
	s.RequireCleanLog()
}

// RequireCleanLog requires that the output, which includes each request's meta and headers, has no
// token and no complaint about the middleware's code.
func (s Spider) RequireCleanLog() {
	s.t.Helper()
	for _, text := range []string{
		"s3cret", base64.StdEncoding.EncodeToString([]byte("pool-shop:" + fleettest.CrawlToken)),
		"Unhandled", "GatewayMiddleware.", "egressfleet_scrapy/",
	} {
		require.Zero(s.t, strings.Count(s.Log.String(), text), "the log has %q", text)
	}
}

// Warnings returns the middleware's warnings.
func (s Spider) Warnings() []string { return warningLine.FindAllString(s.Log.String(), -1) }

// Reports returns the middleware's statistics, such as "reported/banned", without their values.
func (s Spider) Reports() (names []string) {
	for _, match := range regexp.MustCompile(`'egressfleet/(\S+)':`).FindAllStringSubmatch(s.Log.String(), -1) {
		names = append(names, match[1])
	}
	return names
}
