package status_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

func addBudget(in *status.Input, b v1.Budget, gigabytesUsed int64) {
	b.Per = "month"
	b.Bytes = 500e9
	b.UsedBytes = gigabytesUsed * 1e9
	b.ResetsAt = now.Add(72 * time.Hour)
	in.Statistics.Budgets = append(in.Statistics.Budgets, b)
}

// refused returns traffic whose only events are refusals, the last of them some time ago.
func refused(name string, rule v1.Rule, ago time.Duration) v1.Traffic {
	return v1.Traffic{
		Name: name, Refusals: map[v1.Rule]int64{rule: 40}, LastRefusals: map[v1.Rule]time.Time{rule: now.Add(-ago)},
	}
}

// served adds a success in the current step.
func served(t v1.Traffic) v1.Traffic {
	t.RecentRequests = []int64{0, 1}
	t.RecentFailures = []int64{0, 0}
	return t
}

func TestOf_Budgets(t *testing.T) {
	t.Parallel()
	spentProvider := v1.Budget{Provider: "gcp", State: v1.BudgetSpent}
	loading := v1.Budget{Token: "ann", State: v1.BudgetUnknown, Loading: true, Error: "not loaded; wait"}
	run(t, map[string]scenario{
		"within its limit": {func(in *status.Input) { addBudget(in, v1.Budget{Token: "ann", State: v1.BudgetOK}, 1) }, nil},
		"at 80%": {
			func(in *status.Input) { addBudget(in, v1.Budget{Provider: "gcp", State: v1.BudgetWarning}, 412) },
			[]string{`^warning BudgetLow: .* provider gcp is 82% used \| It has used 412 GB of 500 GB a month.* 3 days`},
		},
		"a spent provider while others serve": {
			func(in *status.Input) { addBudget(in, spentProvider, 500) },
			[]string{`^warning BudgetSpent: .* provider gcp is spent, so its exits are not used.*gateway.budgets`},
		},
		"a spent provider comes before its symptoms": {
			func(in *status.Input) {
				addBudget(in, spentProvider, 500)
				in.Statistics.Tokens = []v1.Traffic{refused("ann", v1.RuleBudget, time.Second)}
				in.Statistics.Ejected = []v1.ExitState{{Proxy: "default/shop-0"}}
				addSite(in, refused("a.example", v1.RuleBudget, time.Second))
				addSite(in, failing("b.example", "notSent", 9, 9))
			},
			[]string{`^critical BudgetSpent: .* are refused`, `^critical SiteFailing: .*b.example.*stopped the exits of gcp`},
		},
		"an ejected exit of another provider still shows": {
			func(in *status.Input) {
				addBudget(in, v1.Budget{Provider: v1.ListProvider, State: v1.BudgetSpent}, 500)
				in.Statistics.Ejected = []v1.ExitState{{Name: "static-1"}, {Proxy: "default/shop-0"}}
			},
			[]string{`BudgetSpent: The budget of the proxy list`, `ExitFailing: The gateway cannot use exit shop-0 `},
		},
		"refusals belong to the token's own budget": {
			func(in *status.Input) {
				addBudget(in, spentProvider, 500)
				addBudget(in, v1.Budget{Token: "bob", State: v1.BudgetSpent}, 500)
				addBudget(in, v1.Budget{Token: "ann", State: v1.BudgetSpent}, 500)
				in.Statistics.Tokens = []v1.Traffic{refused("ann", v1.RuleBudget, 5*time.Minute)}
			},
			[]string{`^critical BudgetSpent: .* token ann`, `^warning .* provider gcp`, `^warning .* token bob`},
		},
		"an unreadable record is one problem": {
			func(in *status.Input) {
				failure := plaintext.JoinFix("usage.json cannot be read: a; b", "put back a good copy")
				addBudget(in, v1.Budget{Provider: "gcp", State: v1.BudgetUnknown, Error: failure}, 0)
				addBudget(in, v1.Budget{Token: "ann", State: v1.BudgetUnknown, Error: failure}, 0)
				in.Statistics.Tokens = []v1.Traffic{refused("ann", v1.RuleBudget, 0)}
			},
			[]string{`^critical BudgetFailing: .* gcp, token ann is unknown.*read: a, b”\. \| To fix it, put back a good copy`},
		},
		"unknown, to a token that is not told why": {
			func(in *status.Input) { addBudget(in, v1.Budget{Token: "ann", State: v1.BudgetUnknown}, 0) },
			[]string{`^warning BudgetFailing: .* token ann is unknown.*log says why`},
		},
		"usage that is being loaded": {
			func(in *status.Input) { addBudget(in, loading, 0) },
			nil,
		},
		"usage that is loaded too late for the requests": {
			func(in *status.Input) {
				addBudget(in, loading, 0)
				in.Statistics.Tokens = []v1.Traffic{refused("ann", v1.RuleBudget, 0)}
			},
			[]string{`^critical BudgetFailing: .* token ann is unknown.*not loaded`},
		},
		"usage that cannot be saved": {
			func(in *status.Input) {
				addBudget(in, v1.Budget{Token: "ann", State: v1.BudgetOK, Error: "disk full; free some space"}, 1)
			},
			[]string{`^warning BudgetFailing: The budget of token ann may not hold.*disk full.*free some space`},
		},
	})
}

