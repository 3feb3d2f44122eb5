//go:build tools

package scrapy

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// resume runs a script as the next run of the test's crawl, and leaves that unfinished. The script is in a file,
// because another command would begin another crawl.
func (r runTest) resume(script string) (log string) {
	r.Helper()
	r.files.Write("crawl.sh", script)
	p := r.start("sh crawl.sh && exit 9", "--resume=1h")
	require.EqualError(r, p.Wait(), "exit status 9")
	require.NotContains(r, p.Log.String(), "Traceback")
	return p.Log.String()
}

// crawlOf returns the command that fetches urls into items.json.
func crawlOf(urls []string, settings ...string) string {
	command := "$scrapy runspider project.py -O items.json -a urls=" + strings.Join(urls, ",")
	for _, setting := range settings {
		command += " -s " + setting
	}
	return command
}

// crawlTime returns the time for which the spider was open.
func (r runTest) crawlTime(log string) time.Duration {
	r.Helper()
	match := regexp.MustCompile(`'elapsed_time_seconds': ([\d.]+)`).FindStringSubmatch(log)
	require.NotNil(r, match)
	elapsed, err := time.ParseDuration(match[1] + "s")
	require.NoError(r, err)
	return elapsed
}

// The settings are those of "scrapy startproject", but with Scrapy's default of eight downloads for a site.
func (r runTest) keepsDelayForSiteOnly() {
	const (
		pages = 100
		delay = time.Second
		// The first request to the site arrives late, because the gateway must connect and fetch robots.txt.
		minGap = delay / 2
	)
	var mu sync.Mutex
	var arrivals []time.Time
	_, urls := r.startShop("", pages, func(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
		mu.Lock()
		defer mu.Unlock()
		arrivals = append(arrivals, time.Now())
		testsite.ServePage(w, req, v)
	})
	urls = urls[1:]
	unsaved := []string{urls[30], urls[32], urls[60], urls[61], urls[62]}
	saved := slices.DeleteFunc(slices.Clone(urls), func(url string) bool { return slices.Contains(unsaved, url) })
	r.resume(crawlOf(saved, "ROBOTSTXT_OBEY=1"))

	log := r.resume(crawlOf(urls, "ROBOTSTXT_OBEY=1", "DOWNLOAD_DELAY=1", "RANDOMIZE_DOWNLOAD_DELAY=0",
		"TWISTED_REACTOR=twisted.internet.asyncioreactor.AsyncioSelectorReactor"))

	require.ElementsMatch(r, urls, r.urlsInFeed("items.json"))
	require.Less(r, r.crawlTime(log), pages/5*delay)
	mu.Lock()
	defer mu.Unlock()
	require.Len(r, arrivals, pages)
	for i := len(saved) + 1; i < pages; i++ {
		require.Greater(r, arrivals[i].Sub(arrivals[i-1]), minGap)
	}
}

func (r runTest) hidesSavedAnswersFromAutoThrottle() {
	const pages, newPages = 40, 2
	_, urls := r.startShop("", pages, testsite.ServePage)
	urls = urls[1:]
	r.resume(crawlOf(urls[:pages-newPages]))

	log := r.resume(crawlOf(urls, "AUTOTHROTTLE_ENABLED=1", "AUTOTHROTTLE_DEBUG=1", "AUTOTHROTTLE_START_DELAY=1",
		"CONCURRENT_REQUESTS=2"))

	require.ElementsMatch(r, urls, r.urlsInFeed("items.json"))
	require.Equal(r, newPages, strings.Count(log, "| latency:"))
	require.Less(r, r.crawlTime(log), pages/2*time.Second)
}

// The gateway takes a captcha for a page, and saves it. Only the whole middleware asks the spider.
func (r runTest) asksAgainAfterSavedCaptchas() {
	var hasRecovered atomic.Bool
	site, urls := r.startShop("", 1, func(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
		if hasRecovered.Load() {
			testsite.ServePage(w, req, v)
			return
		}
		_, _ = w.Write([]byte("captcha"))
	})
	r.files.Write("project.py", r.files.Read("project.py")+`
    def is_ban(self, response: Response) -> bool:
        return b"captcha" in response.body

    custom_settings = {"DOWNLOADER_MIDDLEWARES": {"`+crawler.MiddlewareName+`": 610}, "TELNETCONSOLE_ENABLED": False}
`)
	command := "PYTHONPATH=" + fleettest.RepoPath(r, crawler.MiddlewareDir) + " " + crawlOf(urls[1:])
	require.Contains(r, r.resume(command), "noticed failure HttpError")

	hasRecovered.Store(true)
	visits := site.VisitCount()
	log := r.resume(command)

	require.Equal(r, urls[1:], r.urlsInFeed("items.json"))
	require.Equal(r, 1, testsite.CountBy(site.VisitsSince(visits), testsite.ByPath)["/0"])
	require.NotContains(r, log, "[egressfleet_scrapy] WARNING")
}

// The second run replays into a JOBDIR, so that the third finds requests there which were queued during a replay.
func (r runTest) continuesJobWithResume() {
	const pages, savedPages = 20, 15
	site, urls := r.startShop("", pages, testsite.ServePage)
	stopAfter := func(count int) string { return "CLOSESPIDER_PAGECOUNT=" + strconv.Itoa(count) }
	r.resume(crawlOf(urls[:1], "CONCURRENT_REQUESTS=1", stopAfter(savedPages)))

	job := []string{"JOBDIR=job", "DOWNLOAD_DELAY=0.2", "CONCURRENT_REQUESTS=4"}
	r.resume(crawlOf(urls[:1], append(job, stopAfter(3))...))
	first := r.urlsInFeed("items.json")
	r.resume(crawlOf(urls[:1], job...))
	second := r.urlsInFeed("items.json")

	require.NotEmpty(r, second)
	require.ElementsMatch(r, urls, slices.Concat(first, second))
	visits := testsite.CountBy(site.Visits(), testsite.ByPath)
	for path, count := range visits {
		require.Equal(r, 1, count, path)
	}
}
