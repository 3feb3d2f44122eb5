package sitestats

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func sharesIn(table *Table) map[string]float64 {
	shares := map[string]float64{}
	for _, site := range table.Report(Query{Limit: 1000}).Sites {
		shares[site.Name] = site.Share
	}
	return shares
}

// crawlBroadly sends so many requests to each of the sites "0", "1" and so on.
func crawlBroadly(table *Table, run *Work, sites, requests int) {
	for range requests {
		for site := range sites {
			table.Add(Sample{Site: strconv.Itoa(site), Outcome: SiteError, Run: run})
		}
	}
}

func TestShare_SurvivesARestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := New()
		crawlBroadly(table, new(Work), 100, 3)
		narrow := new(Work)
		for range 5 {
			table.Add(Sample{Site: "main", Outcome: SiteError, Run: narrow})
		}
		table = restored(t, table.Save())
		crawlBroadly(table, new(Work), 2, 1) // the broad run goes on
		shares := sharesIn(table)
		require.InDelta(t, 1, shares["main"], 0.001)
		require.InDelta(t, 0.013, shares["0"], 0.001)
	})
}

func TestShare_FollowsTheRunInWhichItIsLargest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := New()
		crawlBroadly(table, new(Work), 100, 1)
		crawlBroadly(table, new(Work), 2, 1)
		require.Less(t, sharesIn(table)["0"], NotableShare, "a run that has only begun")

		crawlBroadly(table, new(Work), 1, 20)
		for range 2 * maxRuns {
			crawlBroadly(table, new(Work), 100, 3)
		}
		require.InDelta(t, 1, sharesIn(table)["0"], 0.001)

		<-time.After(time.Hour)
		crawlBroadly(table, new(Work), 50, 1)
		require.InDelta(t, 0.02, sharesIn(table)["0"], 0.001)
	})
}
