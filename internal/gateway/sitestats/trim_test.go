package sitestats

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func addPairs(table *Table, sites, exits int) {
	for site := range sites {
		for exit := range exits {
			table.Add(Sample{Site: strconv.Itoa(site), Exit: Exit{ID: strconv.Itoa(exit)}, Outcome: OK})
		}
	}
}

func TestSetMaxSites_BoundsOnlyABroadCrawl(t *testing.T) {
	t.Parallel()
	narrow := New()
	narrow.SetMaxSites(1)
	addPairs(narrow, 10, 500)
	require.Equal(t, 5000, narrow.siteExits.Len())

	broad := New()
	broad.SetMaxSites(6000)
	addPairs(broad, 3000, 3)
	require.Equal(t, 1200, broad.sites.Len())
	require.Equal(t, 2400, broad.siteExits.Len())
	report := broad.Report(Query{})
	require.EqualValues(t, 9000, report.Total.Requests)
	require.EqualValues(t, 1800*3, report.ForgottenRequests)
}

func TestSetMaxSites_RestoresEveryRowAndShrinksWithNewTraffic(t *testing.T) {
	t.Parallel()
	large := New()
	addPairs(large, maxSites, 1)
	small := New()
	small.SetMaxSites(1)
	small.Restore(large.Save())
	require.Equal(t, maxSites, small.sites.Len())
	for i := range maxSites {
		small.AddRefusal("", "new"+strconv.Itoa(i), "deny", nil)
	}
	require.Equal(t, minSites, small.sites.Len())
}
