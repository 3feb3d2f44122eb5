package alerts_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
)

const (
	repositoryURL = "https://github.com/egressfleet/egressfleet/blob/main/"
	runbooksPage  = "docs/operations/alerts.md"
)

// anchor returns the fragment that GitHub gives the heading of an alert's section.
func anchor(alert string) string {
	return "#" + strings.ToLower(alert)
}

// runbookBlocks returns the code blocks in an alert's section, and fails if it has no section.
func runbookBlocks(t *testing.T, alert string) []manual.Block {
	t.Helper()
	_, rest, found := strings.Cut(fleettest.ReadRepoFile(t, runbooksPage), "\n## "+alert+"\n")
	require.True(t, found, "%s has no section %q", runbooksPage, alert)
	section, _, _ := strings.Cut(rest, "\n## ")
	return manual.Blocks(section)
}

func TestAlerts_HaveRunbooks(t *testing.T) {
	t.Parallel()
	for _, r := range alerts(t) {
		require.Equal(t, repositoryURL+runbooksPage+anchor(r.Alert), r.Annotations["runbook_url"])
		blocks := runbookBlocks(t, r.Alert)
		require.NotEmpty(t, blocks, "%s: the runbook has no commands", r.Alert)
		for _, block := range blocks {
			require.Equal(t, "sh", block.Language, "%s: every block is run, so it must be a shell script", r.Alert)
		}
	}
}

// The CLI and the alert rules of 0.1.0 and 0.2.0 name this page.
func TestOpenProxyRunbook_LeadsToTheAlertsSection(t *testing.T) {
	t.Parallel()
	const alert = "EgressfleetOpenProxy"
	page := fleettest.ReadRepoFile(t, "docs/runbooks/open-proxy.md")
	require.Contains(t, page, "](../operations/alerts.md"+anchor(alert)+")")
	require.NotEmpty(t, runbookBlocks(t, alert))
}
