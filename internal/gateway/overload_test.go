package gateway

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// threadPool is a crawler that tries each page once, and its site.
type threadPool struct {
	threads, pages   int
	timeout          time.Duration
	rule             string
	fastest, slowest time.Duration // of the site's responses
	siteWait         time.Duration // 0 is what "init --agent" writes
}

func (p threadPool) startSite(l *robotsLab) {
	l.opts.Limits.SiteWait = cmp.Or(p.siteWait, 2*time.Minute)
	l.decidesLate = true
	l.useSites(`[{match: "*", ` + p.rule + `}]`)
	l.serveRules("User-agent: *\nCrawl-delay: 5\n")
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(1, 2))
	l.delayPages(func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		return p.fastest + time.Duration(random.Int64N(int64(p.slowest-p.fastest)))
	})
	exit := l.tunnelsToSite("a")
	l.start(l.upstream("a", func(u *testUpstream, c net.Conn) {
		<-time.After(20 * time.Millisecond) // a round trip
		exit(u, c)
	}))
}

// crawl returns how many times the threads have got the page.
func (p threadPool) crawl(c runCrawler, path string) int {
	var begun, got atomic.Int64
	var threads sync.WaitGroup
	for range p.threads {
		threads.Go(func() {
			thread := c.newThread(p.timeout)
			defer thread.hangUp()
			for begun.Add(1) <= int64(p.pages) {
				if thread.fetch(path) == http.StatusOK {
					got.Add(1)
				} else {
					thread.hangUp()
				}
			}
		})
		<-time.After(1013 * time.Microsecond) // so that no two events are at the same instant
	}
	threads.Wait()
	return int(got.Load())
}

// crawlerThread has a connection of its own.
type crawlerThread struct {
	runCrawler
	conn atomic.Pointer[net.Conn]
}

func (c runCrawler) newThread(timeout time.Duration) *crawlerThread {
	thread := &crawlerThread{runCrawler: c}
	transport := c.Transport.(*http.Transport).Clone()
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err == nil {
			thread.conn.Store(&conn)
		}
		return conn, err
	}
	thread.Client = &http.Client{Transport: transport, Timeout: timeout}
	return thread
}

// hangUp does what most clients do after a timeout. Go's own would go on waiting for the reply to its CONNECT.
func (t *crawlerThread) hangUp() {
	t.CloseIdleConnections()
	if conn := t.conn.Load(); conn != nil {
		_ = (*conn).Close()
	}
}

// crawlResult is judged by the site and the crawler.
type crawlResult struct {
	asked, got   int
	warning, log string
}

func (p threadPool) simulate(t *testing.T, how carriage) (result crawlResult) {
	simulateRobots(t, func(_ *testing.T, l *robotsLab) {
		p.startSite(l)
		c := l.startRun(how)
		result.got = p.crawl(c, "/page")
		result.asked = len(l.visitsTo("/page"))
		result.warning = c.port.TakeOverload()
		result.log = l.logs.String()
	})
	return result
}

// crowd returns the pool that the tests vary.
func crowd(change func(*threadPool)) threadPool {
	p := threadPool{
		threads: 50, pages: 500, timeout: 10 * time.Second,
		rule: "rate: 1", fastest: 200 * time.Millisecond, slowest: time.Second,
	}
	if change != nil {
		change(&p)
	}
	return p
}

func TestOverload_WastesFewTurnsAndGivesAdviceThatWorks(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for name, row := range map[string]struct {
		// byArrival is the most pages that the pool gets, by any carriage, if every turn goes to its oldest request.
		byArrival int
		change    func(*threadPool)
	}{
		"50 threads":  {68, nil},
		"12 threads":  {115, func(p *threadPool) { p.threads, p.pages = 12, 200 }},
		"200 threads": {139, func(p *threadPool) { p.threads, p.rule, p.pages = 200, "rate: 5", 1000 }},
		"timeout 3s":  {36, func(p *threadPool) { p.threads, p.timeout = 20, 3*time.Second }},
		"timeout 30s": {128, func(p *threadPool) { p.timeout, p.pages = 30*time.Second, 300 }},
		"fast site":   {98, func(p *threadPool) { p.fastest, p.slowest = 10*time.Millisecond, 50*time.Millisecond }},
		"slow site":   {48, func(p *threadPool) { p.fastest, p.slowest = 2*time.Second, 5*time.Second }},
		"Crawl-delay": {13, func(p *threadPool) { p.threads, p.rule = 20, "robots: obey" }},
		"concurrency": {228, func(p *threadPool) { p.rule = "concurrency: 2" }},
	} {
		for _, how := range []carriage{asPlain, asIntercepted, inNewTunnels, inKeptTunnels} {
			t.Run(name+"/"+string(how), func(t *testing.T) {
				t.Parallel()
				byArrival := row.byArrival
				if name == "concurrency" && how == inKeptTunnels { // which are slow to give up their places
					byArrival = 146
				}
				pool := crowd(row.change)
				result := pool.simulate(t, how)
				t.Logf("got %d of the %d pages that the site was asked for", result.got, result.asked)
				assert.GreaterOrEqual(t, 100*result.got, 85*result.asked)
				assert.GreaterOrEqual(t, result.got, byArrival)
				assert.Equal(t, 1, strings.Count(result.log, "time out while they wait"))
				pool.followAdvice(t, how, result.warning)
			})
		}
	}
}

