package sitesapi

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

func minute(n int) time.Time { return time.Date(2026, time.May, 1, 12, n, 0, 0, time.UTC) }

// steps returns recent counts that end with newest.
func steps(newest ...int64) []int64 {
	return append(make([]int64, sitestats.Steps-len(newest)), newest...)
}

func TestSumTraffic_AddsEveryField(t *testing.T) {
	t.Parallel()
	got := sumTraffic([]v1.Traffic{
		{
			Name: "a", Requests: 30, Failures: map[string]int64{"denied": 1}, Statuses: map[string]int64{"200": 29},
			Cause: "denied", RecentRequests: steps(1, 2), RecentFailures: steps(1), FailingSince: minute(2),
			MedianSeconds: 1, P95Seconds: 2, SentBytes: 1, ReceivedBytes: 2, Cost: map[string]float64{"USD": 1},
		},
		{
			Name: "a", Proxy: "default/a", Requests: 10, Failures: map[string]int64{"denied": 1, "exitError": 3},
			Statuses: map[string]int64{"200": 6}, Cause: "exitError", RecentRequests: []int64{5}, RecentFailures: steps(4),
			FailingSince: minute(1), MedianSeconds: 5, P95Seconds: 10, SentBytes: 10, ReceivedBytes: 20,
			Cost: map[string]float64{"USD": 2, "EUR": 3}, UnpricedBytes: 4,
		},
		{Name: "a", Requests: 60, UnpricedBytes: 1}, // without a response, so it has no latency
	})
	require.Equal(t, v1.Traffic{
		Name: "a", Proxy: "default/a", Requests: 100, Failures: map[string]int64{"denied": 2, "exitError": 3},
		Statuses: map[string]int64{"200": 35}, Cause: "exitError", RecentRequests: steps(1, 7), RecentFailures: steps(5),
		FailingSince: minute(1), MedianSeconds: 2, P95Seconds: 4, SentBytes: 11, ReceivedBytes: 22,
		Cost: map[string]float64{"USD": 3, "EUR": 3}, UnpricedBytes: 5,
	}, got)
}

func TestMergeStatistics_OrdersAndLimitsTheSums(t *testing.T) {
	t.Parallel()
	row := func(name string, requests, failures, bytes int64) v1.Traffic {
		return v1.Traffic{
			Name: name, Requests: requests, RecentRequests: steps(requests), RecentFailures: steps(failures), SentBytes: bytes,
		}
	}
	part := func(since time.Time, rows ...v1.Traffic) v1.Statistics {
		s := v1.Statistics{Since: since, Exits: rows, Tokens: rows, SiteCount: len(rows), ForgottenRequests: 1}
		s.ProviderBytes = map[string]int64{"gcp": 2}
		for _, r := range rows {
			s.Sites = append(s.Sites, v1.SiteTraffic{Traffic: r, Exits: rows})
		}
		return s
	}
	parts := []v1.Statistics{
		part(minute(2), row("paused", 1, 0, 0), row("busy", 60, 10, 0), row("dead", 2, 2, 0)),
		part(minute(1), row("large", 100, 0, 9), row("busy", 60, 10, 1), row("deader", 3, 3, 0)),
	}
	parts[0].Sites[0].PausedUntil = minute(9)
	for order, want := range map[sitestats.Order]struct{ sites, rows []string }{
		sitestats.ByFailures: {[]string{"paused", "deader", "dead"}, []string{"deader", "dead", "busy"}},
		sitestats.ByRequests: {[]string{"busy", "large", "deader"}, []string{"busy", "large", "deader"}},
		sitestats.ByBytes:    {[]string{"large", "busy", "deader"}, []string{"large", "busy", "deader"}},
	} {
		got := mergeStatistics(parts, order, 3)
		require.Len(t, got.Sites, 3)
		require.Len(t, got.Exits, 3)
		for i := range 3 {
			require.Equal(t, want.sites[i], got.Sites[i].Name)
			require.Equal(t, want.rows[i], got.Exits[i].Name)
		}
		require.Equal(t, got.Exits, got.Tokens)
		require.Equal(t, map[string]int64{"gcp": 4}, got.ProviderBytes)
		require.Equal(t, minute(1), got.Since)
		require.Equal(t, 5, got.SiteCount)
		require.EqualValues(t, 2, got.ForgottenRequests)
	}
}

