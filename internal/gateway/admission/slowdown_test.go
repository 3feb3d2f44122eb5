package admission

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

const (
	ruleOfInit   = `[{match: "*", rate: 1, pauseStatus: [503]}]`
	responseTime = 50 * time.Millisecond
)

// crawl is a crawler that tries each page three times, and the site that it visits.
type crawl struct {
	rules      string
	crawlDelay time.Duration
	workers    int  // more than one put their retries last, as Scrapy does
	inTunnel   bool // the crawler reports refusals, and the gateway sees no response

	pages   int
	refuses func(page int) bool
	status  int // 0 is 503
}

// visit is a line in the site's log.
type visit struct {
	at      time.Time
	refused bool
	try     int // from 0
}

func (c crawl) run(f *fixture) (log []visit) {
	f.opts.CrawlDelay = func(string) time.Duration { return c.crawlDelay }
	type job struct{ page, try int }
	var jobs []job
	for page := range c.pages {
		jobs = append(jobs, job{page: page})
	}

	var mu sync.Mutex
	var workers sync.WaitGroup
	work := func() {
		mu.Lock()
		defer mu.Unlock()
		for len(jobs) > 0 {
			j := jobs[0]
			jobs = jobs[1:]
			mu.Unlock()
			refused := c.fetch(f, j.page, func() bool {
				mu.Lock()
				defer mu.Unlock()
				v := visit{at: time.Now(), refused: c.refuses(j.page), try: j.try}
				log = append(log, v)
				return v.refused
			})
			mu.Lock()
			j.try++
			switch {
			case !refused, j.try == 3:
			case c.workers > 1:
				jobs = append(jobs, j)
			default:
				jobs = slices.Insert(jobs, 0, j)
			}
		}
	}
	for range max(c.workers, 1) {
		workers.Go(work)
		<-time.After(time.Microsecond) // which fixes their order
	}
	workers.Wait()
	return log
}

