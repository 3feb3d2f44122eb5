package providertest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

type axisChoice struct {
	axis   int
	choice string
}

type pair struct{ a, b axisChoice }

// pairwise returns profiles that together cover every pair of choices on two axes. Each starts
// from an uncovered pair and greedily fills in the remaining axes.
func pairwise() (out []providers.Profile) {
	uncovered := allPairs()
	for len(uncovered) > 0 {
		chosen := firstUncovered(uncovered)
		for n := range defaultProfile().Axes() {
			if _, done := chosen[n]; !done {
				chosen[n] = bestChoice(n, chosen, uncovered)
			}
		}
		p := defaultProfile()
		for n, choice := range chosen {
			p = withChoice(p, n, choice)
		}
		for a, one := range chosen {
			for b, two := range chosen {
				delete(uncovered, pair{axisChoice{a, one}, axisChoice{b, two}})
			}
		}
		out = append(out, p)
	}
	return out
}

func choicesOf(n int) []string { return providertest.Choices()[defaultProfile().Axes()[n].Name] }

// allPairs returns each pair with the lower axis first.
func allPairs() map[pair]bool {
	all := map[pair]bool{}
	axes := len(defaultProfile().Axes())
	for a := range axes {
		for b := a + 1; b < axes; b++ {
			for _, one := range choicesOf(a) {
				for _, two := range choicesOf(b) {
					all[pair{axisChoice{a, one}, axisChoice{b, two}}] = true
				}
			}
		}
	}
	return all
}

// firstUncovered returns the first uncovered pair in axis order, which keeps failures
// reproducible.
func firstUncovered(uncovered map[pair]bool) map[int]string {
	axes := len(defaultProfile().Axes())
	for a := range axes {
		for b := a + 1; b < axes; b++ {
			for _, one := range choicesOf(a) {
				for _, two := range choicesOf(b) {
					if uncovered[pair{axisChoice{a, one}, axisChoice{b, two}}] {
						return map[int]string{a: one, b: two}
					}
				}
			}
		}
	}
	return nil
}

func bestChoice(n int, chosen map[int]string, uncovered map[pair]bool) (choice string) {
	maxCovered := -1
	for _, option := range choicesOf(n) {
		covered := 0
		for m, other := range chosen {
			a, b := axisChoice{n, option}, axisChoice{m, other}
			if n > m {
				a, b = b, a
			}
			if uncovered[pair{a, b}] {
				covered++
			}
		}
		if covered > maxCovered {
			choice, maxCovered = option, covered
		}
	}
	return choice
}

func TestPairwise_CoversEveryPair(t *testing.T) {
	t.Parallel()
	uncovered := allPairs()
	profiles := pairwise()
	for _, p := range profiles {
		axes := p.Axes()
		for a := range axes {
			for b := a + 1; b < len(axes); b++ {
				delete(uncovered, pair{axisChoice{a, axes[a].Choice}, axisChoice{b, axes[b].Choice}})
			}
		}
	}
	require.Empty(t, uncovered)
	require.Less(t, len(profiles), 40, "too many profiles")
}
