package sitestats

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func names(summaries []v1.Traffic) (names []string) {
	for _, s := range summaries {
		names = append(names, s.Name)
	}
	return names
}

func siteNames(r v1.Statistics) (names []string) {
	for _, s := range r.Sites {
		names = append(names, s.Name)
	}
	return names
}

func recentOf(traffic v1.Traffic) (points [Steps]Point) {
	for i := range points {
		points[i] = Point{Requests: uint32(traffic.RecentRequests[i]), Failed: uint32(traffic.RecentFailures[i])}
	}
	return points
}

// priceByProvider bills each byte as 1 in a currency that is named for its provider.
func priceByProvider(providerBytes map[string]int64) (cost map[string]float64, unpriced int64) {
	cost = map[string]float64{}
	for provider, n := range providerBytes {
		cost[provider] = float64(n)
	}
	return cost, 0
}

func (t *Table) repeat(n int, s Sample) {
	for range n {
		t.Add(s)
	}
}

func TestReport_OrdersAndLimitsSites(t *testing.T) {
	t.Parallel()
	table := New()
	table.repeat(9, Sample{Site: "busy", Outcome: OK})
	table.repeat(2, Sample{Site: "heavy", Outcome: OK, Received: 1000})
	table.repeat(1, Sample{Site: "failing", Outcome: Denied})
	for order, want := range map[Order][]string{
		ByFailures: {"failing", "busy"}, ByRequests: {"busy", "heavy"}, ByBytes: {"heavy", "busy"},
	} {
		report := table.Report(Query{Order: order, Limit: 2})
		require.Equal(t, want, siteNames(report))
		require.Equal(t, 3, report.SiteCount)
		require.EqualValues(t, 12, report.Total.Requests)
	}
	require.Equal(t, []string{"heavy"}, siteNames(table.Report(Query{Site: "heavy", Limit: 2})))
}

func TestReport_ShowsATokenOnlyItsOwnTraffic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		shared, alone := New(), New()
		own := Sample{
			Token: "ann", Site: "shop", Exit: Exit{"192.0.2.1", "default/a", "aws"}, Outcome: OK, Latency: time.Second, Sent: 5,
		}
		shared.Add(own)
		alone.Add(own)
		for _, site := range []string{"shop", "news"} {
			for _, exit := range []Exit{own.Exit, {ID: "list/1"}} {
				shared.Add(Sample{Token: "bob", Site: site, Exit: exit, Outcome: Denied, Latency: time.Hour, Received: 7})
			}
		}
		want := alone.Report(Query{Limit: 9, Price: priceByProvider})
		require.Equal(t, want, shared.Report(Query{Token: "ann", Limit: 9, Price: priceByProvider}))

		all := shared.Report(Query{Limit: 9})
		require.Equal(t, []string{"bob", "ann"}, names(all.Tokens))
		shop := shared.Report(Query{Site: "shop", Limit: 9, Price: priceByProvider}).Sites[0]
		require.Equal(t, []string{"list/1", "192.0.2.1"}, names(shop.Exits))
		require.Equal(t, map[string]float64{"aws": 12, "": 7}, shop.Cost)
	})
}

func TestReport_TellsSinceWhenASiteFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := New()
		after := func(d time.Duration, o Outcome) time.Time {
			<-time.After(d)
			table.Add(Sample{Site: "shop", Outcome: o})
			return table.Report(Query{Limit: 1}).Sites[0].FailingSince
		}
		require.Zero(t, after(0, OK))
		began := after(time.Hour, Denied)
		require.WithinDuration(t, time.Now(), began, 0)
		require.Equal(t, began, after(time.Second, OK), "only some exits may fail")
		for range 10 {
			require.Equal(t, began, after(5*time.Minute, RateLimited))
		}
		require.Zero(t, after(recovery, OK))
		require.NotZero(t, after(0, SiteError))
		require.Zero(t, after(Steps*Step, NoOutcome), "the site is no longer crawled")
	})
}

func TestReport_NamesTheCauseOfTheLatestFailures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := New()
		causeAfter := func(d time.Duration, n int, o Outcome) string {
			<-time.After(d)
			table.repeat(n, Sample{Outcome: o})
			return table.Report(Query{}).Total.Cause
		}
		require.Equal(t, "rateLimited", causeAfter(0, 1000, RateLimited))
		require.Equal(t, "rateLimited", causeAfter(0, 1, Denied))
		require.Equal(t, "denied", causeAfter(0, causeSamples/2, Denied))
		require.Equal(t, "denied", causeAfter(recovery, 1, OK), "it is still in the chart")
		require.Equal(t, "siteError", causeAfter(0, 1, SiteError))
		require.Empty(t, causeAfter(Steps*Step, 1, OK))
	})
}