func TestOf_SiteRules(t *testing.T) {
	t.Parallel()
	file := func(f v1.RobotsFile) []v1.RobotsFile {
		f.Origin = "https://a.example"
		return []v1.RobotsFile{f}
	}
	disallowsAll := file(v1.RobotsFile{DisallowsAll: true})
	byRobots := refused("a.example", v1.RuleRobots, time.Second)
	run(t, map[string]scenario{
		"intended refusals": {
			func(in *status.Input) {
				addSite(in, refused("denied.example", v1.RuleDeny, 0)).Denied = true
				addSite(in, refused("other.example", v1.RuleSites, 0))
				addSite(in, byRobots).Robots = file(v1.RobotsFile{DelaySeconds: 2})
			},
			nil,
		},
		"everything is disallowed": {
			func(in *status.Input) {
				in.Statistics.Limits.RobotsAgent = "ShopBot"
				addSite(in, byRobots).Robots = disallowsAll
			},
			[]string{`^critical RobotsDisallowsAll: .*https://a.example.*for ShopBot.*deny: true`},
		},
		"another host of the site serves": {
			func(in *status.Input) { addSite(in, served(byRobots)).Robots = disallowsAll },
			[]string{`^warning RobotsDisallowsAll`},
		},
		"the sites get no more requests": {
			func(in *status.Input) {
				addSite(in, v1.Traffic{Name: "a.example"}).Robots = disallowsAll
				addSite(in, v1.Traffic{Name: "b.example"}).Robots = file(v1.RobotsFile{DisallowsAll: true, Error: "503"})
			},
			nil,
		},
		"denied, as the advice says": {
			func(in *status.Input) {
				s := addSite(in, byRobots)
				s.Robots = disallowsAll
				s.Denied = true
			},
			nil,
		},
		"the file redirects to a denied site": {
			func(in *status.Input) {
				addSite(in, byRobots).Robots = file(v1.RobotsFile{DisallowsAll: true, Error: "no; allow that target"})
			},
			[]string{`^critical RobotsUnreachable: .*To fix it, allow that target`},
		},
		"the file cannot be fetched": {
			func(in *status.Input) {
				traffic := failing("a.example", "notSent", 9, 9)
				traffic.RecentRequests = traffic.RecentFailures
				addSite(in, traffic).Robots = file(v1.RobotsFile{DisallowsAll: true, Error: "the site answered 503"})
			},
			[]string{`^critical RobotsUnreachable: .*so its pages are refused.*answered 503`},
		},
		"an earlier copy is in use": {
			func(in *status.Input) {
				addSite(in, served(v1.Traffic{Name: "a.example"})).Robots = file(v1.RobotsFile{Error: "timeout"})
			},
			[]string{`^warning RobotsUnreachable: .*earlier copy`},
		},
		"the file is refused": {
			func(in *status.Input) {
				addSite(in, served(v1.Traffic{Name: "a.example"})).Robots = append(
					file(v1.RobotsFile{Error: "timeout"}),
					file(v1.RobotsFile{Error: "the site answered 403; set it", RefusedStatus: 403, RulesUnknown: true})...)
			},
			[]string{`^warning RobotsUnreachable: .*no path is checked \| The gateway crawls .*403.*identity.userAgent`},
		},
		"exits leaves no exit": {
			func(in *status.Input) {
				addSite(in, refused("a.example", v1.RuleExits, 5*time.Minute)).ExitSelector = "pool-fixed"
			},
			[]string{`^critical ExitsExcluded: Requests to a.example.*exits: pool-fixed`},
		},
		"the rule of a subdomain leaves no exit": {
			func(in *status.Input) {
				addSite(in, refused("a.example", v1.RuleExits, 5*time.Minute))
				in.Statistics.Limits.ExitRules = 1
			},
			[]string{`^critical ExitsExcluded: .*The rule for one of its hosts has exits`},
		},
		"exits has been removed": {
			func(in *status.Input) { addSite(in, refused("a.example", v1.RuleExits, 5*time.Second)) }, nil,
		},
		"exits names a Pool that does not exist": {
			func(in *status.Input) {
				addSite(in, failing("a.example", "notSent", 9, 9)).ExitSelector = "pool-fixd"
				in.Requests = []v1.GatewayRequest{{Host: "a.example", Status: 503, Error: "no ready proxy matches"}}
			},
			[]string{`SiteFailing: .*pool-fixd.*Check the spelling of exits`},
		},
		"exits has been corrected": {
			func(in *status.Input) { addSite(in, served(refused("a.example", v1.RuleExits, 2*time.Minute))) }, nil,
		},
		"many sites": {
			func(in *status.Input) {
				for i := range 9 {
					addSite(in, refused(fmt.Sprint(i, ".example"), v1.RuleRobots, 0)).Robots = disallowsAll
				}
			},
			[]string{`disallows`, `disallows`, `disallows`, `6 more sites disallow every page`},
		},
		"a peer is cut off": {
			func(in *status.Input) { in.Statistics.UnreachablePeers = []v1.Gateway{{Name: "b:1", Error: "refused"}} },
			[]string{`^warning PeerUnreachable: Limits cannot be shared with gateway b:1.*refused.*gateway.peers`},
		},
	})
}

