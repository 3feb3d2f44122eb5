package sitestats

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestAddRefusal_IsNeitherARequestNorAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := New()
		table.AddRefusal("ann", "a", v1.RuleDeny, nil)
		<-time.After(Steps * Step)
		table.AddRefusal("ann", "a", v1.RuleRobots, nil)
		table.AddRefusal("bob", "a", v1.RuleRobots, nil)
		table.AddRefusal("bob", "", v1.RuleBudget, nil)

		report := table.Report(Query{Limit: 9})
		require.Equal(t, map[v1.Rule]int64{v1.RuleDeny: 1, v1.RuleRobots: 2, v1.RuleBudget: 1}, report.Total.Refusals)
		require.Equal(t, []string{"a"}, siteNames(report))
		site := report.Sites[0]
		require.Equal(t, map[v1.Rule]time.Time{v1.RuleRobots: time.Now().UTC()}, site.LastRefusals)
		require.Zero(t, site.Requests)
		require.Zero(t, site.FailingSince)
		require.Zero(t, report.ForgottenRequests)
		require.Empty(t, report.History.Points)

		own := table.Report(Query{Token: "bob", Limit: 9})
		require.Equal(t, map[v1.Rule]int64{v1.RuleRobots: 1}, own.Sites[0].Refusals)
	})
}

func TestReport_RanksAWhollyRefusedSiteAfterFailingOnes(t *testing.T) {
	table := New()
	table.repeat(9, Sample{Site: "busy", Outcome: OK})
	table.Add(Sample{Site: "failing", Outcome: SiteError})
	table.Add(Sample{Site: "partly", Outcome: OK})
	table.AddRefusal("", "partly", v1.RuleRobots, nil)
	table.AddRefusal("", "wholly", v1.RuleRobots, nil)
	require.Equal(t, []string{"failing", "wholly", "busy", "partly"}, siteNames(table.Report(Query{Limit: 9})))
}

func TestRestore_AddsRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := New()
		table.AddRefusal("ann", "a", v1.RuleDeny, nil)
		refusedAt := time.Now().UTC()
		<-time.After(time.Minute)
		next := restored(t, table.Save())
		next.Restore(table.Save())
		site := next.Report(Query{Limit: 9}).Sites[0]
		require.Equal(t, map[v1.Rule]int64{v1.RuleDeny: 2}, site.Refusals)
		require.Equal(t, map[v1.Rule]time.Time{v1.RuleDeny: refusedAt}, site.LastRefusals)
	})
}

func TestRestore_ReadsRowsFromBeforeRefusals(t *testing.T) {
	var saved Saved
	require.NoError(t, json.Unmarshal([]byte(`{"tokens": [{"token": "ann", "counts": [0, 5, 1, 0, 0, 0, 2]}]}`), &saved))
	total := restored(t, saved).Report(Query{}).Total
	require.EqualValues(t, 8, total.Requests)
	require.EqualValues(t, 2, total.Failures["notSent"])
	require.Empty(t, total.Refusals)
}
