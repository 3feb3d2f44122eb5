package admission

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// This file judges pacing from both sides. A rule that helps the crawl at one kind of site usually harms another kind,
// so every row bounds what the crawl gets and what the site bears. To see the figures, run
//
//	go test -v -run Scoreboard ./internal/gateway/admission

// score is the result of a crawl. As the bound of a row, served is the least, and every other field the most.
type score struct {
	// The crawler's side.
	served   int     // pages within the hour, or all of them if the crawl has a number of pages
	lost     int     // pages that were given up
	excess   float64 // see crawl.excess; 0 unless the row has a usual spacing
	recovery float64 // minutes from the end of the site's trouble until the crawl has its full rate again

	// The site's side.
	refused        int     // requests that it turned away or did not answer in time, counted as served is
	visitorsFailed float64 // percent of its other visitors
	visitorWait    float64 // their median, in seconds
}

func (s score) String() string {
	text := fmt.Sprintf("%4d served, %3d lost, %4d refused", s.served, s.lost, s.refused)
	if s.excess > 0 {
		text += fmt.Sprintf(", %.2f times as long", s.excess)
	}
	if s.recovery > 0 {
		text += fmt.Sprintf(", full rate after %.1f min", s.recovery)
	}
	if s.visitorsFailed > 0 {
		text += fmt.Sprintf(", %.1f%% of visitors failed", s.visitorsFailed)
	}
	if s.visitorWait > 0 {
		text += fmt.Sprintf(", visitors waited %.1f s", s.visitorWait)
	}
	return text
}

type row struct {
	name  string
	site  siteKind
	crawl crawl
	bound score

	usual time.Duration // the spacing without a slowdown, for score.excess
	seeds uint64        // 0 is 11
}

var (
	script     = crawl{}
	scrapy     = crawl{workers: 8, siteWait: 2 * time.Minute, timeout: 3 * time.Minute}
	middleware = crawl{workers: 8, siteWait: 2 * time.Minute, timeout: 3 * time.Minute, inTunnel: true}
	swarm      = crawl{workers: 64, siteWait: 2 * time.Minute, timeout: 3 * time.Minute}
)

const rateOnly = `[{match: "*", rate: 1}]`

func (c crawl) under(rules string) crawl {
	c.rules = rules
	return c
}

func TestScoreboard(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for _, r := range slices.Concat(rowsOfErrors(), rowsOfCosts(), rowsOfLimits(), rowsOfCrowds(), rowsOfSlowSites()) {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			got := r.medianScore(t, 1)
			t.Logf("%-62s %s", r.name, got)
			assert.GreaterOrEqual(t, got.served, r.bound.served, "pages served")
			assert.LessOrEqual(t, got.lost, r.bound.lost, "pages lost")
			assert.LessOrEqual(t, got.excess, r.bound.excess, "the crawl's time")
			assert.LessOrEqual(t, got.recovery, r.bound.recovery, "minutes until the full rate")
			assert.LessOrEqual(t, got.refused, r.bound.refused, "requests turned away")
			assert.LessOrEqual(t, got.visitorsFailed, r.bound.visitorsFailed, "percent of visitors that failed")
			assert.LessOrEqual(t, got.visitorWait, r.bound.visitorWait, "seconds that visitors waited")
		})
	}
}

// medianScore returns the median of each figure over the row's seeds, for a number of gateways.
func (r row) medianScore(t *testing.T, gateways int) score {
	var scores []score
	for seed := range cmp.Or(r.seeds, 11) {
		source := rand.NewPCG(seed, 0)
		simulateGateways(t, cmp.Or(r.crawl.rules, ruleOfInit), gateways, func(all []*fixture) {
			scores = append(scores, r.play(all, rand.New(source)))
		})
		if ignoresSeed := *source == *rand.NewPCG(seed, 0); ignoresSeed {
			break
		}
	}
	return score{
		served:         medianOf(scores, func(s score) int { return s.served }),
		lost:           medianOf(scores, func(s score) int { return s.lost }),
		excess:         medianOf(scores, func(s score) float64 { return s.excess }),
		recovery:       medianOf(scores, func(s score) float64 { return s.recovery }),
		refused:        medianOf(scores, func(s score) int { return s.refused }),
		visitorsFailed: medianOf(scores, func(s score) float64 { return s.visitorsFailed }),
		visitorWait:    medianOf(scores, func(s score) float64 { return s.visitorWait }),
	}
}

