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

// releasedRunbooks maps each file that a runbook_url of 0.1.0 or 0.2.0 names to its alert. Those
// rules link to the main branch and are still installed, so no entry may be removed. The CLI of
// both releases also prints the path of open-proxy.md.
var releasedRunbooks = map[string]string{
	"docs/runbooks/breaker-open.md":           "EgressfleetBreakerOpen",
	"docs/runbooks/gateway-failing.md":        "EgressfleetGatewayFailing",
	"docs/runbooks/gateway-list.md":           "EgressfleetGatewayListNotLoading",
	"docs/runbooks/gateway-stale.md":          "EgressfleetGatewayViewStale",
	"docs/runbooks/gc-refused.md":             "EgressfleetGCRefused",
	"docs/runbooks/no-workers.md":             "EgressfleetNoWorkers",
	"docs/runbooks/open-proxy.md":             "EgressfleetOpenProxy",
	"docs/runbooks/pool-missing.md":           "EgressfleetPoolMissing",
	"docs/runbooks/pool-stalled.md":           "EgressfleetPoolStalled",
	"docs/runbooks/pool-unavailable.md":       "EgressfleetPoolUnavailable",
	"docs/runbooks/quota.md":                  "EgressfleetQuotaExceeded",
	"docs/runbooks/schedule-not-run.md":       "EgressfleetScheduleNotRun",
	"docs/runbooks/snapshot-stale.md":         "EgressfleetSnapshotStale",
	"docs/runbooks/stuck-deleting.md":         "EgressfleetStuckDeleting",
	"docs/runbooks/target-down.md":            "EgressfleetTargetDown",
	"docs/runbooks/workflow-task-failures.md": "EgressfleetWorkflowTaskFailures",
}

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

func TestReleasedRunbookURLs_LeadToTheAlertsSection(t *testing.T) {
	t.Parallel()
	for file, alert := range releasedRunbooks {
		t.Run(alert, func(t *testing.T) {
			t.Parallel()
			require.Contains(t, fleettest.ReadRepoFile(t, file), "](../operations/alerts.md"+anchor(alert)+")", file)
			require.NotEmpty(t, runbookBlocks(t, alert))
		})
	}
}
