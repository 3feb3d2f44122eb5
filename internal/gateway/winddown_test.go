package gateway

import (
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// The limits of a wind-down. docs/reference/run.md promises the first.
const (
	maxWaitInWindDown = 3 * time.Second
	maxLateWaits      = 32
)

func afterSignal() runlink.WindDown { return runlink.WindDown{Until: time.Now().Add(time.Minute)} }

// carriage is how a crawler's requests pass the gateway.
type carriage string

const (
	asPlain       carriage = "plain"
	asIntercepted carriage = "intercepted"
	asStreams     carriage = "intercepted HTTP2"
	inNewTunnels  carriage = "new tunnels"
	inKeptTunnels carriage = "kept tunnels"
)

var carriages = []carriage{asPlain, asIntercepted, asStreams, inNewTunnels, inKeptTunnels}

// runCrawler is the command of a run.
type runCrawler struct {
	crawler
	port   *runport.Port
	origin string
}

func (l *robotsLab) startRun(how carriage) runCrawler {
	c := runCrawler{port: new(runport.Port), origin: "https://" + site}
	if how == asPlain {
		c.origin = "http://" + site
	}
	if how == asIntercepted || how == asStreams {
		l.attachIntercepting(c.port)
	} else {
		l.attach(c.port)
		l.clientRoots = l.opts.SiteRoots
	}
	l.clientHTTP2 = how == asStreams
	c.crawler = l.crawler(noLogin)
	c.Transport.(*http.Transport).DisableKeepAlives = how == inNewTunnels
	return c
}

// fetch returns the status of a whole response, or 0.
func (c runCrawler) fetch(path string) int {
	resp, err := c.Get(c.origin + path)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return 0
	}
	return resp.StatusCode
}

func (c runCrawler) beginFetch(path string) <-chan int {
	status := make(chan int, 1)
	go func() { status <- c.fetch(path) }()
	advance(0)
	return status
}

// delayPages makes the site take some time for each page.
func (l *robotsLab) delayPages(latency func() time.Duration) {
	l.refuse(func(v visit) bool {
		if v.url != "http://"+site+"/robots.txt" && v.url != "https://"+site+"/robots.txt" {
			<-time.After(latency())
		}
		return false
	})
}

func TestWindDown_CutsEveryKindOfWait(t *testing.T) {
	t.Parallel()
	useTurn := func(_ *robotsLab, c runCrawler) { c.fetch("/first") }
	pause := func(l *robotsLab, c runCrawler) {
		c.fetch("/first")
		l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "50")
			w.WriteHeader(http.StatusTooManyRequests)
		})
		l.get("/robots.txt", "")
	}
	for name, row := range map[string]struct {
		rule    string
		prepare func(*robotsLab, runCrawler)
	}{
		"a rate":         {"rate: 0.02", useTurn},
		"a Crawl-delay":  {"robots: obey", useTurn},
		"a pause":        {"backoff: site", pause},
		"an exit's rest": {"backoff: exit", pause},
		"a concurrency": {"concurrency: 1", func(l *robotsLab, c runCrawler) {
			l.delayPages(func() time.Duration { return 20 * time.Second })
			c.beginFetch("/first")
		}},
		"a slow robots.txt": {"robots: obey", func(l *robotsLab, _ runCrawler) {
			l.serveFile(func(http.ResponseWriter, *http.Request) { <-time.After(20 * time.Second) })
		}},
		"a Pool": {"rate: 1", func(l *robotsLab, _ runCrawler) {
			l.pools.set(poolIn(v1.PoolIdle, "shop"))
			l.setFleet()
		}},
	} {
		for _, how := range carriages {
			t.Run(name+"/"+string(how), func(t *testing.T) {
				simulateRobots(t, func(t *testing.T, l *robotsLab) {
					l.opts.Limits.SiteWait = 2 * time.Minute
					l.useSites(`[{match: "*", ` + row.rule + `}]`)
					l.serveRules("User-agent: *\nCrawl-delay: 50\n")
					l.start(l.exits("a")...)
					c := l.startRun(how)
					row.prepare(l, c)
					status := c.beginFetch("/waiting")
					advance(4 * time.Second)
					require.Empty(t, status)
					c.port.Take()

					c.port.WindDown(afterSignal())
					advance(maxWaitInWindDown)
					if how == inKeptTunnels { // the client tries again in a new one
						advance(maxWaitInWindDown)
					}
					require.Len(t, status, 1)
					if how != inNewTunnels && how != inKeptTunnels {
						assert.Equal(t, http.StatusServiceUnavailable, <-status)
					}

					advance(2 * time.Minute)
					assert.Empty(t, l.visitsTo("/waiting"))
					assert.Empty(t, l.ejected())
					traffic := c.port.Take()
					assert.Equal(t, []runlink.Loss{{Miss: runlink.MissedUnsent}}, slices.Compact(lossesOf(traffic)))
					assert.Empty(t, traffic.Site(site).Failures)
				})
			})
		}
	}
}

