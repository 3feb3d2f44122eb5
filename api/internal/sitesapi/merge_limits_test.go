package sitesapi

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

func TestMergeStatistics_CountsABudgetOnceInItsWorstState(t *testing.T) {
	t.Parallel()
	usd := func(amount float64) map[string]float64 { return map[string]float64{"USD": amount} }
	peers := []v1.Gateway{{Name: "c:1", Error: "refused"}}
	got := mergeStatistics([]v1.Statistics{
		{UnreachablePeers: peers, Limits: v1.SiteLimits{DeniedSites: 2, RobotsAgent: "ShopBot"}, Budgets: []v1.Budget{
			{Provider: "aws", Per: "month", UsedBytes: 79, State: v1.BudgetOK, Cost: usd(7), Error: "disk full"},
			{Provider: "aws", Per: "day", UsedBytes: 5, State: v1.BudgetOK},
		}},
		{UnreachablePeers: peers, Limits: v1.SiteLimits{DeniedSites: 2}, Budgets: []v1.Budget{
			{Provider: "aws", Per: "month", UsedBytes: 81, State: v1.BudgetWarning, Cost: usd(8)},
			{Provider: "aws", Per: "day", State: v1.BudgetUnknown},
		}},
		{}, // an earlier release
	}, sitestats.ByFailures, 9)
	require.Equal(t, []v1.Budget{
		{Provider: "aws", Per: "month", UsedBytes: 81, State: v1.BudgetWarning, Cost: usd(8), Error: "disk full"},
		{Provider: "aws", Per: "day", UsedBytes: 5, State: v1.BudgetUnknown, Cost: map[string]float64{}},
	}, got.Budgets)
	require.Equal(t, peers, got.UnreachablePeers)
	require.Equal(t, v1.SiteLimits{DeniedSites: 2, RobotsAgent: "ShopBot"}, got.Limits)
}

func TestMergeBudgets_StartingGatewayHidesNothing(t *testing.T) {
	t.Parallel()
	loading := v1.Budget{State: v1.BudgetUnknown, Loading: true, Error: "not loaded", Cost: map[string]float64{}}
	for _, other := range []v1.Budget{
		{State: v1.BudgetOK, UsedBytes: 5},
		{State: v1.BudgetUnknown, Error: "damaged"},
		loading,
	} {
		other.Cost = map[string]float64{}
		require.Equal(t, []v1.Budget{other}, mergeBudgets([]v1.Budget{loading, other}))
		require.Equal(t, []v1.Budget{other}, mergeBudgets([]v1.Budget{other, loading}))
	}
}

func TestMergeRobotsFiles_ShowsTheGatewayThatChecksNoPath(t *testing.T) {
	t.Parallel()
	obeyed := v1.RobotsFile{Origin: "https://a", DelaySeconds: 2}
	refused := v1.RobotsFile{Origin: "https://a", Error: "403", RefusedStatus: 403, RulesUnknown: true}
	require.Equal(t, []v1.RobotsFile{refused}, mergeRobotsFiles([]v1.RobotsFile{obeyed, refused}))
}

func TestMergeSite_AddsRefusalsButNotSharedLimits(t *testing.T) {
	t.Parallel()
	part := func(lastMinute int, files ...v1.RobotsFile) v1.SiteTraffic {
		return v1.SiteTraffic{
			Traffic: v1.Traffic{
				Refusals:     map[v1.Rule]int64{v1.RuleRobots: 3},
				LastRefusals: map[v1.Rule]time.Time{v1.RuleRobots: minute(lastMinute)},
			},
			RateLimit: 2, RateLimitShared: true, ExitSelector: "pool-fixed", Robots: files,
		}
	}
	delayed := v1.RobotsFile{Origin: "https://a", DelaySeconds: 2}
	failed := v1.RobotsFile{Origin: "https://b", DisallowsAll: true, Error: "503"}
	parts := []v1.SiteTraffic{part(2, delayed, v1.RobotsFile{Origin: "https://b"}), part(1, failed, delayed)}

	got := mergeSite(parts, sitestats.ByFailures, 9)
	require.Equal(t, map[v1.Rule]int64{v1.RuleRobots: 6}, got.Refusals)
	require.Equal(t, map[v1.Rule]time.Time{v1.RuleRobots: minute(2)}, got.LastRefusals)
	require.InDelta(t, 2, got.RateLimit, 0)
	require.True(t, got.RateLimitShared)
	require.Equal(t, []v1.RobotsFile{failed, delayed}, got.Robots)
	require.Equal(t, "pool-fixed", got.ExitSelector)

	got = mergeSite(append(parts, v1.SiteTraffic{RateLimit: 2, Denied: true}), sitestats.ByFailures, 9)
	require.InDelta(t, 4, got.RateLimit, 0, "a gateway that does not share has a limit of its own")
	require.False(t, got.RateLimitShared)
	require.True(t, got.Denied)
}

func TestMergeSite_AddsAssetRatesUnlessTheyAreShared(t *testing.T) {
	t.Parallel()
	for isShared, want := range map[bool]float64{true: 10, false: 20} {
		part := v1.SiteTraffic{RateLimit: 1, AssetRateLimit: 10, RateLimitShared: isShared}
		require.InDelta(t, want, mergeSite([]v1.SiteTraffic{part, part}, sitestats.ByFailures, 9).AssetRateLimit, 0)
	}
}

func TestMergeSite_NamesTheStrictestSourceAndAddsSubdomainRates(t *testing.T) {
	t.Parallel()
	rates := []v1.SubdomainRate{{Domain: "a.shop", RateLimit: 1}, {Domain: "b.shop", RateLimit: 1, RateLimitShared: true}}
	parts := []v1.SiteTraffic{
		{RateLimit: 4, RateLimitSource: v1.RateSourceRule, RateLimitParent: "shop", SubdomainRates: rates},
		{RateLimit: 2, RateLimitSource: v1.RateSourceSlowdown, SubdomainRates: rates},
	}
	got := mergeSite(parts, sitestats.ByFailures, 9)
	require.Equal(t, v1.RateSourceSlowdown, got.RateLimitSource)
	require.Empty(t, got.RateLimitParent)
	require.Equal(t, []v1.SubdomainRate{{Domain: "a.shop", RateLimit: 2}, rates[1]}, got.SubdomainRates)
	require.Empty(t, mergeSite(append(parts, v1.SiteTraffic{}), sitestats.ByFailures, 9).RateLimitSource)
}

func TestMergeSigning_KeepsTheWorseErrorAndTheLatestTraffic(t *testing.T) {
	traffic := func(host string, second int64) v1.UnsignedTraffic {
		return v1.UnsignedTraffic{Host: host, Token: "ann", Reason: v1.UnsignedTunnel, LastAt: time.Unix(second, 0)}
	}
	parts := []v1.Statistics{
		{Signing: v1.Signing{DirectoryError: "cannot be fetched", Unsigned: []v1.UnsignedTraffic{traffic("a", 1)}}},
		{Signing: v1.Signing{DirectoryError: "has expired", Unverifiable: true}, Limits: v1.SiteLimits{SignedAs: "bot"}},
		{Signing: v1.Signing{Unsigned: []v1.UnsignedTraffic{traffic("a", 3), traffic("b", 2)}}},
	}
	merged := mergeStatistics(parts, 0, 10)
	require.Equal(t, "bot", merged.Limits.SignedAs)
	require.Equal(t, v1.Signing{
		DirectoryError: "has expired", Unverifiable: true, Unsigned: []v1.UnsignedTraffic{traffic("a", 3), traffic("b", 2)},
	}, merged.Signing)
}