func TestOf_BlamesCrawlDelayOnlyForTheQueue(t *testing.T) {
	t.Parallel()
	queued := func(rateLimit float64, latestStatus int) func(*status.Input) {
		return func(in *status.Input) {
			s := addSite(in, failing("a.example", "notSent", 7, 10))
			s.RateLimit = rateLimit
			s.Robots = []v1.RobotsFile{{DelaySeconds: 10}}
			in.Requests = []v1.GatewayRequest{
				{Host: "www.a.example", Status: latestStatus, Error: "the real error"},
				{Host: "www.a.example", Status: http.StatusForbidden, Error: "a disallowed path", Rule: v1.RuleRobots},
				{Host: "www.a.example", Status: http.StatusProxyAuthRequired, Error: "another client's wrong token"},
			}
		}
	}
	run(t, map[string]scenario{
		"the delay": {
			queued(5, http.StatusTooManyRequests),
			[]string{`^critical CrawlDelay: 7 of 10 requests to a.example.*every 10s.*\| Send fewer.*gateway.siteWait`},
		},
		"a slower rate": {queued(0.01, http.StatusTooManyRequests), []string{`SiteFailing`}},
		"no exit":       {queued(0, http.StatusServiceUnavailable), []string{`SiteFailing.*the real error`}},
	})
}

func TestOf_ListsBudgetsAndLimitsWhenAllIsWell(t *testing.T) {
	t.Parallel()
	in := working()
	addBudget(&in, v1.Budget{Token: "ann", State: v1.BudgetOK}, 1)
	in.Statistics.Limits.DeniedSites = 2
	s := status.Of(in)
	require.Equal(t, in.Statistics.Budgets, s.Budgets)
	require.Equal(t, 2, s.Limits.DeniedSites)
}
