package page_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/page"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func limitedSites() v1.Statistics {
	shop := v1.Traffic{Name: "shop.test", Requests: 950, Refusals: map[v1.Rule]int64{v1.RuleRobots: 12}}
	return v1.Statistics{
		Since: now.Add(-time.Hour), Total: shop, SiteCount: 2,
		Limits: v1.SiteLimits{DeniedSites: 1, RobotsAgent: "ShopBot"},
		Sites: []v1.SiteTraffic{
			{Traffic: shop, ExitSelector: "pool-fixed", Robots: []v1.RobotsFile{
				{Origin: "https://img.shop.test", DisallowsAll: true, Error: "<i>the site answered 503"},
				{Origin: "https://shop.test", DelaySeconds: 2, FetchedAt: now.Add(-time.Hour)},
			}},
			{Traffic: v1.Traffic{Name: "stop.test", Refusals: map[v1.Rule]int64{v1.RuleDeny: 3}}, Denied: true},
		},
		Budgets: []v1.Budget{
			{
				Provider: "aws", Per: "month", Bytes: 500e9, UsedBytes: 412e9, State: v1.BudgetWarning,
				ResetsAt: now.Add(72 * time.Hour), Cost: map[string]float64{"USD": 37.08},
			},
			{Token: "<i>shop", Per: "day", Bytes: 20e9, State: v1.BudgetUnknown, ResetsAt: now.Add(time.Hour)},
		},
	}
}

func TestOverview_ShowsBudgetsRefusalsAndRules(t *testing.T) {
	t.Parallel()
	v := overview(page.FleetInput{Now: now, Traffic: limitedSites()})
	text := textOf(t, v)
	require.Contains(t, text, "Limits 1 site denied; robots.txt obeyed as ShopBot Refused robots : 12 "+
		"Budget of token <i>shop usage unknown 20 GB a day resets in 1 h "+
		"Budget of provider aws 82% 412 GB of 500 GB a month 37.08 USD so far · resets in 3 d")
	require.Contains(t, text, "delay 2s robots.txt unreachable exits pool-fixed refused: robots : 12")
	require.Contains(t, text, "denied refused: deny : 3")
	require.Contains(t, htmlOf(t, v), `<rect class="warn" width="82"`)
	require.NotContains(t, htmlOf(t, v), "<i>")

	require.NotContains(t, textOf(t, overview(page.FleetInput{Traffic: pausedSite()})), "Limits")
}

func TestSitePage_ShowsItsRulesAndTheBudgetsThatStopTraffic(t *testing.T) {
	t.Parallel()
	s := limitedSites()
	text := textOf(t, sitePage(page.Viewer{}, s))
	require.Contains(t, text, "allows only the exits pool-fixed")
	require.Contains(t, text, "cannot be fetched, so every page is refused. <i>the site answered 503")
	require.Contains(t, text, "obeyed, with a Crawl-delay of 2s. Fetched 1 h ago")
	require.Contains(t, text, "Refused, by rule robots : 12")
	require.Contains(t, text, "usage unknown")
	require.NotContains(t, text, "provider aws")

	s.Sites = s.Sites[1:]
	require.Contains(t, textOf(t, sitePage(page.Viewer{}, s)), "Denied. A rule in gateway.sites")
}

func TestRequests_NameTheRuleOfARefusal(t *testing.T) {
	t.Parallel()
	list := v1.GatewayRequestList{Items: []v1.GatewayRequest{
		{Status: 403, Failed: true, Rule: v1.RuleDeny, Error: "the site is denied"},
	}}
	require.Contains(t, textOf(t, page.Requests{List: list}), "403 refused: deny the site is denied")
}
