package pacing

import (
	"cmp"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// steadyLimit is a site's way to allow one request in a gap, on average. It returns 0 if it serves a request now, or
// else the time until it would.
type steadyLimit func() time.Duration

// slidingWindow serves so many requests in any time of as many gaps.
func slidingWindow(gap time.Duration, requests int) steadyLimit {
	var served []time.Time
	return func() time.Duration {
		if n := len(served); n >= requests {
			if wait := time.Until(served[n-requests].Add(gap * time.Duration(requests))); wait > 0 {
				return wait
			}
		}
		served = append(served, time.Now())
		return 0
	}
}

// fixedWindow counts anew in each time of so many gaps.
func fixedWindow(gap time.Duration, requests int) steadyLimit {
	var end time.Time
	served := 0
	return func() time.Duration {
		for end = timing.Latest(end, time.Now().Add(-time.Hour)); !end.After(time.Now()); served = 0 {
			end = end.Add(gap * time.Duration(requests))
		}
		if served == requests {
			return time.Until(end)
		}
		served++
		return 0
	}
}

// leakyBucket is nginx's limit_req, with a burst of so many requests.
func leakyBucket(gap time.Duration, requests int) steadyLimit {
	var emptyAt time.Time
	return func() time.Duration {
		emptyAt = timing.Latest(emptyAt, time.Now())
		if wait := time.Until(emptyAt) - gap*time.Duration(requests-1); wait > 0 {
			return wait
		}
		emptyAt = emptyAt.Add(gap)
		return 0
	}
}

// limitedCrawl sends each request as soon as the pacer allows.
type limitedCrawl struct {
	limit      steadyLimit
	retryAfter func(wait time.Duration) time.Duration
	rate       float64 // of the rule
	exit       string
	status     int // of a refusal; 0 is 429
	tries      int // of each URL; 0 is one
	oneURL     bool
	inTunnel   bool // only refusals are known, without their status or URL
}

func (c limitedCrawl) run(t *testing.T, p *Pacer, length time.Duration) (served, refused int) {
	t.Helper()
	var usualSpacing time.Duration
	if c.rate > 0 {
		usualSpacing = time.Duration(float64(time.Second) / c.rate)
	}
	kind := PlainRequest
	if c.inTunnel {
		kind = LaterInTunnel
	}
	page := Page(1)
	triesLeft := 0
	for start := time.Now(); time.Since(start) < length; {
		request := Request{Site: "shop", Limits: Limits{Rates: rateOf(c.rate)}, Kind: kind}
		turn, err := p.Acquire(t.Context(), request, inAnHour())
		require.NoError(t, err)
		turn.Release()
		for c.exit != "" && p.Claim("shop", c.exit, kind) > 0 {
			<-time.After(p.Rest("shop", c.exit))
		}
		sent := time.Now()
		if triesLeft <= 0 && !c.oneURL {
			page = Page(sent.UnixNano())
			triesLeft = c.tries
		}
		wait := c.limit()
		<-time.After(time.Millisecond)
		if wait == 0 {
			served++
			triesLeft = 0
			if !c.inTunnel {
				p.Succeed("shop", c.exit, page, sent)
			}
			continue
		}

		refused++
		triesLeft--
		r := RateLimit{At: time.Now(), RetryAfter: c.retryAfter(wait), UsualSpacing: usualSpacing}
		r.MayBeError = c.status == http.StatusServiceUnavailable
		if !c.inTunnel {
			r.Status = cmp.Or(c.status, http.StatusTooManyRequests)
			r.Page = page
		}
		p.Pause("shop", c.exit, r)
	}
	return served, refused
}

func TestSlowdown_FindsAnySteadyLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			gaps := []float64{0.05, 0.2, 0.7, 1.1, 1.5, 2, 3, 5, 7, 10, 15, 25, 40, 60}
			testSteadyLimits(t, limitedCrawl{status: status}, gaps, []int{1, 5, 30})
		})
	}
}

// Windows of 30 are left out. Without a true Retry-After, a client that repeats a URL misses the figures at a few.
func TestSlowdown_FindsAnyLimitWithoutNewURLs(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for name, client := range map[string]limitedCrawl{
		"three tries":     {status: http.StatusServiceUnavailable, tries: 3},
		"429 for one URL": {oneURL: true},
		"503 for one URL": {status: http.StatusServiceUnavailable, oneURL: true},
		"reports":         {status: http.StatusServiceUnavailable, inTunnel: true},
	} {
		t.Run(name, func(t *testing.T) { testSteadyLimits(t, client, []float64{0.7, 1.5, 10, 60}, []int{1, 5, 10}) })
	}
}

