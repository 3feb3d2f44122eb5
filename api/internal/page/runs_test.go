package page_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/page"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestRuns_AllIsWellOnlyWithoutAShortfall(t *testing.T) {
	t.Parallel()
	whole := v1.Run{Program: "<i>curl", StartedAt: now.Add(-3 * time.Minute), ServedPages: 1200}
	for name, c := range map[string]struct {
		run     v1.Run
		tone    page.Tone
		verdict string
		says    string
	}{
		"whole": {whole, page.Good, "All is well.", "<i>curl started 3 min ago Pages so far 1,200 served 0 missing"},
		"just begun": {
			v1.Run{Shortfall: "no site has served a page"}, page.Wait, "No problem so far.", "waiting for its first page",
		},
		"missing pages": {
			v1.Run{ServedPages: 14, MissingPages: 6, Shortfall: "6 pages are missing"},
			page.Warn, "A crawl is not whole so far",
			"14 served 6 missing If its command ended now, the run would exit with 123",
		},
		"refused from the start": {
			v1.Run{MissingPages: 1, Shortfall: "no site has served a page"},
			page.Warn, "A crawl is not whole so far", "123: no site has served a page.",
		},
		"within its allowance": {v1.Run{ServedPages: 99, MissingPages: 1}, page.Good, "All is well.", "--max-missing"},
	} {
		fleet := overview(page.FleetInput{ProblemsChecked: true, Runs: []v1.Run{whole, c.run}})
		require.Equal(t, c.tone, fleet.Problems.Verdict.Tone, name)
		text := textOf(t, fleet)
		require.Contains(t, text, c.verdict, name)
		require.Contains(t, text, c.says, name)
		if c.run.Shortfall != "" {
			require.NotContains(t, text, "All is well", name)
		}
		require.NotContains(t, htmlOf(t, fleet), "<i>", name)
	}
}
