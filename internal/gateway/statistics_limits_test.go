package gateway

import (
	"net/http"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

func TestStatistics_CountARefusalApartFromRequests(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(`[{match: ` + site + `, deny: true}, {match: a.` + site + `, rate: 1}]`)
		l.start(l.upstream("a", working))
		l.request(p, "www."+site, "")

		report := l.Statistics(everything)
		require.Equal(t, v1.SiteLimits{DeniedSites: 1}, report.Limits)
		require.Equal(t, site, report.Sites[0].Name)
		require.True(t, report.Sites[0].Denied)
		for _, summary := range []v1.Traffic{report.Total, report.Tokens[0], report.Sites[0].Traffic} {
			require.Equal(t, map[v1.Rule]int64{v1.RuleDeny: 1}, summary.Refusals)
			require.Empty(t, outcomesOf(summary))
		}
		require.Equal(t, v1.RuleDeny, l.latest(requestlog.Query{Failed: true})[0].Rule)
		require.InDelta(t, 1, testutil.ToFloat64(l.metrics.refusals.WithLabelValues("deny")), 0)
	})
}

func TestStatistics_DescribeRobotsFilesWhileTheyAreObeyed(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.Agent = "ShopBot"
		l.opts.SharedRate = true
		l.useSites(`[{match: "*", robots: obey, rate: 5, exits: provider-local}]`)
		l.start(l.upstream("a", respondsStatus(http.StatusInternalServerError)))
		l.request(protocolHTTP, "www."+site, "")

		report := l.Statistics(everything)
		require.Equal(t, v1.SiteLimits{ExitRules: 1, RobotsAgent: "ShopBot", SharedRate: true}, report.Limits)
		got := report.Sites[0]
		require.Equal(t, "provider-local", got.ExitSelector)
		require.True(t, got.RateLimitShared)
		require.Equal(t, outcomeCounts{"notSent": 1}, outcomesOf(got.Traffic), "package status relies on it")
		require.Len(t, got.Robots, 1)
		require.True(t, got.Robots[0].DisallowsAll)
		require.Contains(t, got.Robots[0].Error, "500")

		stranger := l.Statistics(sitestats.Query{Token: "stranger", Site: site, Limit: 1})
		require.Empty(t, stranger.Sites[0].Robots)

		l.editSites(`[{match: "*"}]`)
		got = l.Statistics(everything).Sites[0]
		require.Empty(t, got.Robots)
		require.False(t, got.RateLimitShared)
	})
}

func TestStatistics_ShowATokenOnlyTheBudgetsThatConcernIt(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("ann: scopes: [gateway]", "bob: scopes: [gateway]", "eve: scopes: [gateway], namespaces: [other]")
		l.start(l.awsExit("a"))
		l.spend(providerBudget("aws"))
		l.spend(tokenBudget("bob"))
		shownTo := func(token string) (subjects []string) {
			q := sitestats.Query{Token: token, Grant: l.opts.Tokens.Named(token), Limit: 9}
			for _, b := range l.Statistics(q).Budgets {
				subjects = append(subjects, b.Provider+b.Token)
			}
			return subjects
		}
		require.Len(t, l.Statistics(everything).Budgets, 2)
		require.Equal(t, []string{"aws"}, shownTo("ann"))
		require.Equal(t, []string{"aws", "bob"}, shownTo("bob"))
		require.Empty(t, shownTo("eve"))

		l.request(protocolHTTP, site, "x:secret-ann")
		total := l.Statistics(everything).Total
		require.Equal(t, map[v1.Rule]int64{v1.RuleBudget: 1}, total.Refusals)
		require.Empty(t, outcomesOf(total), "a spent provider is not the lack of an exit")

		l.raiseBudgets()
		require.Empty(t, shownTo("ann"))
		require.Equal(t, []string{"bob"}, shownTo("bob"))
	})
}

func TestBudgetsShownTo_HideFilesAndTheUsageOfOthers(t *testing.T) {
	shown := budgetsShownTo("ann", []v1.Budget{
		{Token: "ann", UsedBytes: 3, Error: "/state/usage.json"},
		{Provider: "aws", Bytes: 10, UsedBytes: 70, State: v1.BudgetSpent},
		{Provider: "aws", Bytes: 99, UsedBytes: 70, State: v1.BudgetUnknown, Error: "/state/usage.json"},
	}, map[string]bool{"aws": true})
	require.Equal(t, []v1.Budget{
		{Token: "ann", UsedBytes: 3},
		{Provider: "aws", Bytes: 10, UsedBytes: 10, State: v1.BudgetSpent},
		{Provider: "aws", Bytes: 99, State: v1.BudgetUnknown},
	}, shown)
}
