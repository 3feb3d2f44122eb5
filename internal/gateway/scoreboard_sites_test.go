package gateway

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

const quickAnswer = 50 * time.Millisecond

// server is a simulated site. The zero value serves every request in quickAnswer.
type server struct {
	refuses    func(page int) bool
	status     int // of a refusal; 0 is 503
	retryAfter int // in seconds; 0 sends none
	// isBroken, if set, tells the pages that no crawler could have.
	isBroken func(page int) bool
	// lacksName, if set, tells whether the site's name fails to resolve now.
	lacksName func() bool

	takes   func() time.Duration // for a request that arrives now
	timeout time.Duration        // after which its web server answers 504; 0 is never

	visitors     *visitors     // nil if the crawler is alone
	healthyAfter time.Duration // set if its trouble ends during the crawl
}

// answer returns the status for a request that arrives now, and how long that takes.
func (s server) answer(page int, header http.Header) (status int, took time.Duration) {
	if s.lacksName != nil { // an open connection would hide the fault
		header.Set("Connection", "close")
	}
	if s.refuses != nil && s.refuses(page) {
		if s.retryAfter > 0 {
			header.Set("Retry-After", strconv.Itoa(s.retryAfter))
		}
		return cmp.Or(s.status, http.StatusServiceUnavailable), quickAnswer
	}
	if s.takes == nil {
		return http.StatusOK, quickAnswer
	}
	took = s.takes()
	if s.timeout > 0 && took > s.timeout {
		return http.StatusGatewayTimeout, s.timeout
	}
	return http.StatusOK, took
}

// visitors are a site's other clients, who arrive at random. They have no goroutine: before each of the crawler's
// requests, the visitors who have come since the previous one are served in order.
type visitors struct {
	random  *rand.Rand
	meanGap time.Duration
	visit   func(at time.Time) (wait time.Duration, failed bool)

	next   time.Time
	waits  []time.Duration
	failed int
}

func (v *visitors) serveUntil(end time.Time) {
	v.next = cmp.Or(v.next, time.Now())
	for v.next.Before(end) {
		wait, failed := v.visit(v.next)
		v.waits = append(v.waits, wait)
		if failed {
			v.failed++
		}
		v.next = v.next.Add(time.Duration(v.random.ExpFloat64() * float64(v.meanGap)))
	}
}

// happens draws no number for what is certain, so that such a site needs only one seed.
func happens(chance float64, random *rand.Rand) bool {
	if chance == 0 || chance == 1 {
		return chance == 1
	}
	return random.Float64() < chance
}

func byChance(share float64, random *rand.Rand) func(int) bool {
	return func(int) bool { return happens(share, random) }
}

func brokenPages(share float64, random *rand.Rand) func(int) bool {
	broken := map[int]bool{}
	return func(page int) bool {
		if _, known := broken[page]; !known {
			broken[page] = random.Float64() < share
		}
		return broken[page]
	}
}

// leakyBucket is nginx's limit_req.
func leakyBucket(gap time.Duration, burst int) (refuses func(at time.Time) bool) {
	var emptyAt time.Time
	return func(at time.Time) bool {
		emptyAt = timing.Latest(emptyAt, at)
		if emptyAt.Sub(at) > gap*time.Duration(burst) {
			return true
		}
		emptyAt = emptyAt.Add(gap)
		return false
	}
}

func limitReq(gap time.Duration, burst int) func(int) bool {
	refuses := leakyBucket(gap, burst)
	return func(int) bool { return refuses(time.Now()) }
}

func perWindow(gap time.Duration, requests int) func(int) bool {
	counts := map[time.Time]int{}
	return func(int) bool {
		window := time.Now().Truncate(gap * time.Duration(requests))
		counts[window]++
		return counts[window] > requests
	}
}

// between reports whether the crawl, which starts now, is in a span of its time.
func between(from, to time.Duration) func() bool {
	start := time.Now()
	return func() bool {
		elapsed := time.Since(start)
		return elapsed >= from && elapsed < to
	}
}

// siteKind makes a new site for each seed.
type siteKind func(*rand.Rand) server

func (kind siteKind) withStatus(status int) siteKind {
	return func(random *rand.Rand) server {
		s := kind(random)
		s.status = status
		return s
	}
}

func (kind siteKind) withRetryAfter(seconds int) siteKind {
	return func(random *rand.Rand) server {
		s := kind(random)
		s.retryAfter = seconds
		return s
	}
}

// firstOf limits the refusals to the first of so many sites, for a crawl with sitesInTurn.
func (kind siteKind) firstOf(sites int) siteKind {
	return func(random *rand.Rand) server {
		s := kind(random)
		refuses := s.refuses
		s.refuses = func(page int) bool { return page%sites == 0 && refuses(page) }
		return s
	}
}

func broken(share float64) siteKind {
	return func(random *rand.Rand) server {
		isBroken := brokenPages(share, random)
		return server{refuses: isBroken, isBroken: isBroken}
	}
}

// brokenSection always fails some adjacent pages.
func brokenSection(first, count int) siteKind {
	return func(*rand.Rand) server {
		isBroken := func(page int) bool { return page >= first && page < first+count }
		return server{refuses: isBroken, isBroken: isBroken}
	}
}

