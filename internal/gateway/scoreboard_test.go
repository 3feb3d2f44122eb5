package gateway

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The scoreboard judges pacing from both sides: by the crawler's output, and by the site's log. A rule that helps the
// crawl at one kind of site usually harms another kind, so every row bounds what the crawl gets and what the site
// bears. The gate plays some of the rows, and the suite "scoreboard" all of them.

// score is the result of a crawl. As the bound of a row, served is the least, and every other field the most.
type score struct {
	// The crawler's side.
	served   int     // pages within the hour, or all of them if the crawl has a number of pages
	lost     int     // working pages that it has not got
	told     int     // the gateway's own 429s; not bounded if the bound is 0
	minutes  float64 // that a number of pages have taken; likewise
	excess   float64 // see crawl.excess; 0 unless the row has a usual spacing
	recovery float64 // minutes from the end of the site's trouble until the crawl has its full rate again

	// The site's side.
	refused        int     // requests that it turned away or did not answer in time, counted as served is
	visitorsFailed float64 // percent of its other visitors
	visitorWait    float64 // their median, in seconds
}

func (s score) String() string {
	text := fmt.Sprintf("%4d served, %3d lost, %4d refused", s.served, s.lost, s.refused)
	if s.told > 0 {
		text += fmt.Sprintf(", %d of our 429s", s.told)
	}
	if s.minutes > 0 {
		text += fmt.Sprintf(", %.1f min", s.minutes)
	}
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

	earlier *crawl // a run that crawls the site just before; it is not scored
	beside  *crawl // a second crawler in the same run, at otherSite; likewise

	usual time.Duration // the spacing without a slowdown, for score.excess
	seeds uint64        // 0 is 11
	warns bool          // the run must warn that its requests time out
}

// check plays the row through one gateway, and compares the result with its bound.
func (r row) check(t *testing.T) {
	got := r.medianScore(t, 1)
	t.Logf("%-62s %s", r.name, got)
	assert.GreaterOrEqual(t, got.served, r.bound.served, "pages served")
	assert.LessOrEqual(t, got.lost, r.bound.lost, "working pages lost")
	if r.bound.told > 0 {
		assert.LessOrEqual(t, got.told, r.bound.told, "the gateway's own 429s")
	}
	if r.bound.minutes > 0 {
		assert.LessOrEqual(t, got.minutes, r.bound.minutes, "minutes")
	}
	assert.LessOrEqual(t, got.excess, r.bound.excess, "the crawl's time")
	assert.LessOrEqual(t, got.recovery, r.bound.recovery, "minutes until the full rate")
	assert.LessOrEqual(t, got.refused, r.bound.refused, "requests turned away")
	assert.LessOrEqual(t, got.visitorsFailed, r.bound.visitorsFailed, "percent of visitors that failed")
	assert.LessOrEqual(t, got.visitorWait, r.bound.visitorWait, "seconds that visitors waited")
}

// medianScore returns the median of each figure over the row's seeds, for a number of gateways.
func (r row) medianScore(t *testing.T, gateways int) score {
	var scores []score
	for seed := range cmp.Or(r.seeds, 11) {
		source := rand.NewPCG(seed, 0)
		simulateCrawls(t, r.crawl, gateways, func(_ *testing.T, l *scoreLab) {
			scores = append(scores, r.play(l, rand.New(source)))
		})
		if ignoresSeed := *source == *rand.NewPCG(seed, 0); ignoresSeed {
			break
		}
	}
	return score{
		served:         medianOf(scores, func(s score) int { return s.served }),
		lost:           medianOf(scores, func(s score) int { return s.lost }),
		told:           medianOf(scores, func(s score) int { return s.told }),
		minutes:        medianOf(scores, func(s score) float64 { return s.minutes }),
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

func (r row) play(l *scoreLab, random *rand.Rand) score {
	start := time.Now()
	site := r.site(random)
	if r.earlier != nil {
		l.play(*r.earlier, site)
		l.startRun()
	}
	var beside sync.WaitGroup
	defer beside.Wait()
	if r.beside != nil {
		other := *r.beside
		other.isOfOtherSite = true
		beside.Go(func() { other.run(l) })
	}
	output, log := l.play(r.crawl, site)

	if r.warns {
		assert.Contains(l.t, l.port.TakeOverload(), "concurrency")
	}

	s := score{told: output.told}
	end := start.Add(time.Hour)
	if r.crawl.pages > 0 {
		end = time.Now()
		s.minutes = output.took.Minutes()
	}
	for page := range max(output.begun, r.crawl.pages) {
		at, isReceived := output.received[page]
		isBroken := site.isBroken != nil && site.isBroken(page)
		if isReceived && !at.After(end) {
			s.served++
		}
		if !isReceived && !isBroken {
			s.lost++
		}
	}
	s.refused = countRefused(slices.DeleteFunc(slices.Clone(log), func(line logLine) bool { return line.at.After(end) }))

	if r.usual > 0 {
		s.excess = r.crawl.excess(l.t, log, r.usual)
	}
	if site.healthyAfter > 0 {
		s.recovery = fullRateAt(log).Sub(start.Add(site.healthyAfter)).Minutes()
	}
	if v := site.visitors; v != nil {
		s.visitorsFailed = 100 * float64(v.failed) / float64(len(v.waits))
		s.visitorWait = medianOf(v.waits, time.Duration.Seconds)
	}
	return s
}

// excess returns the time of a crawl, divided by what its usual spacing and its pauses need. Those double with each
// refusal in a row, except that a late retry needs no more than an immediate one.
func (c crawl) excess(t *testing.T, log []logLine, usual time.Duration) float64 {
	var needed, pause time.Duration
	for i, line := range log[:len(log)-1] {
		if !line.refused {
			pause = 0
			needed += usual
			continue
		}
		pause = min(max(2*pause, time.Second), c.longestErrorPause())
		if c.workers > 1 && line.number > 0 {
			pause = min(pause, time.Second<<line.number)
		}
		needed += max(usual, quickAnswer+pause)
		require.GreaterOrEqual(t, log[i+1].at.Sub(line.at), time.Second, "a pause")
	}
	return float64(log[len(log)-1].at.Sub(log[0].at)) / float64(needed)
}

// longestErrorPause is the limit of a pause after a server error. A report does not tell that it is one.
func (c crawl) longestErrorPause() time.Duration {
	if c.reports {
		return 5 * time.Minute
	}
	return 32 * time.Second
}

// rowsOfGate has one row of each kind that takes an hour, and those that take only minutes.
func rowsOfGate(t *testing.T) []row {
	rows := slices.Concat(rowsOfPauses(), rowsOfLaterRuns(), rowsOfMixedRuns(), rowsOfBlocks(), rowsOfFaults())
	all := allRows()
	for _, name := range []string{
		"healthy, 64 workers", "2% broken, Scrapy", "down for 5 minutes, Scrapy", "502 for 45 seconds, reported",
		"1500 pages, 10% by chance, one worker", "30 a minute, reported", "6 a minute with 429", "window of 10 with 429",
		"others use 120%, Scrapy", "2 workers at 3 s, Scrapy", "1 worker at 2 s, Scrapy", "stalled for 5 minutes, Scrapy",
	} {
		i := slices.IndexFunc(all, func(r row) bool { return r.name == name })
		require.NotEqual(t, -1, i, name)
		all[i].seeds = 3
		rows = append(rows, all[i])
	}
	return rows
}

func checkRows(t *testing.T, rows []row) {
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			r.check(t)
		})
	}
}

func TestScoreboard(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	checkRows(t, rowsOfGate(t))
}
