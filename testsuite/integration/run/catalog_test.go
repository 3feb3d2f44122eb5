//go:build tools

package run

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// This file has the fleet, the site and the crawlers of the tests of --resume.

const (
	catalogPages = 60
	linksPerPage = 3
	// Every longPageInterval-th page is so long that a history gives it a file of its own.
	longPageInterval = 12

	historyDir = "state/resume"
)

var resumeFlags = []string{"--resume", "12h"}

// newResumeFolder returns a folder without limits for sites, which trusts those of testsite.CA. It starts nothing.
func newResumeFolder(t *testing.T) *folder {
	t.Helper()
	f, _ := newFolderWithSquids(t)
	f.Edit("egressfleet.yaml", `{match: "*",`, `{match: "*", rate: 0, robots: ignore, pauseStatus: [],`)
	f.Setenv("EGRESSFLEET_GATEWAY_INTERCEPT_SITE_CA", f.Write("site-root.pem", string(testsite.CA(t).PEM)))
	f.Setenv("PYTHONDONTWRITEBYTECODE", 1)
	copyClients(f)
	return f
}

func startResumeFleet(t *testing.T) *folder {
	t.Helper()
	f := newResumeFolder(t)
	f.StartFleet("up")
	return f
}

// histories returns the directories of the folder's unfinished crawls.
func (f *folder) histories() []string {
	dirs, err := filepath.Glob(f.Path(historyDir + "/*"))
	require.NoError(f.T, err)
	return dirs
}

// linkCrawler follows the links from the URL in $0, and writes the path and the checksum of each page to "output".
type linkCrawler struct {
	script string
	// maxRepeats is the number of answers that can be on their way to the crawler while the site holds another.
	maxRepeats int
}

var (
	requestsCrawler = linkCrawler{script: `exec ` + debianPython + ` clients/linked.py "$0" >output`}
	scrapyCrawler   = linkCrawler{
		script:     `exec scrapy runspider clients/linked_spider.py -s CONCURRENT_REQUESTS=4 -a url="$0" >output`,
		maxRepeats: 3,
	}
	wgetCrawler = linkCrawler{script: `rm -rf mirror && wget -q -r -l inf -nH -P mirror "$0" && cd mirror &&
		sha256sum pages/* | awk '{ print "/" $2, $1 }' >../output`}
)

// catalog is a site whose pages form a tree, so that a lost page hides those behind it. Its pages never change.
type catalog struct {
	url string // of the first page

	mu       sync.Mutex
	served   []int // the pages that were sent whole, since the latest call of takeServed
	obstacle obstacle
}

// obstacle sees each request for a page first. served is the length of the catalog's log.
type obstacle func(w http.ResponseWriter, req *http.Request, page, served int) (hasAnswered bool)

func startCatalog(t *testing.T) *catalog {
	c := new(catalog)
	ip := testsite.OwnAddress()
	site := testsite.Start(t, testsite.Options{
		Answer: c.serve,
		IP:     ip,
		TLS:    testsite.WithHTTP2(testsite.CA(t).Issue(t, ip)),
	})
	c.url = site.Secure.URL + "/pages/0"
	return c
}

func catalogPage(page int) []byte {
	text := fmt.Appendf(nil, "<!doctype html><body>page %d\n", page)
	for link := linksPerPage*page + 1; link <= linksPerPage*(page+1) && link < catalogPages; link++ {
		text = fmt.Appendf(text, "<a href=\"/pages/%d\">more</a>\n", link)
	}
	length := 200
	if page%longPageInterval == 1 {
		length = longPageBytes
	}
	random := rand.New(rand.NewPCG(uint64(page), 0)) // so that compression leaves a long page long
	for len(text) < length {
		text = fmt.Appendf(text, "%x\n", random.Uint64())
	}
	return text
}

func (c *catalog) serve(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
	page, err := strconv.Atoi(strings.TrimPrefix(v.Path, "/pages/"))
	if err != nil {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "text/html")

	c.mu.Lock()
	hinder := c.obstacle
	served := len(c.served)
	c.mu.Unlock()
	if hinder != nil {
		if hasAnswered := hinder(w, req, page, served); hasAnswered {
			return
		}
	}

	c.mu.Lock()
	c.served = append(c.served, page)
	c.mu.Unlock()
	_, _ = w.Write(catalogPage(page))
}

// setObstacle takes nil for none.
func (c *catalog) setObstacle(o obstacle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.obstacle = o
}

func (c *catalog) takeServed() []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	served := c.served
	c.served = nil
	return served
}

// failSecondHalf is an obstacle.
func failSecondHalf(w http.ResponseWriter, _ *http.Request, _, served int) (hasAnswered bool) {
	if served < catalogPages/2 {
		return false
	}
	w.WriteHeader(http.StatusInternalServerError)
	return true
}

// hold keeps a crawl in the middle of the catalog, for as long as a test needs.
type hold struct {
	isReached atomic.Bool
	// end fails the requests that are held, and all later ones.
	end func()
}

// holdSecondHalf makes the catalog stall in the middle of a body, once it has served half of its pages.
func (c *catalog) holdSecondHalf() *hold {
	ended := make(chan struct{})
	h := &hold{end: sync.OnceFunc(func() { close(ended) })}
	c.setObstacle(func(w http.ResponseWriter, req *http.Request, page, served int) bool {
		if served < catalogPages/2 {
			return false
		}
		text := catalogPage(page)
		_, _ = w.Write(text[:len(text)/2])
		_ = http.NewResponseController(w).Flush()
		h.isReached.Store(true)
		select {
		case <-ended:
		case <-req.Context().Done():
		}
		panic(http.ErrAbortHandler)
	})
	return h
}

// startCrawl starts a run. Its command writes its process ID to the file "crawler.pid".
func (f *folder) startCrawl(c *catalog, crawler linkCrawler, flags ...string) *started {
	f.T.Helper()
	require.NoError(f.T, os.RemoveAll(f.Path("output")))
	command := []string{"--no-proxy", "", "--", "sh", "-c", "echo $$ >crawler.pid; " + crawler.script, c.url}
	return f.start(slices.Concat(flags, command)...)
}

func (f *folder) crawlerPID() int {
	f.T.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(f.Read("crawler.pid")))
	require.NoError(f.T, err)
	return pid
}

// requireWholeOutput requires the output of a crawl that was never stopped: each page once, with all its bytes.
func (f *folder) requireWholeOutput() {
	f.T.Helper()
	var want []string
	for page := range catalogPages {
		want = append(want, fmt.Sprintf("/pages/%d %x\n", page, sha256.Sum256(catalogPage(page))))
	}
	require.ElementsMatch(f.T, want, slices.Collect(strings.Lines(f.Read("output"))))
}

// requireResumed runs a stopped crawl again. That must be whole, and ask the catalog only for what it has not served.
func (f *folder) requireResumed(c *catalog, crawler linkCrawler) (*started, summary) {
	t := f.T
	t.Helper()
	before := c.takeServed()
	require.NotEmpty(t, before)
	require.Less(t, len(before), catalogPages, "the crawl was not stopped")

	r := f.startCrawl(c, crawler, resumeFlags...)
	s := r.awaitExit(0)
	f.requireWholeOutput()
	after := c.takeServed()
	repeats := len(before) + len(after) - catalogPages
	require.LessOrEqual(t, repeats, crawler.maxRepeats, "the site has served %v, and then %v", before, after)
	require.Equal(t, catalogPages, s.ServedPages)
	require.Empty(t, r.missing())
	return r, s
}
