package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/internal/base/retryafter"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// This file has the scoreboard's crawlers. They are HTTPS clients of the whole gateway, and know only what it answers.

// turnaround is the time from a response to the worker's next request. News between gateways needs one hop where that
// needs two.
const turnaround = 3 * time.Millisecond

// crawl describes a crawler and its work.
type crawl struct {
	workers int // more than one put their retries last, as Scrapy does
	tries   int // of each page
	// timeout is that of one try, from when it is sent to the gateway. 0 waits for ever.
	timeout time.Duration
	// obeysRetryAfter makes a worker repeat a failed request itself, after the time in that header, as urllib3 does.
	obeysRetryAfter bool
	// startGap is the time between the starts of two workers, and thinks that between two pages of one.
	startGap, thinks time.Duration
	// ahead, if set, is how many pages the crawler has begun beyond those of its workers. A retry then follows those
	// instead of coming last, as it does while Scrapy reads its start URLs.
	ahead int
	// reports makes the crawler behave like the Scrapy middleware in tunnels that are not intercepted: it reports the
	// site's rate-limit responses, which the gateway cannot see, and waits after the gateway's 429 without using a try.
	reports bool
	header  http.Header // that its HTTP library adds to each request

	pages int // 0 goes on for an hour, and then finishes the pages that it has begun
	// links is how many further pages each one names. With 0, the crawler knows all of them from the start.
	links int
	// pagesPerSite, if set, divides the pages among several sites.
	pagesPerSite int
	// sitesInTurn, if set, deals the pages out to so many sites instead.
	sitesInTurn int
	// isOfOtherSite sends all requests to otherSite instead.
	isOfOtherSite bool

	rules      string        // of the gateway; empty is rulesOfInit
	siteWait   time.Duration // 0 is that of "init --agent"
	crawlDelay time.Duration
	outsideRun bool
}

func (c crawl) under(rules string) crawl {
	c.rules = rules
	return c
}

func (c crawl) of(pages int) crawl {
	c.pages = pages
	return c
}

func (c crawl) hostOf(page int) string {
	switch {
	case c.pagesPerSite > 0:
		return fmt.Sprintf("site%d.example", page/c.pagesPerSite)
	case c.sitesInTurn > 0:
		return fmt.Sprintf("site%d.example", page%c.sitesInTurn)
	case c.isOfOtherSite:
		return otherSite
	default:
		return site
	}
}

// try is one request for a page.
type try struct {
	page   int
	number int // from 0
}

// retry is a try that is waiting for a worker. failedAfter is how many had been started when the previous one failed.
type retry struct {
	try
	failedAfter int
}

// tieBreak is under a millisecond, and differs from try to try. Without it, a response, a timeout and a turn would
// often be due in the same instant, and the scheduler would choose their order.
func (t try) tieBreak() time.Duration {
	const step, modulus = 618_041, 999_983 // nanoseconds
	n := 3*t.page + t.number + 1
	return time.Duration(n * n * step % modulus)
}

// crawlOutput is what a crawler knows when it has ended.
type crawlOutput struct {
	begun    int               // pages
	received map[int]time.Time // by page
	told     int               // the gateway's own 429s
	took     time.Duration
}

// runningCrawl is a crawl under way.
type runningCrawl struct {
	crawl
	lab *scoreLab
	end time.Time // for a crawl without a number of pages

	changed *sync.Cond // its lock guards the fields below
	known   []int      // the linked pages that have not been begun
	retries []retry
	started int // tries
	busy    int // workers
	fetches int
	crawlOutput
}

func (c crawl) run(l *scoreLab) crawlOutput {
	start := time.Now()
	r := &runningCrawl{crawl: c, lab: l, end: start.Add(time.Hour), changed: sync.NewCond(new(sync.Mutex))}
	r.received = map[int]time.Time{}
	r.known = []int{0}

	var workers sync.WaitGroup
	for range c.workers {
		workers.Go(r.work)
		<-time.After(c.startGap + time.Microsecond) // which fixes their order
	}
	workers.Wait()
	r.took = time.Since(start)
	return r.crawlOutput
}

func (r *runningCrawl) work() {
	var transports []*http.Transport
	for _, gateway := range r.lab.gateways {
		transports = append(transports, r.transportTo(gateway))
	}
	defer func() {
		for _, transport := range transports {
			transport.CloseIdleConnections()
		}
	}()

	for {
		next, found := r.nextTry()
		if !found {
			return
		}
		var answer answer
		for {
			answer = r.fetch(transports, next)
			waitsForFree := r.reports && answer.isOur429
			repeats := r.obeysRetryAfter && answer.status != http.StatusOK && next.number+1 < r.tries
			if !waitsForFree && !repeats {
				break
			}
			if !waitsForFree {
				next.number++
			}
			<-time.After(answer.retryAfter + next.tieBreak())
		}
		r.finish(next, answer.status == http.StatusOK)
		<-time.After(r.thinks + turnaround + next.tieBreak())
	}
}

