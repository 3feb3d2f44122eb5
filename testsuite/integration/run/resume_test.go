//go:build tools

package run

import (
	"fmt"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// stopping ends a run whose crawl the site is holding.
type stopping func(r *started, h *hold)

// bySignal sends a signal only to the run.
func bySignal(signal syscall.Signal) stopping {
	return func(r *started, h *hold) {
		r.Signal(signal)
		h.end() // Scrapy waits for its requests
		r.awaitExit(128 + int(signal))
	}
}

func byCtrlC(r *started, _ *hold) {
	require.NoError(r.folder.T, syscall.Kill(-r.pid, syscall.SIGINT))
	r.awaitExit(130)
}

func byLostPages(r *started, h *hold) {
	h.end()
	require.Equal(r.folder.T, new(0), r.awaitExit(123).CommandExitCode)
}

func byCrashOfCrawler(r *started, _ *hold) {
	require.NoError(r.folder.T, syscall.Kill(r.folder.crawlerPID(), syscall.SIGKILL))
	r.awaitExit(137)
}

func byKillOfRun(r *started, _ *hold) {
	crawler := r.folder.crawlerPID()
	r.Kill()
	fleettest.Eventually(r.folder.T, func() bool { return hasExited(crawler) })
}

// hasExited is also true for a process that nothing has reaped.
func hasExited(pid int) bool {
	command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return len(command) == 0
}

func TestResume_ContinuesACrawlAfterEachEnding(t *testing.T) {
	t.Parallel()
	f := startResumeFleet(t)
	for name, row := range map[string]struct {
		crawler linkCrawler
		stop    stopping
	}{
		"lost pages":             {requestsCrawler, byLostPages},
		"a crash of the crawler": {requestsCrawler, byCrashOfCrawler},
		"Ctrl-C":                 {requestsCrawler, byCtrlC},
		"a kill of run":          {requestsCrawler, byKillOfRun},
		"Ctrl-C for wget":        {wgetCrawler, byCtrlC},
		"SIGTERM for Scrapy, which then exits with 0": {scrapyCrawler, bySignal(syscall.SIGTERM)},
	} {
		f.subtest(name, func(t *testing.T, f *folder) {
			c := startCatalog(t)
			h := c.holdSecondHalf()
			first := f.startCrawl(c, row.crawler, resumeFlags...)
			first.WaitUntil(h.isReached.Load)
			row.stop(first, h)

			c.setObstacle(nil)
			f.requireResumed(c, row.crawler)
		})
	}

	f.subtest("--timeout", func(t *testing.T, f *folder) {
		c := startCatalog(t)
		h := c.holdSecondHalf()
		crawler := requestsCrawler
		crawler.maxRepeats = -1
		// A busy machine needs more time to reach the hold. Each run that ends before it can cut one answer.
		for limit := 2 * time.Second; !h.isReached.Load(); limit *= 2 {
			f.startCrawl(c, crawler, "--resume", "12h", "--timeout", limit.String()).awaitExit(124)
			crawler.maxRepeats++
		}
		c.setObstacle(nil)
		f.requireResumed(c, crawler)
	})
}

// No fleet is running here, so each run deletes the database that it has created.
func TestResume_FetchesThePagesBehindALostOneAndThenBeginsANewCrawl(t *testing.T) {
	t.Parallel()
	f := newResumeFolder(t)
	c := startCatalog(t)
	c.setObstacle(func(w http.ResponseWriter, _ *http.Request, page, _ int) bool {
		switch page {
		case 2:
			w.WriteHeader(http.StatusInternalServerError)
		case 3:
			w.Header().Set("Content-Length", "999")
			_, _ = w.Write(catalogPage(page)[:60]) // with a link
		default:
			return false
		}
		return true
	})
	const reachable = 34 // the two pages hide 12 others each

	first := f.startCrawl(c, requestsCrawler, resumeFlags...)
	began := first.awaitExit(123)
	require.Len(t, first.missing(), 2)
	require.Equal(t, reachable, began.ServedPages)
	require.Equal(t, began.StartedAt, began.CrawlBeganAt)
	require.NotContains(t, first.Log.String(), "  Resumed: ")
	require.False(t, f.Exists("state/temporal.db"))

	c.setObstacle(nil)
	second, resumed := f.requireResumed(c, requestsCrawler)
	require.Equal(t, reachable, resumed.Total.FromDisk)
	require.Equal(t, catalogPages-reachable, resumed.Total.Requests)
	require.Len(t, resumed.Sites, 1)
	require.Equal(t, reachable, resumed.Sites[0].FromDisk)
	require.Equal(t, began.StartedAt, resumed.CrawlBeganAt)
	require.Contains(t, second.Log.String(), fmt.Sprint("\n  Resumed: ", reachable, " answers"))
	require.Empty(t, resumed.Warnings)
	require.Empty(t, f.histories())

	next := f.startCrawl(c, requestsCrawler, resumeFlags...).awaitExit(0)
	f.requireWholeOutput()
	require.Len(t, c.takeServed(), catalogPages)
	require.Zero(t, next.Total.FromDisk)
	require.Equal(t, next.StartedAt, next.CrawlBeganAt)
}

func TestResume_IsNotDefeatedByCookiesThatTheSiteChanges(t *testing.T) {
	t.Parallel()
	f := startResumeFleet(t)
	const filterLifetime = 2 * time.Second
	for name, row := range map[string]struct {
		cookieFor func(*http.Request) *http.Cookie // nil for none
		pause     time.Duration                    // between the runs
	}{
		"a load balancer's, which each page replaces": {cookieFor: func(*http.Request) *http.Cookie {
			return &http.Cookie{Name: "route", MaxAge: 7 * 24 * 60 * 60}
		}},
		"a bot filter's, which has expired": {pause: filterLifetime, cookieFor: func(req *http.Request) *http.Cookie {
			if len(req.CookiesNamed("filter")) > 0 {
				return nil
			}
			return &http.Cookie{Name: "filter", Expires: time.Now().Add(filterLifetime)}
		}},
	} {
		f.subtest(name, func(t *testing.T, f *folder) {
			c := startCatalog(t)
			setCookie := func(w http.ResponseWriter, req *http.Request, _, _ int) (hasAnswered bool) {
				if cookie := row.cookieFor(req); cookie != nil {
					cookie.Value = fmt.Sprint(time.Now().UnixNano())
					cookie.Path = "/"
					http.SetCookie(w, cookie)
				}
				return false
			}
			c.setObstacle(func(w http.ResponseWriter, req *http.Request, page, served int) bool {
				setCookie(w, req, page, served)
				return failSecondHalf(w, req, page, served)
			})
			crawler := scrapyCrawler // which asks in another order each time
			crawler.maxRepeats = 0
			f.startCrawl(c, crawler, resumeFlags...).awaitExit(123)
			<-time.After(row.pause)

			c.setObstacle(setCookie)
			f.requireResumed(c, crawler)
		})
	}
}