func testSteadyLimits(t *testing.T, client limitedCrawl, gaps []float64, bursts []int) {
	limits := map[string]func(time.Duration, int) steadyLimit{
		"sliding": slidingWindow, "fixed": fixedWindow, "leaky": leakyBucket,
	}
	headers := map[string]func(time.Duration) time.Duration{
		"exact": func(wait time.Duration) time.Duration { return (wait + time.Second - 1).Truncate(time.Second) },
		"none":  func(time.Duration) time.Duration { return 0 },
		"1s":    func(time.Duration) time.Duration { return time.Second },
	}
	for kind, newLimit := range limits {
		for header, retryAfter := range headers {
			t.Run(kind+" with Retry-After "+header, func(t *testing.T) {
				t.Parallel()
				for i, seconds := range gaps {
					for _, burst := range bursts {
						gap := time.Duration(seconds * float64(time.Second))
						crawl := client
						crawl.limit = newLimit(gap, burst)
						crawl.retryAfter = retryAfter
						crawl.exit = []string{"", "exit"}[i%2]
						if gap > time.Second && burst != 5 {
							crawl.rate = 1
						}
						synctest.Test(t, func(t *testing.T) {
							p := New()
							crawl.run(t, p, max(150*gap, 2*time.Minute))
							length := max(500*gap, 3*time.Minute)
							served, refused := crawl.run(t, p, length)
							assert.Less(t, float64(refused)/float64(served+refused), 0.1, "refused: %d in %s", burst, gap)
							assert.GreaterOrEqual(t, float64(served)/float64(length/gap), 0.7, "used: %d in %s", burst, gap)
						})
					}
				}
			})
		}
	}
}

func TestSlowdown_RarelyMeetsTheLimitOfAFastSite(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for name, row := range map[string]struct {
		requests           int
		window, retryAfter time.Duration
	}{
		"5 a second":       {5, time.Second, time.Second},
		"no Retry-After":   {5, time.Second, 0},
		"20 a second":      {20, time.Second, 2 * time.Second},
		"30 in 10 seconds": {30, 10 * time.Second, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			gap := row.window / time.Duration(row.requests)
			crawl := limitedCrawl{
				limit: slidingWindow(gap, row.requests), retryAfter: func(time.Duration) time.Duration { return row.retryAfter },
			}
			served, refused := crawl.run(t, New(), time.Hour)
			assert.Greater(t, served, int(time.Hour/gap)*7/10, name)
			assert.Less(t, refused, served/50, name)
		})
	}
}

func TestSlowdown_EndsSoonAfterAStrayRefusal(t *testing.T) {
	t.Parallel()
	s := firstSlowdown(RateLimit{})
	require.Equal(t, firstSpacing, s.at(0))
	require.Zero(t, s.at(12*time.Second))

	belowRule := firstSlowdown(RateLimit{UsualSpacing: time.Second})
	require.Equal(t, 2*time.Second, belowRule.at(0))
	require.Zero(t, belowRule.at(8*time.Second), "the rule's rate")
}

func TestSlowdown_EndsOnceTheSiteHasDroppedItsLimit(t *testing.T) {
	t.Parallel()
	recoveries := map[time.Duration]time.Duration{10 * time.Second: 15 * time.Minute, time.Minute: 90 * time.Minute}
	for gap, recovery := range recoveries {
		synctest.Test(t, func(t *testing.T) {
			p := New()
			noHeader := func(time.Duration) time.Duration { return 0 }
			crawl := limitedCrawl{limit: slidingWindow(gap, 1), retryAfter: noHeader, rate: 1}
			crawl.run(t, p, 150*gap)
			require.Greater(t, p.Spacing("shop", ""), gap/2)

			crawl.limit = func() time.Duration { return 0 }
			crawl.run(t, p, recovery)
			require.Less(t, p.Spacing("shop", ""), time.Second, "the rule's rate, after one in %s", gap)
		})
	}
}

func TestSlowdown_DoesNotGrowWhileTheSiteRefusesEverything(t *testing.T) {
	t.Parallel()
	s := newSearch(RateLimit{})
	s.refuse(RateLimit{}, 0)
	require.Equal(t, firstSlowdown(RateLimit{}), s.slowdown)
}

func TestSlowdown_HasALimit(t *testing.T) {
	t.Parallel()
	s := newSearch(RateLimit{})
	for range 50 {
		s.refuse(RateLimit{}, 1)
	}
	require.Equal(t, maxSpacing, s.at(0))
}

func TestAwaitInTunnel_NeedsNoRoomInTheConcurrency(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, deadline := New(), time.Now().Add(time.Minute)
		limits := Limits{Rates: rateOf(1), Concurrencies: []Limit[int]{{Max: 1}}}
		tunnel, err := p.Acquire(t.Context(), Request{Site: "shop", Limits: limits}, deadline)
		require.NoError(t, err)
		var wg sync.WaitGroup
		wg.Go(func() {
			next, err := p.Acquire(t.Context(), Request{Site: "shop", Limits: limits}, deadline)
			assert.NoError(t, err)
			next.Release()
		})
		synctest.Wait()
		start := time.Now()
		for range 3 {
			awaitInTunnel(t, p, limits)
		}
		require.Equal(t, 3*time.Second, time.Since(start))
		require.True(t, tunnel.Wanted())
		tunnel.Release()
		wg.Wait()
		require.Empty(t, p.queues)
	})
}
