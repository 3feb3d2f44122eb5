package sitestats

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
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
		crawlBroadly(table, new(Work), 100, 6)
		narrow := new(Work)
		for range 5 {
			table.Add(Sample{Site: "main", Outcome: SiteError, Run: narrow})
		}
		table = restored(t, table.Save())
		crawlBroadly(table, new(Work), 2, 3) // the broad run goes on
		shares := sharesIn(table)
		require.InDelta(t, 1, shares["main"], 0.001)
		require.InDelta(t, 0.015, shares["0"], 0.001)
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

func TestShare_OfAPausedSiteWithoutARowIsSmallOnlyInABroadCrawl(t *testing.T) {
	t.Parallel()
	for sites, want := range map[int]float64{10: 0, maxSites: leastShare} {
		table := New()
		crawlBroadly(table, nil, sites, 1)
		paused := map[string]time.Time{"paused": time.Now().Add(time.Minute)}
		listed := table.Report(Query{Limit: 20, Paused: paused}).Sites
		i := slices.IndexFunc(listed, func(s v1.SiteTraffic) bool { return s.Name == "paused" })
		require.InDelta(t, want, listed[i].Share, 0)
	}
}

func TestShare_IsUnknownOnceTheTokenIsForgotten(t *testing.T) {
	t.Parallel()
	table := New()
	table.Add(Sample{Token: "first", Site: "shop", Outcome: OK})
	for i := range maxTokens {
		table.Add(Sample{Token: strconv.Itoa(i), Site: "news", Outcome: OK})
	}
	require.Equal(t, map[string]float64{"shop": 0, "news": 1}, sharesIn(table))
}