func TestMergeSite_AddsRatesAndKeepsLatestPause(t *testing.T) {
	t.Parallel()
	parts := []v1.SiteTraffic{
		{PausedUntil: minute(5), Rate: 1, RateLimit: 2}, {PausedUntil: minute(3), Rate: 3, RateLimit: 4},
	}
	got := mergeSite(parts, sitestats.ByFailures, 1)
	require.Equal(t, minute(5), got.PausedUntil)
	require.InDelta(t, 4, got.Rate, 0)
	require.InDelta(t, 6, got.RateLimit, 0)
	require.Zero(t, mergeSite(append(parts, v1.SiteTraffic{}), sitestats.ByFailures, 1).RateLimit, "one has no limit")
}

func TestMergeSite_SaysWhenExitStatesDiffer(t *testing.T) {
	t.Parallel()
	state := func(reason, message string, until time.Time) v1.ExitState {
		return v1.ExitState{Name: "203.0.113.1", Proxy: "default/a", Reason: reason, Message: message, Until: until}
	}
	var never time.Time
	used := state("", "", never)
	banned := state("banned", "it is banned", minute(5))
	longer := state("banned", "it is banned", minute(6))
	for name, tc := range map[string]struct{ a, b, want v1.ExitState }{
		"in use":      {used, used, used},
		"same reason": {banned, longer, longer},
		"on one":      {used, banned, state("banned", "it is banned (on 1 of 2 gateways)", minute(5))},
		"without an end or an address": {
			banned,
			v1.ExitState{Proxy: "default/a", Reason: "starting"},
			state("starting", "starting (on 1 of 2 gateways)", never),
		},
	} {
		for _, states := range [][]v1.ExitState{{tc.a, tc.b}, {tc.b, tc.a}} {
			got := mergeSite([]v1.SiteTraffic{{ExitStates: states[:1]}, {ExitStates: states[1:]}}, sitestats.ByFailures, 1)
			require.Equal(t, []v1.ExitState{tc.want}, got.ExitStates, name)
		}
	}
}

func TestMergeSite_ListsUnusedExitsFirst(t *testing.T) {
	t.Parallel()
	got := mergeSite([]v1.SiteTraffic{
		{ExitStates: []v1.ExitState{{Name: "a"}, {Name: "b"}}},
		{ExitStates: []v1.ExitState{{Name: "b", Reason: "ejected"}, {Name: "a"}}},
	}, sitestats.ByFailures, 1)
	require.Equal(t, "b", got.ExitStates[0].Name)
}

func TestMergeHistories_AddsPointsOfOneStep(t *testing.T) {
	t.Parallel()
	point := func(at int, n int64) v1.TrafficPoint {
		return v1.TrafficPoint{At: minute(at), Requests: n, Failures: 2 * n, Bytes: 3 * n}
	}
	got := mergeHistories([]v1.TrafficHistory{
		{StepSeconds: 600, Points: []v1.TrafficPoint{point(10, 1), point(30, 2)}},
		{}, // no traffic yet
		{StepSeconds: 300, Points: []v1.TrafficPoint{point(0, 4), point(10, 8), point(15, 16)}},
	})
	want := []v1.TrafficPoint{point(0, 4), point(10, 25), point(30, 2)}
	require.Equal(t, v1.TrafficHistory{StepSeconds: 600, Points: want}, got)
	require.Zero(t, mergeHistories([]v1.TrafficHistory{{}}))
}

func TestMergeUnpaused_KeepsLatestPause(t *testing.T) {
	t.Parallel()
	got := mergeUnpaused([]v1.Unpaused{
		{Site: "a", PausedUntil: minute(2), Exits: 1}, {Site: "a", PausedUntil: minute(1), Exits: 3}, {Site: "a"},
	})
	require.Equal(t, v1.Unpaused{Site: "a", PausedUntil: minute(2), Exits: 3}, got)
}