func TestOverload_AtASlowSiteAlsoAdvisesAConcurrency(t *testing.T) {
	t.Parallel()
	pool := threadPool{
		threads: 10, pages: 100, timeout: 30 * time.Second,
		rule: "rate: 1", fastest: 7500 * time.Millisecond, slowest: 8500 * time.Millisecond,
	}
	require.Regexp(t, `workers for this site to .* timeout .*; or, if the site can bear .*, concurrency: 8}`,
		pool.simulate(t, asPlain).warning)
	pool.rule = "rate: 1, concurrency: 8"
	require.Equal(t, pool.pages, pool.simulate(t, asPlain).got)

	quick := crowd(func(p *threadPool) { p.pages = 200 })
	require.Regexp(t, `timeout to \d+s$`, quick.simulate(t, asPlain).warning)
}

// followAdvice requires each fix in a warning to end the losses.
func (p threadPool) followAdvice(t *testing.T, how carriage, warning string) {
	smaller := p
	smaller.threads = numberIn(warning, `workers for this site to (\d+)`)
	smaller.pages = 10 * smaller.threads
	result := smaller.simulate(t, how)
	assert.Equal(t, smaller.pages, result.got, warning)
	assert.Empty(t, result.warning)

	patient := p
	patient.timeout = time.Duration(numberIn(warning, `timeout .*to (\d+)s`)) * time.Second
	patient.siteWait = time.Duration(numberIn(warning, `siteWait to (\d+)s`)) * time.Second
	patient.pages = 2 * p.threads
	require.Greater(t, patient.timeout, p.timeout, warning)
	isRelayed := how == inNewTunnels || how == inKeptTunnels
	if isRelayed && patient.timeout > time.Minute { // Go's client waits no longer for the reply to a CONNECT
		return
	}
	assert.Equal(t, patient.pages, patient.simulate(t, how).got, warning)
}

// numberIn returns 0 if the pattern does not match.
func numberIn(text, pattern string) (number int) {
	if match := regexp.MustCompile(pattern).FindStringSubmatch(text); match != nil {
		number, _ = strconv.Atoi(match[1])
	}
	return number
}

func TestOverload_LeavesAPatientRunItsOrderAndItsShare(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		pool := crowd(nil)
		pool.startSite(l)
		hasty := l.startRun(asPlain)
		patient := l.startRun(asPlain)
		got := make(chan int)
		go func() { got <- pool.crawl(hasty, "/hasty") }()
		advance(25500 * time.Millisecond)

		var want []string
		for i := range 30 {
			path := fmt.Sprintf("/%d/patient", i)
			want = append(want, patient.origin+path)
			patient.beginFetch(path)
			advance(300 * time.Millisecond)
		}
		hastyGot := <-got
		assert.Equal(t, want, urlsOf(l.visitsTo("/patient")))
		assert.LessOrEqual(t, slices.Max(l.gapsBetween("/patient")), 2*time.Second)
		assert.Empty(t, patient.port.TakeOverload())
		assert.GreaterOrEqual(t, 100*hastyGot, 85*len(l.visitsTo("/hasty")))
		assert.LessOrEqual(t, slices.Max(l.gapsBetween("/hasty")), 3*time.Second)
	})
}

func urlsOf(visits []visit) (urls []string) {
	for _, v := range visits {
		urls = append(urls, v.url)
	}
	return urls
}

func TestOverload_StarvesNoPatientRequestOfTheSameClient(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		pool := crowd(nil)
		pool.startSite(l)
		c := l.startRun(asPlain)
		var crawling sync.WaitGroup
		defer crawling.Wait()
		crawling.Go(func() { pool.crawl(c, "/hasty") })
		advance(30100 * time.Millisecond)

		status := c.beginFetch("/patient")
		advance(pool.timeout + 3*time.Second)
		require.Len(t, status, 1)
		assert.Equal(t, http.StatusOK, <-status)
	})
}

func TestOverload_IsNotABrowserThatLeavesAPage(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		page := crowd(func(p *threadPool) { p.threads, p.pages, p.timeout = 12, 12, 3500*time.Millisecond })
		page.startSite(l)
		c := l.startRun(asStreams)
		require.Less(t, page.crawl(c, "/left"), 5)

		var want []string
		for i := range 20 {
			path := fmt.Sprintf("/%d/next", i)
			want = append(want, c.origin+path)
			c.beginFetch(path)
		}
		advance(time.Minute)
		assert.Equal(t, want, urlsOf(l.visitsTo("/next")))
		assert.Equal(t, time.Second, slices.Max(l.gapsBetween("/next")))
		assert.Empty(t, c.port.TakeOverload())
	})
}

func TestOverload_IsNotAPoolThatTimesOutDuringAPause(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		pool := crowd(func(p *threadPool) { p.threads, p.pages, p.rule = 8, 300, "rate: 3" })
		pool.startSite(l)
		l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "41")
			w.WriteHeader(http.StatusTooManyRequests)
		})
		c := l.startRun(asPlain)
		time.AfterFunc(10*time.Second, func() { c.fetch("/robots.txt") })

		const timeoutsInPause = 4
		assert.GreaterOrEqual(t, pool.crawl(c, "/page"), pool.pages-timeoutsInPause*pool.threads)
		assert.Empty(t, c.port.TakeOverload())
	})
}

func TestOverload_FollowsASiteThatSlowsDown(t *testing.T) {
	t.Parallel()
	for _, how := range []carriage{asPlain, inKeptTunnels} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			pool := crowd(func(p *threadPool) { p.threads, p.pages = 25, 500 })
			pool.startSite(l)
			time.AfterFunc(time.Minute, func() {
				l.delayPages(func() time.Duration { return 3100 * time.Millisecond })
			})
			got := pool.crawl(l.startRun(how), "/page")
			assert.GreaterOrEqual(t, 100*got, 85*len(l.visitsTo("/page")), how)
		})
	}
}
