package planner_test

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/internal/planner/version1"
)

var rule = regexp.MustCompile(`rule \d`)

// brokenRules is a require.TestingT that notes which rules fail, and carries on.
type brokenRules map[string]bool

func (b brokenRules) Errorf(format string, args ...any) {
	if name := rule.FindString(fmt.Sprintf(format, args...)); name != "" {
		b[name] = true
	}
}

func (brokenRules) FailNow() {}

// The planner of 0.2.0 is known to break the rules, so the simulation must notice. Rule 4 is kept
// outside the planner.
func TestSimulation_FindsTheFaultsOfVersion1(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs many seeded scenarios")
	}
	t.Parallel()
	want, broken := brokenRules{"rule 1": true, "rule 2": true, "rule 3": true, "rule 5": true}, brokenRules{}
	for seed := uint64(0); seed < 100 && len(broken) < len(want); seed++ {
		planner.Simulate(broken, seed, version1.Next)
	}
	require.Equal(t, want, broken)
}
