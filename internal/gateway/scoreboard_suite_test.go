//go:build tools

package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// These tests are too slow for the gate, and run in the suite "scoreboard".

func TestScoreboard_EveryRow(t *testing.T) {
	t.Parallel()
	checkRows(t, allRows())
}

// TestScoreboard_ThreeGateways plays the rows through one gateway, and through three that get the requests in turn.
func TestScoreboard_ThreeGateways(t *testing.T) {
	t.Parallel()
	// One share of errors is enough to try each kind of rule.
	costs := slices.DeleteFunc(rowsOfCosts(), func(r row) bool { return !strings.Contains(r.name, " 5% ") })
	for _, r := range slices.Concat(rowsOfErrors(), costs, rowsOfLimits(), rowsOfCrowds(), rowsOfSlowSites()) {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			r.crawl.outsideRun = true
			r.seeds = 3
			leastShare := 0.85
			switch {
			case r.name == "10% broken": // whose pages vary widely with the seed
				r.seeds = 11
			case strings.HasSuffix(r.name, "timeout of 5 s"):
				// This crawler loses most of its pages through one gateway too. Through three, each has a queue of
				// its own, and the crawler loses far more.
				leastShare = 0.15
			case strings.HasPrefix(r.name, "others use 120%"):
				// Such a crawl spends most of its hour at the longest spacing, so its pages depend on the first few minutes.
				// Peers widen the spacing one request sooner after each refusal, and that costs them up to 30%.
				r.seeds = 11
				leastShare = 0.65
			}
			one := r.medianScore(t, 1)
			three := r.medianScore(t, 3)
			three.recovery = 0 // gateways that take turns never quite reach the full rate
			t.Logf("%-52s one: %s; three: %s", r.name, one, three)
			assert.LessOrEqual(t, float64(three.refused), 1.25*float64(one.refused)+3, "requests turned away")
			assert.GreaterOrEqual(t, float64(three.served), leastShare*float64(one.served), "pages served")
		})
	}
}

func TestScoreboard_FindsAnyLimitWithLateRetries(t *testing.T) {
	t.Parallel()
	// At one request a minute, a queue of 16 would outlast any usual timeout.
	patient := crawl{workers: 16, tries: 3, pages: 2000, siteWait: 24 * time.Hour}
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		for _, gap := range []time.Duration{2 * time.Second, 10 * time.Second, time.Minute} {
			for kind, limit := range map[string]func(int) bool{
				"no burst": limitReq(gap, 0), "burst of 10": limitReq(gap, 10),
				"window of 10": perWindow(gap, 10), "window of 60": perWindow(gap, 60),
			} {
				simulateCrawls(t, patient, 1, func(t *testing.T, l *scoreLab) {
					settled := l.logOf(patient, server{refuses: limit, status: status})[500:]
					allowed := float64(time.Since(settled[0].at) / gap)
					sent := float64(len(settled))
					served := sent - float64(countRefused(settled))

					name := fmt.Sprintf("%d, one in %s, %s", status, gap, kind)
					t.Logf("%s: %.3f refused, %.2f used", name, 1-served/sent, served/allowed)
					mostRefused := 0.1
					// For the rest of an hour's window, such a site looks as if it were down, and is tried every 32 seconds.
					if status == http.StatusServiceUnavailable && gap == time.Minute && kind == "window of 60" {
						mostRefused = 0.14
					}
					assert.Less(t, 1-served/sent, mostRefused, name)
					assert.GreaterOrEqual(t, served/allowed, 0.7, name)
				})
			}
		}
	}
}