// refusedTunnel is the gateway's answer to a CONNECT.
type refusedTunnel struct{ *http.Response }

func (r refusedTunnel) Error() string { return r.Status }

func (r *runningCrawl) transportTo(gateway *lab) *http.Transport {
	proxy := &url.URL{Scheme: "http", Host: gateway.addr}
	roots := r.lab.clientRoots
	if r.reports {
		roots = r.lab.opts.SiteRoots
	} else if r.outsideRun {
		proxy.User = url.UserPassword("tls-intercept", "x")
	}
	return &http.Transport{
		Proxy: http.ProxyURL(proxy), DialContext: gateway.dial, DisableCompression: true,
		TLSClientConfig: &tls.Config{RootCAs: roots, CurvePreferences: []tls.CurveID{tls.X25519}},
		OnProxyConnectResponse: func(_ context.Context, _ *url.URL, _ *http.Request, resp *http.Response) error {
			if resp.StatusCode != http.StatusOK {
				return refusedTunnel{resp}
			}
			return nil
		},
	}
}

// nextTry waits while other workers may still find a page, or fail one.
func (r *runningCrawl) nextTry() (_ try, found bool) {
	r.changed.L.Lock()
	defer r.changed.L.Unlock()
	for {
		page, hasNewPage := r.nextPage()
		retryIsDue := r.ahead > 0 && len(r.retries) > 0 && r.started >= r.retries[0].failedAfter+r.ahead
		retryIsNext := r.workers == 1 || !hasNewPage || retryIsDue
		switch {
		case len(r.retries) > 0 && retryIsNext:
			next := r.retries[0]
			r.retries = r.retries[1:]
			r.busy++
			r.started++
			return next.try, true
		case hasNewPage:
			if r.links > 0 {
				r.known = r.known[1:]
			}
			r.begun++
			r.busy++
			r.started++
			return try{page: page}, true
		case r.busy == 0:
			return try{}, false
		}
		r.changed.Wait()
	}
}

func (r *runningCrawl) nextPage() (page int, found bool) {
	switch {
	case r.links > 0 && len(r.known) == 0:
		return 0, false
	case r.links > 0:
		return r.known[0], true
	case r.pages == 0:
		return r.begun, time.Now().Before(r.end)
	default:
		return r.begun, r.begun < r.pages
	}
}

func (r *runningCrawl) finish(done try, isServed bool) {
	r.changed.L.Lock()
	defer r.changed.L.Unlock()
	defer r.changed.Broadcast()
	r.busy--
	if !isServed {
		if done.number+1 < r.tries {
			next := try{page: done.page, number: done.number + 1}
			r.retries = append(r.retries, retry{try: next, failedAfter: r.started})
		}
		return
	}

	r.received[done.page] = time.Now()
	for link := 1; link <= r.links; link++ {
		if page := done.page*r.links + link; page < r.pages {
			r.known = append(r.known, page)
		}
	}
}

// answer is the result of a try. Its status is 0 after a timeout, or if the connection has closed.
type answer struct {
	status     int
	retryAfter time.Duration
	isOur429   bool
}

// fetch sends the requests to the gateways in turn.
func (r *runningCrawl) fetch(transports []*http.Transport, t try) answer {
	r.changed.L.Lock()
	r.fetches++
	gateway := r.fetches % len(transports)
	r.changed.L.Unlock()

	ctx, cancel := context.WithTimeout(r.lab.t.Context(), cmp.Or(r.timeout, 24*time.Hour)+t.tieBreak())
	defer cancel()
	address := fmt.Sprintf("https://%s/%d", r.hostOf(t.page), t.page)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	assert.NoError(r.lab.t, err)
	maps.Copy(req.Header, r.header)
	req.Header.Set("X-Try", strconv.Itoa(t.number))

	resp, err := transports[gateway].RoundTrip(req)
	if refused, ok := errors.AsType[refusedTunnel](err); ok {
		return r.answerOf(refused.Response)
	}
	if err != nil {
		return answer{}
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return answer{}
	}
	if r.reports {
		r.report(r.lab.gateways[gateway], req.URL.Host, resp)
	}
	return r.answerOf(resp)
}

func (r *runningCrawl) answerOf(resp *http.Response) answer {
	a := answer{status: resp.StatusCode, retryAfter: retryafter.Delay(resp.Header, time.Now())}
	isOurs := strings.Contains(resp.Header.Get("Proxy-Status"), proxyerr.ProxyName+"; error=")
	a.isOur429 = isOurs && a.status == http.StatusTooManyRequests
	if a.isOur429 {
		r.changed.L.Lock()
		defer r.changed.L.Unlock()
		r.told++
	}
	return a
}

func (r *runningCrawl) report(gateway *lab, host string, resp *http.Response) {
	retryAfter, isLimit := admission.RateLimitOf(gateway.settings.Load().Sites.For(host), resp, time.Now())
	if !isLimit {
		return
	}
	exit := r.lab.upstreams[0].Status.EgressIP
	gateway.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: site, Exit: exit, At: time.Now(), RetryAfter: retryAfter})
}