func (c crawl) fetch(f *fixture, page int, refuses func() bool) (refused bool) {
	site := f.Site("www."+shop, shop)
	kind := pacing.PlainRequest
	if c.inTunnel {
		kind = pacing.LaterInTunnel
	}
	turn, err := f.pacer.Acquire(f.t.Context(), site.request(pacing.Client{}, kind), time.Now().Add(24*time.Hour))
	assert.NoError(f.t, err)
	defer turn.Release()
	for site.claim(exitID, kind) > 0 {
		<-time.After(site.Rest(exitID))
	}

	sent := time.Now()
	resp := &http.Response{StatusCode: http.StatusOK, Request: &http.Request{URL: &url.URL{Path: strconv.Itoa(page)}}}
	refused = refuses()
	if refused {
		resp.StatusCode = cmp.Or(c.status, http.StatusServiceUnavailable)
	}
	<-time.After(responseTime)
	switch {
	case !c.inTunnel:
		site.Observe(exitID, sent, resp)
	case refused:
		f.takeRateLimit(feedback.RateLimit{Domain: shop, Exit: exitID, At: time.Now()})
	}
	return refused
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

func median(t *testing.T, rules string, seeds int, measure func(*fixture, *rand.Rand) float64) float64 {
	results := make([]float64, seeds)
	for seed := range results {
		simulate(t, rules, func(_ *testing.T, f *fixture) {
			results[seed] = measure(f, rand.New(rand.NewPCG(uint64(seed), 0)))
		})
	}
	slices.Sort(results)
	return results[len(results)/2]
}

func byChance(share float64, random *rand.Rand) func(int) bool {
	return func(int) bool { return random.Float64() < share }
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

// limitReq is nginx's limit_req.
func limitReq(gap time.Duration, burst int) func(int) bool {
	var emptyAt time.Time
	return func(int) bool {
		emptyAt = timing.Latest(emptyAt, time.Now())
		if time.Until(emptyAt) > gap*time.Duration(burst) {
			return true
		}
		emptyAt = emptyAt.Add(gap)
		return false
	}
}

func perWindow(gap time.Duration, requests int) func(int) bool {
	counts := map[time.Time]int{}
	return func(int) bool {
		window := time.Now().Truncate(gap * time.Duration(requests))
		counts[window]++
		return counts[window] > requests
	}
}

func never(int) bool { return false }

func TestSlowdown_CostsLittleAtASiteWithErrors(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	shares := []float64{0.02, 0.05, 0.1, 0.2}
	targets := []float64{1.2, 1.5, 4, 4}
	// A fast site with a limit refuses under 2% of the requests, so errors take longer to tell from one.
	fastTargets := []float64{1.5, 1.5, 2, 2}
	rule := func(fields string) string { return `[{match: "*", pauseStatus: [503], ` + fields + `}]` }
	sites := map[string]func(float64, *rand.Rand) func(int) bool{"broken pages": brokenPages, "chance": byChance}

	for name, row := range map[string]struct {
		crawl
		usual   time.Duration
		targets []float64
	}{
		"one worker":  {crawl{rules: ruleOfInit}, time.Second, targets},
		"16 workers":  {crawl{rules: ruleOfInit, workers: 16}, time.Second, targets},
		"exit":        {crawl{rules: rule("rate: 1, backoff: exit")}, time.Second, targets},
		"Crawl-delay": {crawl{rules: rule("robots: obey"), crawlDelay: 10 * time.Second}, 10 * time.Second, targets},
		"10 a second": {crawl{rules: rule("rate: 10")}, time.Second / 10, fastTargets},
		"no rate":     {crawl{rules: rule("backoff: site")}, responseTime, fastTargets},
		"tunnel":      {crawl{rules: ruleOfInit, inTunnel: true}, time.Second, targets},
	} {
		for kind, newSite := range sites {
			most := row.targets
			if row.inTunnel && kind == "broken pages" { // a report has no URL, so each try counts
				most = []float64{2, 3, 4, 4}
			}
			t.Run(name+" and "+kind, func(t *testing.T) {
				t.Parallel()
				var medians []float64
				for i, target := range most {
					got := median(t, row.rules, 11, func(f *fixture, random *rand.Rand) float64 {
						c := row.crawl
						c.pages = 1500
						c.refuses = newSite(shares[i], random)
						return c.excess(f.t, c.run(f), row.usual)
					})
					assert.LessOrEqual(t, got, target, "with a share of %v", shares[i])
					medians = append(medians, got)
				}
				t.Logf("%s and %s: %.2f", name, kind, medians)
			})
		}
	}
}

func TestSlowdown_EndsSoonAfterASpellOfErrors(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for name, c := range map[string]crawl{"one worker": {}, "16 workers": {workers: 16}, "tunnel": {inTunnel: true}} {
		// The result varies widely with the last few errors, so it needs many seeds.
		seconds := median(t, ruleOfInit, 101, func(f *fixture, random *rand.Rand) float64 {
			end := time.Now().Add(3 * time.Minute)
			c.pages = 600
			c.refuses = func(int) bool { return time.Now().Before(end) && random.Float64() < 0.4 }
			return fullRateAt(c.run(f)).Sub(end).Seconds()
		})
		t.Logf("%s: %.0f s", name, seconds)
		assert.Less(t, seconds, 300.0, name)
	}
}

// fullRateAt returns the time from which the site has had one request a second.
func fullRateAt(log []visit) time.Time {
	i := len(log) - 1
	for i > 0 && log[i].at.Sub(log[i-1].at) <= time.Second {
		i--
	}
	return log[i].at
}

func TestSlowdown_FindsAnyLimitWithLateRetries(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		for _, gap := range []time.Duration{2 * time.Second, 10 * time.Second, time.Minute} {
			for kind, limit := range map[string]func(int) bool{
				"no burst": limitReq(gap, 0), "burst of 10": limitReq(gap, 10),
				"window of 10": perWindow(gap, 10), "window of 60": perWindow(gap, 60),
			} {
				simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
					settled := crawl{workers: 16, pages: 2000, refuses: limit, status: status}.run(f)[500:]
					allowed := float64(time.Since(settled[0].at) / gap)
					sent := float64(len(settled))
					served := float64(len(slices.DeleteFunc(settled, func(v visit) bool { return v.refused })))

					name := fmt.Sprintf("%d, one in %s, %s", status, gap, kind)
					t.Logf("%s: %.3f refused, %.2f used", name, 1-served/sent, served/allowed)
					assert.Less(t, 1-served/sent, 0.1, name)
					assert.GreaterOrEqual(t, served/allowed, 0.7, name)
				})
			}
		}
	}
}

func TestSlowdown_FindsALimitThatTheSiteHasLowered(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		crawl{pages: 300, refuses: limitReq(2*time.Second, 0)}.run(f)

		settled := crawl{pages: 500, refuses: limitReq(10*time.Second, 0)}.run(f)[150:]
		sent := len(settled)
		refused := len(slices.DeleteFunc(settled, func(v visit) bool { return !v.refused }))
		require.Less(t, refused, sent/10)
	})
}

func TestSlowdown_IsNeverGivenUpAfterA429(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		start := time.Now()
		crawl{pages: 101, status: 429, refuses: func(page int) bool { return page%5 == 0 }}.run(f)
		demanded := f.Slowdowns()[shop][""]
		require.Greater(t, demanded.Spacing, 20*time.Second)
		require.Equal(t, 429, demanded.Status)
		require.WithinDuration(t, start, demanded.Since, time.Minute)

		log := crawl{pages: 100, refuses: func(page int) bool { return page%5 == 1 }}.run(f)
		for i := 2; i < len(log); i++ {
			require.Greater(t, log[i].at.Sub(log[i-1].at), demanded.Spacing*9/10, "among 503s")
		}
	})
}

