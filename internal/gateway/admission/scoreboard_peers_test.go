//go:build tools

package admission

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestScoreboard_ThreeGateways plays the rows through one gateway, and through three that get the requests in turn.
// It is too slow for the gate, and runs in the suite "limits".
func TestScoreboard_ThreeGateways(t *testing.T) {
	t.Parallel()
	// One share of errors is enough to try each kind of rule.
	costs := slices.DeleteFunc(rowsOfCosts(), func(r row) bool { return !strings.Contains(r.name, " 5% ") })
	for _, r := range slices.Concat(rowsOfErrors(), costs, rowsOfLimits(), rowsOfCrowds(), rowsOfSlowSites()) {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			r.seeds = 3
			leastShare := 0.85
			if strings.HasPrefix(r.name, "others use 120%") {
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