// asksToWait answers its fourth request with 429 and a Retry-After, and also any other before that time is over.
func asksToWait(wait time.Duration) siteKind {
	return func(*rand.Rand) server {
		var requests int
		var end time.Time
		refuses := func(int) bool {
			requests++
			if requests == 4 {
				end = time.Now().Add(wait)
			}
			return time.Now().Before(end)
		}
		return server{refuses: refuses, status: http.StatusTooManyRequests, retryAfter: int(wait.Seconds())}
	}
}

// blocks answers 429 for good, from a page on.
func blocks(first int) siteKind {
	return func(*rand.Rand) server {
		isBlocked := func(page int) bool { return page >= first }
		return server{refuses: isBlocked, isBroken: isBlocked, status: http.StatusTooManyRequests}
	}
}

// oneInTenBlocks is many sites of so many pages each. Every tenth blocks the crawl after half of its pages.
func oneInTenBlocks(pagesPerSite int) siteKind {
	return func(*rand.Rand) server {
		isBlocked := func(page int) bool { return page/pagesPerSite%10 == 5 && page%pagesPerSite >= pagesPerSite/2 }
		return server{refuses: isBlocked, isBroken: isBlocked, status: http.StatusTooManyRequests}
	}
}

// namelessBetween has a name that does not resolve for a part of the crawl.
func namelessBetween(from, to time.Duration) siteKind {
	return func(*rand.Rand) server { return server{lacksName: between(from, to)} }
}

func flaky(share float64) siteKind {
	return func(random *rand.Rand) server { return server{refuses: byChance(share, random)} }
}

// flakyBetween fails a share of the requests for a part of the crawl.
func flakyBetween(share float64, from, to time.Duration) siteKind {
	return func(random *rand.Rand) server {
		isFlaky := between(from, to)
		return server{refuses: func(int) bool { return isFlaky() && happens(share, random) }, healthyAfter: to}
	}
}

func limited(gap time.Duration, burst int) siteKind {
	return func(*rand.Rand) server { return server{refuses: limitReq(gap, burst)} }
}

// limitedLater allows 30 requests a minute for ten minutes, and then 6.
func limitedLater(*rand.Rand) server {
	isEarly := between(0, 10*time.Minute)
	early := limitReq(2*time.Second, 2)
	late := limitReq(10*time.Second, 2)
	return server{refuses: func(page int) bool {
		if isEarly() {
			return early(page)
		}
		return late(page)
	}}
}

// windowed answers 429 for the rest of each minute in which it has had so many requests.
func windowed(requests int) siteKind {
	return func(*rand.Rand) server {
		gap := time.Minute / time.Duration(requests)
		return server{refuses: perWindow(gap, requests), status: http.StatusTooManyRequests}
	}
}

// crowded serves one request a second to everyone together. Its other visitors ask for load times that.
func crowded(load float64) siteKind {
	return func(random *rand.Rand) server {
		refuses := leakyBucket(time.Second, 3)
		others := &visitors{
			random:  random,
			meanGap: time.Duration(float64(time.Second) / load),
			visit:   func(at time.Time) (time.Duration, bool) { return 0, refuses(at) },
		}
		return server{visitors: others, refuses: func(int) bool {
			// With an exact rate, the crawler would take each place in the very moment that it became free.
			arrival := time.Now().Add(time.Duration(random.Int64N(int64(quickAnswer))))
			others.serveUntil(arrival)
			return refuses(arrival)
		}}
	}
}

// small has a few workers behind a web server that gives up after a timeout, and another visitor every half minute. A
// worker finishes a page even after the web server has answered 504.
func small(workers int, perPage, timeout time.Duration) siteKind {
	return func(random *rand.Rand) server {
		freeAt := make([]time.Time, workers)
		work := func(at time.Time) time.Duration {
			slices.SortFunc(freeAt, time.Time.Compare)
			freeAt[0] = timing.Latest(freeAt[0], at).Add(perPage)
			return freeAt[0].Sub(at)
		}
		visit := func(at time.Time) (time.Duration, bool) {
			wait := work(at)
			return min(wait, timeout), wait > timeout
		}
		others := &visitors{random: random, meanGap: 30 * time.Second, visit: visit}
		return server{visitors: others, timeout: timeout, takes: func() time.Duration {
			others.serveUntil(time.Now())
			return work(time.Now())
		}}
	}
}

// large takes a long time for a share of its requests, however many it gets.
func large(share float64, long time.Duration) siteKind {
	return func(random *rand.Rand) server {
		return server{takes: func() time.Duration {
			if happens(share, random) {
				return long
			}
			return quickAnswer
		}}
	}
}

// stalled answers nothing for a part of the crawl, and then all that has arrived meanwhile.
func stalled(from, to time.Duration) siteKind {
	return func(*rand.Rand) server {
		isStalled := between(from, to)
		end := time.Now().Add(to)
		return server{healthyAfter: to, takes: func() time.Duration {
			if isStalled() {
				return time.Until(end) + quickAnswer
			}
			return quickAnswer
		}}
	}
}
