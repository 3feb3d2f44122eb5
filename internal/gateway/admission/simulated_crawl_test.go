package admission

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

const (
	ruleOfInit = `[{match: "*", rate: 1, pauseStatus: [502, 503, 504]}]`
	maxTries   = 3
)

// crawl is a crawler that tries each page three times.
type crawl struct {
	rules      string // of the scoreboard's gateway; empty is ruleOfInit
	crawlDelay time.Duration
	workers    int  // more than one put their retries last, as Scrapy does
	inTunnel   bool // the crawler reports refusals as the Scrapy middleware does, and the gateway sees no response

	pages    int           // 0 goes on for an hour, and then finishes the pages that it has begun
	siteWait time.Duration // 0 waits for any turn
	timeout  time.Duration // for a response; 0 waits for any
}

// visit is a line in the site's log.
type visit struct {
	at      time.Time
	refused bool // or not answered in time
	try     int  // from 0
}

// job is one try of a page.
type job struct{ page, try int }

// tieBreak is under a millisecond, and differs from job to job. Without it, a response and a turn would often be due in
// the same instant, and the scheduler would choose their order.
func (j job) tieBreak() time.Duration {
	const step, modulus = 618_041, 999_983 // nanoseconds
	n := maxTries*j.page + j.try + 1
	return time.Duration(n * n * step % modulus)
}

// crawler is a crawl under way.
type crawler struct {
	crawl
	gateways []*fixture // which get the requests in turn
	server   server
	end      time.Time

	mu      sync.Mutex // also guards the server
	begun   int        // pages
	fetches int
	retries []job
	log     []visit
}

func (c crawl) run(f *fixture, s server) []visit { return c.finish([]*fixture{f}, s).log }

func (c crawl) finish(gateways []*fixture, s server) *crawler {
	for _, f := range gateways {
		f.opts.CrawlDelay = func(string) time.Duration { return c.crawlDelay }
	}
	running := &crawler{crawl: c, gateways: gateways, server: s, end: time.Now().Add(time.Hour)}
	var workers sync.WaitGroup
	for range max(c.workers, 1) {
		workers.Go(running.work)
		<-time.After(time.Microsecond) // which fixes their order
	}
	workers.Wait()
	return running
}

func (c *crawler) work() {
	for {
		j, found := c.nextJob()
		if !found {
			return
		}
		served := c.fetch(j)
		if len(c.gateways) > 1 {
			<-time.After(turnaround)
		}
		j.try++
		if !served && j.try < maxTries {
			c.mu.Lock()
			c.retries = append(c.retries, j)
			c.mu.Unlock()
		}
	}
}

func (c *crawler) nextJob() (_ job, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasNewPages := c.begun < c.pages
	if c.pages == 0 {
		hasNewPages = time.Now().Before(c.end)
	}
	retryIsNext := c.workers <= 1 || !hasNewPages
	if len(c.retries) > 0 && retryIsNext {
		j := c.retries[0]
		c.retries = c.retries[1:]
		return j, true
	}
	if !hasNewPages {
		return job{}, false
	}
	c.begun++
	return job{page: c.begun - 1}, true
}

func (c *crawler) nextGateway() *fixture {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fetches++
	return c.gateways[c.fetches%len(c.gateways)]
}

func (c *crawler) fetch(j job) (served bool) {
	f := c.nextGateway()
	site := f.Site("www."+shop, shop)
	kind := pacing.PlainRequest
	if c.inTunnel {
		kind = pacing.LaterInTunnel
	}
	deadline := time.Now().Add(cmp.Or(c.siteWait, 24*time.Hour))
	request := site.request(pacing.Client{}, kind)
	request.Path = pacing.PathOf(shop, strconv.Itoa(j.page))
	turn, err := f.pacer.Acquire(f.t.Context(), request, deadline)
	if err != nil {
		return false
	}
	defer turn.Release()
	for site.claim(exitID, kind) > 0 {
		<-time.After(site.Rest(exitID))
	}

	sent := time.Now()
	resp, took := c.send(j)
	<-time.After(took + j.tieBreak())
	if resp == nil {
		site.noteResponseTime(turn, took, nil)
		return false
	}
	resp.Request = &http.Request{URL: &url.URL{Path: strconv.Itoa(j.page)}}
	retryAfter, isLimit := RateLimitOf(site.Rule, resp, time.Now())
	switch {
	case !c.inTunnel:
		site.Observe(exitID, sent, resp)
		site.noteResponseTime(turn, took, resp)
	case isLimit:
		f.report(feedback.RateLimit{Domain: shop, Exit: exitID, At: time.Now(), RetryAfter: retryAfter})
	}
	return resp.StatusCode == http.StatusOK
}

// send enters a request in the site's log. The response is nil if the crawler gives up first.
func (c *crawler) send(j job) (_ *http.Response, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	resp, took := c.server.answer(j.page)
	isLate := c.timeout > 0 && took > c.timeout
	c.log = append(c.log, visit{at: time.Now(), refused: isLate || resp.StatusCode != http.StatusOK, try: j.try})
	if isLate {
		return nil, c.timeout
	}
	return resp, took
}

// excess returns the time of a crawl, divided by what its usual spacing and its pauses need. Those double with each
// refusal in a row, except that a late retry needs no more than an immediate one.
func (c crawl) excess(t *testing.T, log []visit, usual time.Duration) float64 {
	var needed, pause time.Duration
	for i, v := range log[:len(log)-1] {
		if !v.refused {
			pause = 0
			needed += usual
			continue
		}
		pause = min(max(2*pause, time.Second), 5*time.Minute)
		if c.workers > 1 && v.try > 0 {
			pause = min(pause, time.Second<<v.try)
		}
		needed += max(usual, responseTime+pause)
		require.GreaterOrEqual(t, log[i+1].at.Sub(v.at), time.Second, "a pause")
	}
	return float64(log[len(log)-1].at.Sub(log[0].at)) / float64(needed)
}

// fullRateAt returns the time from which the site has had one request a second.
func fullRateAt(log []visit) time.Time {
	i := len(log) - 1
	for i > 0 && log[i].at.Sub(log[i-1].at) <= time.Second {
		i--
	}
	return log[i].at
}

func countRefused(log []visit) int {
	return len(slices.DeleteFunc(slices.Clone(log), func(v visit) bool { return !v.refused }))
}