func medianOf[T any, F cmp.Ordered](items []T, figure func(T) F) F {
	var figures []F
	for _, item := range items {
		figures = append(figures, figure(item))
	}
	slices.Sort(figures)
	return figures[len(figures)/2]
}

func (r row) play(gateways []*fixture, random *rand.Rand) (s score) {
	start := time.Now()
	site := r.site(random)
	done := r.crawl.finish(gateways, site)

	counted := done.log
	if r.crawl.pages == 0 {
		counted = slices.DeleteFunc(slices.Clone(counted), func(v visit) bool { return !v.at.Before(done.end) })
	}
	s.refused = countRefused(counted)
	s.served = len(counted) - s.refused
	s.lost = done.begun - (len(done.log) - countRefused(done.log))

	if r.usual > 0 {
		s.excess = r.crawl.excess(gateways[0].t, done.log, r.usual)
	}
	if site.healthyAfter > 0 {
		s.recovery = fullRateAt(done.log).Sub(start.Add(site.healthyAfter)).Minutes()
	}
	if v := site.visitors; v != nil {
		s.visitorsFailed = 100 * float64(v.failed) / float64(len(v.waits))
		s.visitorWait = medianOf(v.waits, time.Duration.Seconds)
	}
	return s
}

// newRow returns a row that is judged by the first hour of a crawl.
func newRow(name string, site siteKind, c crawl, bound score) row {
	return row{name: name, site: site, crawl: c, bound: bound}
}

// rowsOfErrors has sites whose errors have nothing to do with the crawl's rate.
func rowsOfErrors() []row {
	spell := flakyBetween(0.4, 0, 3*time.Minute)
	outage := flakyBetween(1, time.Minute, 6*time.Minute)
	restart := flakyBetween(1, time.Minute, 105*time.Second).withStatus(http.StatusBadGateway)
	rows := []row{
		newRow("healthy", flaky(0), script, score{served: 3600}),
		newRow("healthy, 64 workers", flaky(0), swarm, score{served: 3600}),
		newRow("2% broken", broken(0.02), script, score{served: 2620, lost: 65, refused: 195}),
		newRow("2% broken, Scrapy", broken(0.02), scrapy, score{served: 3040, lost: 71, refused: 71}),
		newRow("2% broken, reported", broken(0.02), middleware, score{served: 3050, lost: 71, refused: 71}),
		newRow("10% broken", broken(0.1), script, score{served: 660, lost: 85, refused: 255}),
		newRow("2% by chance", flaky(0.02), script, score{served: 3040, refused: 71}),
		newRow("2% by chance with Retry-After", flaky(0.02).withRetryAfter(1), script, score{served: 3040, refused: 71}),
		newRow("5% by chance", flaky(0.05), script, score{served: 2540, refused: 157}),
		newRow("5% by chance with Retry-After", flaky(0.05).withRetryAfter(1), script, score{served: 2540, refused: 157}),
		newRow("5% by chance, reported", flaky(0.05), middleware, score{served: 2540, lost: 2, refused: 156}),
		newRow("40% for 3 minutes", spell, script, score{served: 2770, lost: 2, recovery: 12, refused: 20}),
		newRow("down for 5 minutes", outage, script, score{served: 2960, lost: 4, recovery: 4, refused: 10}),
		newRow("down for 5 minutes, Scrapy", outage, scrapy, score{served: 2960, recovery: 4, refused: 10}),
		newRow("502 for 45 seconds", restart, script, score{served: 3390, lost: 3, recovery: 1, refused: 7}),
		newRow("502 for 45 seconds, reported", restart, middleware, score{served: 3390, recovery: 1, refused: 7}),
	}
	// The time to recover varies widely with the last few errors, so it needs many seeds.
	for name, c := range map[string]crawl{"one worker": {}, "16 workers": {workers: 16}, "reported": {inTunnel: true}} {
		c.pages = 600
		rows = append(rows, row{
			name: "600 pages, 40% for 3 minutes, " + name, site: spell, crawl: c, seeds: 101,
			bound: score{served: 598, lost: 2, recovery: 12, refused: 20},
		})
	}
	return rows
}