func TestAdd_ReportTurnsASuccessIntoAFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := New()
		table.repeat(2, Sample{Outcome: OK})
		<-time.After(Step)
		table.repeat(3, Sample{Outcome: Denied, Reported: true})
		total := table.Report(Query{}).Total
		require.Equal(t, map[string]int64{"denied": 3}, total.Failures)
		require.EqualValues(t, 3, total.Requests)
		require.Equal(t, [Steps]Point{Steps - 1: {3, 3}}, recentOf(total))
	})
}

func TestReport_ChartsRecentRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := New()
		table.repeat(7, Sample{Outcome: OK})
		<-time.After((Steps - 1) * Step)
		table.repeat(2, Sample{Outcome: ExitError})
		require.Equal(t, [Steps]Point{0: {7, 0}, Steps - 1: {2, 2}}, recentOf(table.Report(Query{}).Total))
		<-time.After(2 * Step)
		require.Equal(t, [Steps]Point{Steps - 3: {2, 2}}, recentOf(table.Report(Query{}).Total))
		<-time.After(24 * time.Hour)
		total := table.Report(Query{}).Total
		require.Zero(t, recentOf(total))
		require.EqualValues(t, 9, total.Requests)
	})
}

func TestReport_HasTheLatencyOfTheLatestResponses(t *testing.T) {
	t.Parallel()
	table := New()
	table.repeat(1000, Sample{Outcome: OK, Latency: time.Hour})
	for i := range latencySamples {
		table.Add(Sample{Outcome: OK, Latency: time.Duration(i+1) * time.Millisecond})
	}
	table.repeat(1000, Sample{Outcome: ExitError})
	total := table.Report(Query{}).Total
	require.InDelta(t, 0.032, total.MedianSeconds, 0)
	require.InDelta(t, 0.061, total.P95Seconds, 0)
}

func TestReport_RanksPausedSitesAndThenTheShareOfFailures(t *testing.T) {
	t.Parallel()
	table := New()
	table.repeat(990, Sample{Token: "ann", Site: "busy", Outcome: OK})
	table.repeat(10, Sample{Token: "ann", Site: "busy", Outcome: SiteError})
	table.repeat(1, Sample{Token: "ann", Site: "rare", Outcome: Denied})
	table.repeat(2, Sample{Token: "ann", Site: "shut", Outcome: Denied})
	table.repeat(1, Sample{Token: "ann", Site: "paused", Outcome: OK})
	until := time.Now().Add(time.Minute)
	q := Query{Limit: 9, Paused: map[string]time.Time{"paused": until, "silent": until}}
	require.Equal(t, []string{"paused", "silent", "shut", "rare", "busy"}, siteNames(table.Report(q)))
	q.Token = "ann"
	require.Equal(t, []string{"paused", "shut", "rare", "busy"}, siteNames(table.Report(q)))
	require.Equal(t, until.UTC(), table.Report(q).Sites[0].PausedUntil)
}

func TestReport_HasTheRateOfTheLastMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := New()
		for range 100 {
			table.repeat(3, Sample{Site: "shop", Outcome: OK})
			table.Add(Sample{Site: "shop", Outcome: NotSent})
			<-time.After(time.Second)
		}
		require.InDelta(t, 3, table.Report(Query{Limit: 1}).Sites[0].Rate, 0.01)
		<-time.After(3 * Step)
		require.Zero(t, table.Report(Query{Limit: 1}).Sites[0].Rate)
	})
}

func TestReport_BoundsTheStatusesOfARow(t *testing.T) {
	t.Parallel()
	table := New()
	for status := 200; status < 1000; status++ {
		table.repeat(2, Sample{Outcome: OK, Status: status})
	}
	statuses := table.Report(Query{}).Total.Statuses
	require.Len(t, statuses, maxStatuses+1)
	require.EqualValues(t, 2, statuses["200"])
	require.EqualValues(t, 2*(800-maxStatuses), statuses["other"])
	require.Equal(t, statuses, restored(t, table.Save()).Report(Query{}).Total.Statuses)
}