func TestSlowdown_CountsARepeatedURLOnce(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		for range 50 {
			crawl{pages: 8, status: 429, refuses: func(page int) bool { return page == 0 }}.run(f)
		}
		require.Empty(t, f.Slowdowns())
	})
}

func TestPause_DoublesThroughAnOutage(t *testing.T) {
	for _, c := range []crawl{{}, {workers: 16}, {workers: 16, inTunnel: true}} {
		simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
			c.pages = 4
			c.refuses = func(int) bool { return true }
			log := c.run(f)
			for i := range len(log) - 1 {
				require.GreaterOrEqual(t, log[i+1].at.Sub(log[i].at), min(time.Second<<i, 5*time.Minute))
			}
			require.LessOrEqual(t, f.Slowdowns()[shop][""].Spacing, 2*time.Second)
		})
	}
}

func TestSlowdown_EndsWithoutASuccessThatTheGatewaySees(t *testing.T) {
	for _, pagesInTunnels := range []int{0, 500} {
		simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
			crawl{pages: 100, inTunnel: true, refuses: limitReq(10*time.Second, 0)}.run(f)
			require.Greater(t, f.Slowdowns()[shop][""].Spacing, 5*time.Second)

			end := time.After(45 * time.Minute)
			crawl{pages: pagesInTunnels, inTunnel: true, refuses: never}.run(f)
			select {
			case <-end:
				t.Fatal("the crawl has stayed slow")
			default:
				<-end
			}
			require.Empty(t, f.SavePauses().Pauses)
		})
	}
}

func TestSlowdown_OfAPeerEndsThoughItKeepsSharingErrors(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		const interval, pause = 17 * time.Second, 4 * time.Second // a peer's third tries, if one page in ten is broken
		peer := time.NewTicker(interval + time.Microsecond)
		go func() {
			for {
				select {
				case now := <-peer.C:
					f.takeRateLimit(feedback.RateLimit{Domain: shop, At: now, RetryAfter: pause})
				case <-t.Context().Done():
					return
				}
			}
		}()
		log := crawl{pages: 2000, refuses: never}.run(f)
		require.Less(t, time.Since(log[0].at), 4*2000*time.Second)
	})
}

func TestSlowdown_SurvivesARestartAndAnEdit(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		crawl{pages: 100, refuses: limitReq(10*time.Second, 0)}.run(f)
		crawl{pages: 40, refuses: never}.run(f)
		before := f.Slowdowns()
		require.Equal(t, 503, before[shop][""].Status)

		saved := f.SavePauses()
		f.pacer.ForgetPause(shop, "")
		f.RestorePauses(saved)
		f.setRules(`[{match: "*", rate: 1, concurrency: 4}]`)
		require.Equal(t, before, f.Slowdowns())

		require.Equal(t, pacing.Lifted{Spacing: before[shop][""].Spacing}, f.Site(shop, shop).Unpause())
		require.Empty(t, f.Slowdowns())
	})
}

func TestSlowdowns_CompareWithTheCrawlDelayOfTheRefusedHost(t *testing.T) {
	simulate(t, `[{match: "*", rate: 1, robots: obey, backoff: exit}]`, func(t *testing.T, f *fixture) {
		delays := map[string]time.Duration{"www." + shop: 10 * time.Second}
		f.opts.CrawlDelay = func(host string) time.Duration { return delays[host] }
		f.pause("www." + shop)
		require.Equal(t, 10*time.Second, f.Slowdowns()[shop][exitID].Usual)
		require.Equal(t, pacing.Lifted{Exits: 1, SlowedExits: 1}, f.Site(shop, shop).Unpause())
	})
}

func TestSlowdown_OfAnEarlierReleaseOpensAndRecovers(t *testing.T) {
	// The longest that release 0.6.0 stores, as of the start of simulated time.
	const stored = `{"pauses":[{"site":"shop.invalid","until":"2000-01-01T00:00:04Z","length":4000000000,
		"backoff":4000000000,"spacing":80000000000,"halfLife":12000000000000}]}`
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		var saved SavedPauses
		require.NoError(t, json.Unmarshal([]byte(stored), &saved))
		f.RestorePauses(saved)
		start := time.Now()

		log := crawl{pages: 300, refuses: never}.run(f)
		require.Equal(t, 4*time.Second, log[0].at.Sub(start))
		require.Equal(t, 80*time.Second, log[1].at.Sub(log[0].at))
		require.Less(t, fullRateAt(log).Sub(start), 90*time.Minute)
	})
}