func TestMergeStatistics_KeepsWhatAnyGatewayCouldNotSee(t *testing.T) {
	t.Parallel()
	part := func(at time.Time, limit v1.Limit, entry v1.ExitState) v1.Statistics {
		traffic := v1.Traffic{Name: "a.test", HiddenAt: at, UncountedAt: at, RecentBytes: steps(5)}
		return v1.Statistics{
			Total:       traffic,
			Sites:       []v1.SiteTraffic{{Traffic: traffic, Unenforced: []v1.Limit{v1.LimitRate, limit}}},
			Unenforced:  []v1.UnenforcedTraffic{{Host: "a.test", Limit: v1.LimitRate, LastAt: at}},
			Rejections:  []v1.Rejection{{Client: "192.0.2.1", Error: "wrong", Count: 2, LastAt: at}},
			ListEntries: []v1.ExitState{entry}, ListEntryCount: 1,
		}
	}
	got := mergeStatistics([]v1.Statistics{
		part(minute(1), v1.LimitRobotsPaths, v1.ExitState{Name: "static-1", Address: "192.0.2.7:80"}),
		part(minute(2), v1.LimitCrawlDelay, v1.ExitState{Name: "static-1", Reason: "ejected"}),
	}, sitestats.ByFailures, 10)
	require.Equal(t, minute(2), got.Total.HiddenAt)
	require.Equal(t, minute(2), got.Total.UncountedAt)
	require.Equal(t, steps(10), got.Total.RecentBytes)
	require.Equal(t, []v1.Limit{v1.LimitCrawlDelay, v1.LimitRate, v1.LimitRobotsPaths}, got.Sites[0].Unenforced)
	require.Equal(t, []v1.UnenforcedTraffic{{Host: "a.test", Limit: v1.LimitRate, LastAt: minute(2)}}, got.Unenforced)
	require.Equal(t, []v1.Rejection{{Client: "192.0.2.1", Error: "wrong", Count: 4, LastAt: minute(2)}}, got.Rejections)
	require.Equal(t, []v1.ExitState{{
		Name: "static-1", Address: "192.0.2.7:80", Reason: "ejected", Message: "ejected (on 1 of 2 gateways)",
	}}, got.ListEntries)
	require.Equal(t, 1, got.ListEntryCount)
}

func TestMergeStatistics_AddsLossesAndKeepsTheSlowestPace(t *testing.T) {
	t.Parallel()
	part := func(slowdown *v1.Slowdown, losses v1.Losses) v1.Statistics {
		return v1.Statistics{
			Sites: []v1.SiteTraffic{
				{Traffic: v1.Traffic{Name: "dead", RecentRequests: steps(3), RecentFailures: steps(3)}, Share: 0.01},
				{Traffic: v1.Traffic{Name: "slowed"}, Slowdown: slowdown, Share: 0.5},
			},
			Tokens: []v1.Traffic{{Name: "ann", RecentLosses: losses}},
		}
	}
	got := mergeStatistics([]v1.Statistics{
		part(&v1.Slowdown{SpacingSeconds: 4, Status: 429}, v1.Losses{Requests: 10, InQueue: 1, WithoutExit: 2}),
		part(&v1.Slowdown{SpacingSeconds: 8}, v1.Losses{Requests: 20, InQueue: 3, WithoutExit: 4}),
		part(nil, v1.Losses{}),
	}, sitestats.ByFailures, 1)
	require.Equal(t, &v1.Slowdown{SpacingSeconds: 8, Status: 429}, got.Sites[0].Slowdown)
	require.Equal(t, v1.Losses{Requests: 30, InQueue: 4, WithoutExit: 6}, got.Tokens[0].RecentLosses)

	slow := &v1.Slowdown{SpacingSeconds: 8, ResponseSeconds: 16}
	require.Equal(t, slow, slower(&v1.Slowdown{SpacingSeconds: 4, Status: 429}, slow), "its cause is no status")

	ended := v1.Unpaused{SpacingSeconds: 8, SlowedExits: 2}
	require.Equal(t, ended, mergeUnpaused([]v1.Unpaused{ended, {SpacingSeconds: 4}}))
}