func TestReport_FollowsAProxyOverItsExits(t *testing.T) {
	t.Parallel()
	table := New()
	table.repeat(1, Sample{Token: "ann", Site: "shop", Exit: Exit{ID: "first", Proxy: "default/a"}, Outcome: OK})
	table.repeat(8, Sample{Token: "ann", Site: "other", Exit: Exit{ID: "shared", Proxy: "default/b"}, Outcome: OK})
	table.repeat(2, Sample{Token: "bob", Site: "news", Exit: Exit{ID: "shared", Proxy: "default/a"}, Outcome: OK})
	table.Add(Sample{Token: "bob", Site: "news", Exit: Exit{ID: "shared"}, Outcome: Denied, Reported: true})

	report := table.Report(Query{Proxy: "default/a", Limit: 9, Paused: map[string]time.Time{"other": time.Now()}})
	require.Equal(t, map[string]int64{"denied": 1}, report.Total.Failures)
	require.EqualValues(t, 3, report.Total.Requests)
	require.Equal(t, []string{"news", "shop"}, siteNames(report))
	require.Equal(t, []string{"shared", "first"}, names(report.Exits))
	require.Equal(t, []string{"bob", "ann"}, names(report.Tokens))
	require.Equal(t, v1.TrafficPoint{Requests: 3, Failures: 1}, sumOf(report.History))
	require.Zero(t, report.ForgottenRequests)
	require.EqualValues(t, 1, table.Report(Query{Proxy: "default/a", Token: "ann"}).Total.Requests)
}

func heapBytes() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

//nolint:paralleltest // it measures the heap
func TestTable_StaysSmallAndExactAtAMillionSites(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: works on a large data set")
	}
	const sites = 1_000_000
	before, table, padding := heapBytes(), New(), strings.Repeat("a", 240)
	for i := range sites {
		s := Sample{Site: strconv.Itoa(i), Outcome: OK, Received: 1}
		if i >= sites-3*maxSiteExits { // the largest rows come last, which keeps the test quick
			s.Site, s.Exit.ID = padding+s.Site, s.Site
		}
		table.Add(s)
		if i%1000 == 0 {
			table.Add(Sample{Site: "regular", Outcome: Denied})
		}
	}
	grown := heapBytes() - before
	require.Less(t, grown, int64(20<<20))
	report := table.Report(Query{Limit: 1})
	require.EqualValues(t, sites, report.Total.ReceivedBytes)
	require.EqualValues(t, sites/1000, report.Sites[0].Failures["denied"])
	require.EqualValues(t, sites-(maxSites-1), report.ForgottenRequests)
}

func TestFailureRank_PutsALoneFailureBetweenFailingAndWorkingSites(t *testing.T) {
	t.Parallel()
	require.IsDecreasing(t, []float64{failureRank(5, 5), failureRank(600, 1000), failureRank(1, 1), failureRank(10, 1000)})
}

func TestRestore_KeepsWhatTunnelsHideAndTheRecentBytes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := New()
		table.Add(Sample{Outcome: OK, Hidden: true})
		opened := time.Now().UTC()
		<-time.After(Step)
		table.Add(Sample{Sent: 5, Received: 2, Uncounted: true})
		restored := New()
		restored.Restore(table.Save())
		total := restored.Report(Query{}).Total
		require.Equal(t, opened, total.HiddenAt)
		require.Equal(t, time.Now().UTC(), total.UncountedAt)
		require.EqualValues(t, 7, total.RecentBytes[Steps-1])
		<-time.After(Steps * Step)
		require.Zero(t, sum(restored.Report(Query{}).Total.RecentBytes))
	})
}

func TestReport_ListsBusySitesBeforeIdleOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table := New()
		table.repeat(900, Sample{Site: "a-finished", Outcome: OK})
		table.Add(Sample{Site: "downloading", Outcome: OK})
		<-time.After(time.Hour)
		table.Add(Sample{Site: "downloading", Received: 1})
		table.AddRefusal("", "denied", v1.RuleDeny, nil)
		table.AddRefusal("", "shut-out", v1.RuleExits, nil)
		table.repeat(MinFailures, Sample{Site: "failing", Outcome: SiteError})
		table.repeat(20, Sample{Site: "busy", Outcome: OK})

		sites := table.Report(Query{Limit: 10}).Sites
		var names []string
		for _, site := range sites {
			names = append(names, site.Name)
		}
		require.Equal(t, []string{"failing", "shut-out", "busy", "downloading", "denied", "a-finished"}, names)
		require.True(t, slices.IsSortedFunc(sites, ByFailures.CompareSites))
	})
}

func TestReport_PrefersRealCauseToCancellations(t *testing.T) {
	t.Parallel()
	table := New()
	table.repeat(10, Sample{Outcome: Canceled})
	table.repeat(MinFailures-1, Sample{Outcome: Denied})
	require.Equal(t, "canceled", table.Report(Query{}).Total.Cause)
	table.Add(Sample{Outcome: Denied})
	require.Equal(t, "denied", table.Report(Query{}).Total.Cause)
}