// rowsOfCosts bounds how much longer errors make a whole crawl, under each kind of rule.
func rowsOfCosts() (rows []row) {
	const pages = 1500
	shares := []float64{0.02, 0.05, 0.1, 0.2}
	slowLimits := []float64{1.2, 1.5, 4, 8}
	// A fast site with a limit refuses under 2% of the requests, so errors take longer to tell from one.
	fastLimits := []float64{1.5, 1.6, 2, 3}
	// A report has no URL, so each try of a broken page counts.
	reportedPageLimits := []float64{2, 3, 4, 4}
	rule := func(fields string) string { return `[{match: "*", pauseStatus: [503], ` + fields + `}]` }

	for name, client := range map[string]struct {
		crawl
		usual  time.Duration
		limits []float64
	}{
		"one worker":  {crawl{}, time.Second, slowLimits},
		"16 workers":  {crawl{workers: 16}, time.Second, slowLimits},
		"exit":        {crawl{rules: rule("rate: 1, backoff: exit")}, time.Second, slowLimits},
		"Crawl-delay": {crawl{rules: rule("robots: obey"), crawlDelay: 10 * time.Second}, 10 * time.Second, slowLimits},
		"10 a second": {crawl{rules: rule("rate: 10")}, time.Second / 10, fastLimits},
		"no rate":     {crawl{rules: rule("backoff: site")}, responseTime, fastLimits},
		"reported":    {crawl{inTunnel: true}, time.Second, slowLimits},
	} {
		client.pages = pages
		for i, share := range shares {
			add := func(errors string, site siteKind, bound score) {
				bound.served = pages - bound.lost
				rows = append(rows, row{
					name: fmt.Sprintf("%d pages, %.0f%% %s, %s", pages, 100*share, errors, name),
					site: site, crawl: client.crawl, usual: client.usual, bound: bound,
				})
			}
			failing := int(1.25 * share * pages) // with room for the seeds' luck
			failingThrice := int(2 * math.Pow(share, maxTries) * pages)
			withRetries := int(float64(failing) / (1 - share))
			add("by chance", flaky(share), score{lost: failingThrice, excess: client.limits[i], refused: withRetries})
			excess := client.limits[i]
			if client.inTunnel {
				excess = reportedPageLimits[i]
			}
			add("broken", broken(share), score{lost: failing, excess: excess, refused: maxTries * failing})
		}
	}
	return rows
}

// rowsOfLimits has sites that limit the crawler. They answer 503 unless the name says otherwise.
func rowsOfLimits() []row {
	sixAMinute := limited(10*time.Second, 0)
	sixAMinute429 := sixAMinute.withStatus(http.StatusTooManyRequests)
	oneAMinute429 := limited(time.Minute, 0).withStatus(http.StatusTooManyRequests)
	return []row{
		newRow("30 a minute", limited(2*time.Second, 5), script, score{served: 1730, refused: 83}),
		newRow("30 a minute, Scrapy", limited(2*time.Second, 5), scrapy, score{served: 1730, refused: 83}),
		newRow("30 a minute, reported", limited(2*time.Second, 5), middleware, score{served: 1730, refused: 83}),
		newRow("6 a minute", sixAMinute, script, score{served: 300, lost: 5, refused: 33}),
		newRow("6 a minute with 429", sixAMinute429, script, score{served: 280, lost: 3, refused: 21}),
		newRow("6 a minute with 429, Scrapy", sixAMinute429, scrapy, score{served: 300, refused: 21}),
		newRow("6 a minute with 429, reported", sixAMinute429, middleware, score{served: 300, refused: 27}),
		newRow("6 a minute with 429, reported, no pauseStatus", sixAMinute429, middleware.under(rateOnly),
			score{served: 300, refused: 21}),
		newRow("1 a minute with 429", oneAMinute429, script, score{served: 47, lost: 8, refused: 28}),
		newRow("30, then 6 a minute", limitedLater, script, score{served: 570, lost: 4, refused: 49}),
		newRow("30, then 6 a minute, reported", limitedLater, middleware, score{served: 570, refused: 46}),
		newRow("window of 30 with 429", windowed(30), script, score{served: 1490, lost: 20, refused: 81}),
		newRow("window of 10 with 429", windowed(10), script, score{served: 540, lost: 9, refused: 49}),
	}
}

// rowsOfCrowds has sites whose capacity the crawler shares with others.
func rowsOfCrowds() []row {
	return []row{
		newRow("others use 80%", crowded(0.8), script, score{served: 980, lost: 4, refused: 147, visitorsFailed: 21}),
		newRow("others use 120%", crowded(1.2), script, score{served: 320, lost: 5, refused: 106, visitorsFailed: 32}),
		newRow("others use 120%, Scrapy", crowded(1.2), scrapy,
			score{served: 340, lost: 9, refused: 104, visitorsFailed: 31}),
		newRow("others use 120%, reported", crowded(1.2), middleware,
			score{served: 340, lost: 14, refused: 113, visitorsFailed: 31}),
		newRow("others use 120% with Retry-After", crowded(1.2).withRetryAfter(5), script,
			score{served: 350, lost: 6, refused: 111, visitorsFailed: 32}),
		newRow("others use 120% with 429", crowded(1.2).withStatus(http.StatusTooManyRequests), script,
			score{served: 95, lost: 2, refused: 22, visitorsFailed: 27}),
	}
}

