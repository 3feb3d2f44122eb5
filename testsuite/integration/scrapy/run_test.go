//go:build tools

package scrapy

import (
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// runTest is one Scrapy under "egressfleet run", in a directory of its own.
type runTest struct {
	*testing.T
	fleet  fleettest.Folder
	python string
	files  *fleettest.Env // only for its directory
}

func TestRun_GivesScrapyTheMiddleware(t *testing.T) {
	t.Parallel()
	f := fleettest.NewFolder(t, "--provider", "local", "--agent", "ShopBot")
	f.Edit("egressfleet.yaml", `{match: "*",`, `{match: "*", rate: 0,`)
	f.Setenv("EGRESSFLEET_GATEWAY_SITE_WAIT", "2s")
	f.Setenv("EGRESSFLEET_GATEWAY_INTERCEPT_SITE_CA", f.Write("sites.pem", string(testsite.CA(t).PEM)))
	f.Setenv("PYTHONDONTWRITEBYTECODE", 1)
	f.StartFleet("up")

	for version, python := range crawler.ScrapyPythons {
		for name, test := range map[string]func(runTest){
			"crawls on beside a paused site, and resumes without it": runTest.crawlsOnBesidePausedSite,
			"uses no retry for a Crawl-delay, and caches no 429":     runTest.usesNoRetryForCrawlDelay,
			"caches no error of the gateway":                         runTest.cachesNoGatewayError,
			"adds the wait in the queue to a short timeout":          runTest.addsQueueToTimeout,
			"gives up a site that blocks, and retries no 403":        runTest.givesUpSiteThatBlocks,
			"resumes a crawl that began without it":                  runTest.resumesCrawlBegunWithout,
			"keeps the delay only for pages that are not saved":      runTest.keepsDelayForSiteOnly,
			"hides saved answers from AutoThrottle":                  runTest.hidesSavedAnswersFromAutoThrottle,
			"asks the site again after saved captchas":               runTest.asksAgainAfterSavedCaptchas,
			"continues a JOBDIR with --resume":                       runTest.continuesJobWithResume,
			"finds the project in every way":                         runTest.findsProject,
			"stays out of other crawls":                              runTest.staysOut,
		} {
			t.Run(version+"/"+name, func(t *testing.T) {
				t.Parallel()
				r := runTest{T: t, fleet: f, python: python, files: fleettest.New(t)}
				r.files.Write("project.py", fleettest.ReadRepoFile(t, "testsuite/harness/crawler/testdata/project.py"))
				test(r)
			})
		}
	}
}

// start runs a script, in which $scrapy is Scrapy's command.
func (r runTest) start(script string, flags ...string) *fleettest.Process {
	args := slices.Concat([]string{"run", r.fleet.Dir, "--no-proxy", ""}, flags, []string{"--", "sh", "-c", script})
	cmd := r.fleet.Command("egressfleet", args...)
	cmd.Dir = r.files.Dir
	cmd.Env = append(cmd.Env, "scrapy="+r.python+" -u -m scrapy")
	return fleettest.Start(r.T, cmd)
}

// output returns that of a script which must succeed.
func (r runTest) output(script string, flags ...string) string {
	r.Helper()
	p := r.start(script, flags...)
	require.NoError(r, p.Wait())
	require.NotContains(r, p.Log.String(), "Traceback")
	return p.Log.String()
}

// outputWithoutPages is like output, for a script that asks no site for a page.
func (r runTest) outputWithoutPages(script string) string {
	r.Helper()
	p := r.start(script)
	require.EqualError(r, p.Wait(), "exit status 123")
	require.Contains(r, p.Log.String(), fleettest.NoPageServed)
	require.NotContains(r, p.Log.String(), "Traceback")
	return p.Log.String()
}

func (r runTest) urlsInFeed(name string) (urls []string) {
	r.Helper()
	var items []struct{ URL string }
	require.NoError(r, json.Unmarshal([]byte(r.files.Read(name)), &items))
	for _, item := range items {
		urls = append(urls, item.URL)
	}
	return urls
}

// awaitMissing returns the causes in the list of a run whose command exits with 0, by URL.
func (r runTest) awaitMissing(p *fleettest.Process, wantExit string) map[string]string {
	r.Helper()
	require.EqualError(r, p.Wait(), wantExit)
	require.Contains(r, p.Log.String(), "its command exited with 0")

	causes := map[string]string{}
	for line := range strings.Lines(r.files.Read("missing.jsonl")) {
		var page struct{ URL, Cause string }
		require.NoError(r, json.Unmarshal([]byte(line), &page))
		causes[page.URL] = page.Cause
	}
	return causes
}

// startShop starts a site whose front page links to its n pages, which get answer. It returns the URLs of all of them.
func (r runTest) startShop(robots string, n int, answer testsite.Answer) (*testsite.Site, []string) {
	site := testsite.StartOwn(r.T, func(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
		switch v.Path {
		case "/robots.txt":
			_, _ = w.Write([]byte(robots))
		case "/":
			w.Header()["Next"] = testsite.PageURLs("", n)
		default:
			answer(w, req, v)
		}
	})
	return site, append([]string{site.Secure.URL + "/"}, testsite.PageURLs(site.Secure.URL, n)...)
}

func (r runTest) crawlsOnBesidePausedSite() {
	const pages = 40
	var hasRecovered atomic.Bool
	paused, pausedURLs := r.startShop("", pages, func(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
		if !hasRecovered.Load() {
			testsite.RespondWith(http.StatusTooManyRequests, "Retry-After", "600")(w, req, v)
		}
	})
	_, healthyURLs := r.startShop("", pages, testsite.ServePage)
	const command = "$scrapy runspider project.py -s JOBDIR=job "
	// Scrapy saves the proxy's port with a retry. A user name of their own keeps other runs from taking that port.
	user := "--user=session-" + strings.ReplaceAll(paused.IP, ".", "x")

	first := r.start("exec "+command+"-O first.json -a urls="+pausedURLs[0]+","+healthyURLs[0],
		user, "--missing=missing.jsonl")
	first.WaitUntil(func() bool {
		log := first.Log.String()
		held := 0
		for _, url := range pausedURLs[1:] {
			if strings.Contains(log, "Keeping <GET "+url+"> until its host's pause ends") {
				held++
			}
		}
		// One request stays with Scrapy.
		return held >= pages-1 && strings.Count(log, "Scraped from") == len(healthyURLs)+1
	})
	first.Signal(syscall.SIGTERM)
	missing := r.awaitMissing(first, "signal: terminated")
	require.Contains(r, slices.Collect(maps.Values(missing)), "rateLimited")
	require.Subset(r, pausedURLs[1:], slices.Collect(maps.Keys(missing)))
	require.ElementsMatch(r, append(healthyURLs, pausedURLs[0]), r.urlsInFeed("first.json"))
	require.NotRegexp(r, `noticed (idle|exception|failure)|Traceback`, first.Log.String())
	for _, url := range healthyURLs {
		require.Equal(r, 1, strings.Count(first.Log.String(), "noticed request "+url+"\n"), url)
	}

	hasRecovered.Store(true)
	_, err := r.fleet.TryRun("egressfleet", "unpause", paused.IP)
	require.NoError(r, err)
	require.NotContains(r, r.output("env -u PYTHONPATH "+command+"-O second.json", user), holdBack)
	require.ElementsMatch(r, pausedURLs[1:], r.urlsInFeed("second.json"))
}

func (r runTest) resumesCrawlBegunWithout() {
	_, urls := r.startShop("", 20, testsite.ServePage)
	const command = "$scrapy runspider project.py -s JOBDIR=job -s CONCURRENT_REQUESTS=1 "

	r.output("env -u PYTHONPATH " + command + "-s CLOSESPIDER_PAGECOUNT=1 -O first.json -a urls=" + urls[0])
	require.Contains(r, r.output(command+"-O second.json"), holdBack)
	require.NotEmpty(r, r.urlsInFeed("second.json"))
	require.ElementsMatch(r, urls, slices.Concat(r.urlsInFeed("first.json"), r.urlsInFeed("second.json")))
}

func (r runTest) usesNoRetryForCrawlDelay() {
	site, urls := r.startShop("User-agent: *\nCrawl-delay: 1\n", 8, testsite.ServePage)
	command := "$scrapy runspider project.py -s RETRY_ENABLED=0 -s HTTPCACHE_ENABLED=1 -O items.json -a urls=" + urls[0]

	require.Contains(r, r.output(command), "'downloader/response_status_count/429'")
	require.ElementsMatch(r, urls, r.urlsInFeed("items.json"))

	visits := site.VisitCount()
	require.NotContains(r, r.outputWithoutPages(command), "'downloader/response_status_count/429'")
	require.ElementsMatch(r, urls, r.urlsInFeed("items.json"))
	require.Equal(r, visits, site.VisitCount())
}

// The gateway answers the site's other pages itself during the pause, which is too long for the middleware to wait.
func (r runTest) cachesNoGatewayError() {
	var hasRecovered atomic.Bool
	site, urls := r.startShop("", 4, func(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
		if !hasRecovered.Load() {
			testsite.RespondWith(http.StatusTooManyRequests, "Retry-After", "3600")(w, req, v)
		}
	})
	command := "$scrapy runspider project.py -s RETRY_ENABLED=0 -s HTTPCACHE_ENABLED=1 -s CONCURRENT_REQUESTS=1 " +
		"-O items.json -a urls=" + urls[0]
	first := r.start(command)
	require.ErrorContains(r, first.Wait(), "exit status 123")

	// Scrapy caches the site's own 429, as it would without the gateway.
	visits := testsite.CountBy(site.Visits(), testsite.ByPath)
	unsent := slices.DeleteFunc(slices.Clone(urls), func(url string) bool {
		return visits[strings.TrimPrefix(url, site.Secure.URL)] > 0
	})
	require.NotEmpty(r, unsent)

	hasRecovered.Store(true)
	_, err := r.fleet.TryRun("egressfleet", "unpause", site.IP)
	require.NoError(r, err)
	r.output(command)
	require.Subset(r, r.urlsInFeed("items.json"), unsent)
}

func (r runTest) addsQueueToTimeout() {
	_, urls := r.startShop("User-agent: *\nCrawl-delay: 2\n", 3, testsite.ServePage)

	const command = "$scrapy runspider project.py -s RETRY_ENABLED=0 -s DOWNLOAD_TIMEOUT=1 -O items.json -a urls="
	log := r.output(command + urls[0])
	require.ElementsMatch(r, urls, r.urlsInFeed("items.json"))
	// Some requests have been sent again after the gateway's 429, and each came back with the project's own timeout.
	require.Greater(r, strings.Count(log, "noticed request "), len(urls))
	require.Equal(r, strings.Count(log, "noticed request "), strings.Count(log, "noticed timeout 1.0\n"))
}

func (r runTest) givesUpSiteThatBlocks() {
	const pages = 4
	blocking, blocked := r.startShop("", pages, testsite.RespondWith(http.StatusTooManyRequests, "Retry-After", "3600"))
	denying, denied := r.startShop("", 1, testsite.Forbid)

	p := r.start("$scrapy runspider project.py -s RETRY_TIMES=0 -a urls="+blocked[0]+","+denied[0],
		"--missing=missing.jsonl")
	missing := r.awaitMissing(p, "exit status 123")
	want := map[string]string{denied[1]: "banned"}
	visits := testsite.CountBy(blocking.Visits(), testsite.ByPath)
	for _, url := range blocked[1:] {
		want[url] = "pause"
		if visits[strings.TrimPrefix(url, blocking.Secure.URL)] > 0 {
			want[url] = "rateLimited"
		}
	}
	require.Equal(r, want, missing)
	require.Contains(r, p.Log.String(), "Spider closed (finished)")
	require.Equal(r, pages+1, strings.Count(p.Log.String(), "noticed failure HttpError"))
	require.Equal(r, 1, strings.Count(p.Log.String(), "noticed request "+denied[1]))
	require.Equal(r, 1, testsite.CountBy(denying.Visits(), testsite.ByPath)["/0"])
}

// holdBack is in Scrapy's log if the middleware is enabled.
const holdBack = "egressfleet_run._holding.HoldBack"

func (r runTest) findsProject() {
	require.NoError(r, os.MkdirAll(r.files.Path("shop/deep"), 0o700))
	r.files.Write("shop/project.py", r.files.Read("project.py"))
	r.files.Write("shop/scrapy.cfg", "[settings]\ndefault = usual\nsecond = other\n")
	for _, name := range []string{"usual", "other"} {
		r.files.Write("shop/"+name+".py", "SPIDER_MODULES = ['project']\nBOT_NAME = '"+name+"'\n")
	}

	for script, bot := range map[string]string{
		"cd shop/deep; $scrapy crawl project":                                            "usual",
		"cd shop; SCRAPY_PROJECT=second $scrapy crawl project":                           "other",
		"PYTHONPATH=$PYTHONPATH:shop SCRAPY_SETTINGS_MODULE=other $scrapy crawl project": "other",
		"$scrapy runspider project.py -s DOWNLOADER_MIDDLEWARES={}":                      "scrapybot",
	} {
		out := r.outputWithoutPages(script)
		require.Contains(r, out, "(bot: "+bot+")", script)
		require.Contains(r, out, holdBack, script)
	}

	outside := r.outputWithoutPages("$scrapy crawl project -O items.json; echo status $?")
	require.Contains(r, outside, "only in a Scrapy project")
	require.Contains(r, outside, "status 2")

	_, urls := r.startShop("", 3, testsite.ServePage)
	inTunnels := r.output("$scrapy runspider project.py -O items.json -a urls="+urls[0], "--no-intercept")
	require.Contains(r, inTunnels, holdBack)
	require.ElementsMatch(r, urls, r.urlsInFeed("items.json"))
}

func (r runTest) staysOut() {
	r.files.Write("own.py", `
from scrapy.core.downloader.handlers.http11 import HTTP11DownloadHandler
from scrapy.core.scheduler import Scheduler
from egressfleet_scrapy import GatewayMiddleware
class Handler(HTTP11DownloadHandler): pass
class Queue(Scheduler): pass
class Middleware(GatewayMiddleware): pass
`)
	require.NoError(r, os.Mkdir(r.files.Path("old"), 0o700))
	r.files.Write("old/sitecustomize.py", "import scrapy\nscrapy.version_info = (2, 7, 1)\n")
	command := "PYTHONPATH=$PYTHONPATH:" + fleettest.RepoPath(r, crawler.MiddlewareDir) + " $scrapy runspider project.py "

	for _, script := range []string{
		command + `-s DOWNLOADER_MIDDLEWARES='{"own.Middleware": 610}'`,
		command + `-s DOWNLOAD_HANDLERS='{"https": "own.Handler"}'`,
		command + `-s SCHEDULER=own.Queue`,
		"EGRESSFLEET_GATEWAY= $scrapy runspider project.py",
		"PYTHONPATH=$PYTHONPATH:old $scrapy runspider project.py",
	} {
		out := r.outputWithoutPages(script)
		require.Contains(r, out, "Spider closed (finished)", script)
		require.NotContains(r, out, "egressfleet_run.", script)
	}
}
