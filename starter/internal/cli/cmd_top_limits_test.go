package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

func sampleBudgets() []v1.Budget {
	return []v1.Budget{
		{
			Provider: "aws", Per: "month", Bytes: 500e9, UsedBytes: 412e9, State: v1.BudgetWarning,
			ResetsAt: noon.Add(72 * time.Hour), Cost: map[string]float64{"USD": 37.08},
		},
		{Token: "shop", Per: "day", Bytes: 20e9, UsedBytes: 20e9, State: v1.BudgetSpent, ResetsAt: noon.Add(12 * time.Hour)},
	}
}

func limitedSites() v1.Statistics {
	shop := v1.SiteTraffic{
		Traffic: sampleTraffic("shop.example", 300, 0, map[string]int64{"200": 300}), Rate: 0.5,
		Robots: []v1.RobotsFile{{Origin: "https://shop.example", DelaySeconds: 2, Error: "503\x1b[2J"}},
	}
	shop.Refusals = map[v1.Rule]int64{v1.RuleRobots: 12}
	denied := v1.Traffic{Name: "stop.example", Refusals: map[v1.Rule]int64{v1.RuleDeny: 3}}
	return v1.Statistics{
		Since: noon.Add(-time.Hour), Total: shop.Traffic, Tokens: []v1.Traffic{denied}, Budgets: sampleBudgets(),
		Sites: []v1.SiteTraffic{
			shop,
			{Traffic: denied, Denied: true},
			{Traffic: sampleTraffic("partner.example", 9, 0, nil), ExitSelector: "pool-fixed"},
			{Traffic: sampleTraffic("free.example", 9, 0, nil)},
		},
	}
}

func TestTop_ShowsBudgetsRefusalsAndRulesOnEveryScreen(t *testing.T) {
	t.Parallel()
	api := apiFlag(t, answerWith(limitedSites()))
	for _, width := range []int{0, 120, 80} {
		out, errOut, code := runOnScreen(t.Context(), terminal.Screen{Width: width}, "top"+api)
		require.Zero(t, code, errOut)
		t.Log("\n" + out)
		require.Contains(t, oneLine(out), "Refused: robots×12 Budget: token shop: 20 GB of 20 GB a day (spent)")
		require.Contains(t, oneLine(out), "RATE REFUSED RULES")
		require.Regexp(t, `robots×12 +delay 2s.*\n.* deny×3 +denied\n.* - +exits pool-fixed\nfree.* - +-\n`, out)
		if width > 0 {
			requireFits(t, width, out)
		}
	}
	out, _, _ := runLine(t, nil, "top --by token"+api)
	require.Regexp(t, `STATUSES +REFUSED\n.* deny×3\n`, out)
}

func TestTop_ExplainsTheRulesOfASite(t *testing.T) {
	t.Parallel()
	s := limitedSites()
	out, _, _ := runLine(t, nil, "top shop.example"+apiFlag(t, answerWith(s)))
	require.Contains(t, out, "https://shop.example/robots.txt: cannot be fetched, so an earlier copy is obeyed, "+
		"with a Crawl-delay of 2s (503")
	require.NotContains(t, out, "\x1b")
	require.Contains(t, out, "Budget: token shop")
	require.NotContains(t, out, "provider aws", "it holds nothing back")

	s.Sites = s.Sites[1:2]
	out, errOut, code := runLine(t, nil, "top stop.example"+apiFlag(t, answerWith(s)))
	require.Zero(t, code, errOut)
	require.Contains(t, out, "stop.example is denied in gateway.sites")
}

func TestTop_ShowsBudgetsWithoutTrafficAndLeavesRoomForTheTable(t *testing.T) {
	t.Parallel()
	s := v1.Statistics{Since: noon}
	for i := range 20 {
		s.Budgets = append(s.Budgets, v1.Budget{Token: fmt.Sprint("t", i), Bytes: 100, UsedBytes: int64(i)})
	}
	api := apiFlag(t, answerWith(s))
	out, _, _ := runOnScreen(t.Context(), terminal.Screen{Width: 80, Height: 24}, "top"+api)
	require.Regexp(t, `(?s)^no traffic.*t19.*t15[^\n]*\nBudget: and 15 more; see -o wide\n$`, out)
	out, _, _ = runLine(t, nil, "top"+api)
	require.Equal(t, 20, strings.Count(out, "Budget: token"))
}

func TestStatus_ShowsBudgetsAndLimits(t *testing.T) {
	t.Parallel()
	s := sampleStatus(0)
	s.Budgets = sampleBudgets()
	s.Limits = v1.SiteLimits{DeniedSites: 2, RobotsAgent: "ShopBot"}
	s.Traffic.Refusals = map[v1.Rule]int64{v1.RuleDeny: 3, v1.RuleRobots: 12}
	out, _, _ := runLine(t, nil, "status"+statusAPI(t, s))
	require.Contains(t, out, `
Budgets    token shop: 20 GB of 20 GB a day (spent), resets in 12 hours
           provider aws: 412 GB of 500 GB a month (82%, 37.08 USD), resets in 3 days
Limits     2 sites denied; robots.txt obeyed as ShopBot
Refused    robots×12 deny×3 in all
`)
}

func TestStatus_NamesTheRuleThatRaisesTheBuiltInRate(t *testing.T) {
	t.Parallel()
	s := sampleStatus(0)
	out, _, _ := runLine(t, nil, "status"+statusAPI(t, s))
	require.NotContains(t, out, "\nPace ")

	s.Limits.HeldSite = "shop.example"
	out, _, _ = runLine(t, nil, "status"+statusAPI(t, s))
	require.Regexp(t, `(?s)\nPace +requests to shop.example have waited.*\{match: shop.example, rate: 5/s\}`, out)
}

func TestRequests_NamesTheRuleOfARefusal(t *testing.T) {
	t.Parallel()
	list := v1.GatewayRequestList{Items: []v1.GatewayRequest{
		{At: noon, Host: "stop.example", Status: 403, Failed: true, Rule: v1.RuleDeny, Error: "the site is denied"},
	}}
	out, _, _ := runLine(t, nil, "requests"+apiFlag(t, answerWith(list)))
	require.Regexp(t, `403 +- +refused by rule deny: the site is denied\n`, out)
}