// rowsOfSlowSites has sites that refuse nothing. The small ones suffer from a crawl, and the large ones do not.
func rowsOfSlowSites() []row {
	twoWorkers := small(2, 3*time.Second, 10*time.Second)
	patientServer := small(2, 3*time.Second, time.Hour)
	slowAPI := large(1, 8*time.Second)
	hasty := crawl{workers: 8, timeout: 5 * time.Second}
	delayed := scrapy.under(`[{match: "*", rate: 1, robots: obey}]`)
	delayed.crawlDelay = 10 * time.Second
	byExit := scrapy.under(`[{match: "*", rate: 1, backoff: exit, pauseStatus: [504]}]`)
	withConcurrency := scrapy.under(`[{match: "*", rate: 1, concurrency: 8}]`)
	withoutBackoff := scrapy.under(`[{match: "*", rate: 1, backoff: none}]`)
	return []row{
		newRow("2 workers at 3 s", twoWorkers, script, score{served: 1150, visitorWait: 3.5}),
		newRow("2 workers at 3 s, Scrapy", twoWorkers, scrapy, score{served: 2080, visitorWait: 4.5}),
		newRow("2 workers at 3 s, Scrapy, no pause on 504", twoWorkers, scrapy.under(rateOnly),
			score{served: 2080, visitorWait: 4.5}),
		newRow("2 workers at 3 s, 64 workers", twoWorkers, swarm, score{served: 2080, visitorWait: 4.5}),
		newRow("2 workers at 3 s, reported", twoWorkers, middleware,
			score{served: 1650, refused: 188, visitorsFailed: 11, visitorWait: 4}),
		newRow("2 workers at 3 s and no 504, Scrapy", patientServer, scrapy, score{served: 2080, visitorWait: 4.5}),
		newRow("2 workers at 3 s and no 504, timeout of 5 s", patientServer, hasty,
			score{served: 2010, refused: 102, visitorWait: 4.5}),
		newRow("1 worker at 2 s, Scrapy", small(1, 2*time.Second, 10*time.Second), scrapy,
			score{served: 1470, refused: 109, visitorsFailed: 13, visitorWait: 6.5}),
		newRow("1 worker at 1.5 s, Scrapy", small(1, 1500*time.Millisecond, 10*time.Second), scrapy,
			score{served: 2170, visitorWait: 5}),
		newRow("1 worker at 2 s and no 504, Scrapy", small(1, 2*time.Second, time.Hour), scrapy,
			score{served: 1570, visitorWait: 7.5}),
		newRow("2 workers at 10 s, Scrapy", small(2, 10*time.Second, time.Minute), scrapy,
			score{served: 530, visitorWait: 16.5}),
		newRow("always 1.9 s, Scrapy", large(1, 1900*time.Millisecond), scrapy, score{served: 3600}),
		newRow("10% long polls, Scrapy", large(0.1, 25*time.Second), scrapy, score{served: 3440}),
		newRow("always 8 s", slowAPI, script, score{served: 430}),
		newRow("always 8 s, Scrapy", slowAPI, scrapy, score{served: 870}),
		newRow("always 8 s, Scrapy, Crawl-delay of 10 s", slowAPI, delayed, score{served: 360}),
		newRow("2 workers at 3 s, Scrapy, backoff exit", twoWorkers, byExit, score{served: 2080, visitorWait: 4.5}),
		newRow("always 8 s, 64 workers", slowAPI, swarm, score{served: 870, lost: 296}),
		newRow("always 8 s, Scrapy, concurrency", slowAPI, withConcurrency, score{served: 3600}),
		newRow("always 8 s, Scrapy, backoff none", slowAPI, withoutBackoff, score{served: 3600}),
		newRow("stalled for 1 minute, Scrapy", stalled(time.Minute, 2*time.Minute), scrapy, score{served: 3400, recovery: 1}),
		newRow("stalled for 5 minutes, Scrapy", stalled(time.Minute, 6*time.Minute), scrapy,
			score{served: 3150, recovery: 1, refused: 9}),
	}
}