func TestWindDown_CutsTheWaitOfAStreamForItsPlace(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.opts.Limits.MaxConnectionsPerToken = 1
		l.delayPages(func() time.Duration { return 20 * time.Second })
		l.start(l.exits("a")...)
		c := l.startRun(asStreams)
		sent := c.beginFetch("/sent")
		waiting := c.beginFetch("/waiting")
		c.port.WindDown(afterSignal())
		assert.Equal(t, http.StatusServiceUnavailable, <-waiting)
		assert.Equal(t, http.StatusOK, <-sent)
	})
}

func TestWindDown_SparesSentRequestsShortWaitsAndOtherRuns(t *testing.T) {
	t.Parallel()
	for _, how := range carriages {
		t.Run(string(how), func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.useSites(`[{match: "*", robots: obey, rate: 1}]`)
				l.delayPages(func() time.Duration { return 8 * time.Second })
				l.start(l.exits("a")...)
				other := l.startRun(how)
				ending := l.startRun(how)
				ending.port.WindDown(afterSignal())

				statuses := []<-chan int{ending.beginFetch("/page")}
				advance(time.Second)
				for range 10 {
					statuses = append(statuses, other.beginFetch("/page"))
				}
				for _, status := range statuses {
					assert.Equal(t, http.StatusOK, <-status)
				}
				assert.GreaterOrEqual(t, slices.Min(l.gapsBetween("/page")), time.Second)
			})
		})
	}
}

func TestWindDown_LeavesItsFetchOfRobotsToAnotherRun(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, rate: 0.1}]`)
		l.start(l.exits("a")...)
		l.request(protocolHTTP, wwwHost, "") // so that the fetch must wait for its turn
		ending := l.startRun(asPlain)
		cut := ending.beginFetch("/page")
		served := l.startRun(asPlain).beginFetch("/page")
		ending.port.WindDown(afterSignal())
		assert.Equal(t, http.StatusServiceUnavailable, <-cut)
		assert.Equal(t, http.StatusOK, <-served)
	})
}

func TestWindDown_EndsForACommandThatCrawlsOn(t *testing.T) {
	t.Parallel()
	const workers = 8
	for _, endsInKill := range []bool{false, true} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.useSites(`[{match: "*", rate: 1}]`)
			l.start(l.exits("a")...)
			c := l.startRun(asPlain)
			var failed atomic.Int64
			var crawling sync.WaitGroup
			for range workers {
				crawling.Go(func() {
					for range 50 {
						if c.fetch("/page") != http.StatusOK {
							failed.Add(1)
						}
					}
				})
			}
			advance(10 * time.Second)

			c.port.WindDown(runlink.WindDown{Until: time.Now().Add(time.Minute), EndsInKill: endsInKill})
			advance(time.Minute)
			inFirstMinute := failed.Load()
			crawling.Wait()
			assert.Equal(t, endsInKill, inFirstMinute > workers+maxLateWaits, "%d have failed", inFirstMinute)
			assert.Equal(t, inFirstMinute, failed.Load())
			assert.GreaterOrEqual(t, slices.Min(l.gapsBetween("/page")), time.Second)
		})
	}
}

func TestWindDown_CountsNoFailureForACommandThatDies(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.start(l.exits("a")...)
		l.serveRules("User-agent: *\nCrawl-delay: 20\n")
		l.get("/first", "")
		port := new(runport.Port)
		end := l.attach(port)
		l.client().send(plainRequest("GET", site, "/"))
		advance(5 * time.Second)
		port.WindDown(afterSignal())
		traffic := end()
		assert.Equal(t, []runlink.Miss{runlink.MissedUnsent}, missesOf(traffic))
		assert.Empty(t, traffic.Site(site).Failures)
	})
}

func TestWindDown_CutsTheWaitForAnExit(t *testing.T) {
	t.Parallel()
	eachExitLoss(t, func(t *testing.T, l *lab, p protocol, _ exitLoss, _ func()) {
		port := new(runport.Port)
		l.attach(port)
		waiting := l.send(p, "")
		advance(30500 * time.Millisecond)
		port.WindDown(afterSignal())
		advance(maxWaitInWindDown + 2*time.Second) // it may be about to make another attempt
		answered(t, waiting).assertRefused(t, http.StatusServiceUnavailable, "asked to end")
	})
}
