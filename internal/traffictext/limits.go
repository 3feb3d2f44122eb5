package traffictext

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/explain"
)

// Refusals returns t's refusals by rule, the most frequent first, as in "robots×12 deny×3".
func Refusals(t v1.Traffic) string {
	rules := slices.SortedFunc(maps.Keys(t.Refusals), func(a, b v1.Rule) int {
		return cmp.Or(cmp.Compare(t.Refusals[b], t.Refusals[a]), cmp.Compare(a, b))
	})
	var terms []string
	for _, rule := range rules {
		terms = append(terms, fmt.Sprintf("%s×%d", rule, t.Refusals[rule]))
	}
	return strings.Join(terms, " ")
}

// Rejections counts the requests that were turned away, and names the first reason, as in
// "7 requests (5 from 192.0.2.1: the request line is malformed)". It returns "" if there are none.
func Rejections(rejections []v1.Rejection) string {
	if len(rejections) == 0 {
		return ""
	}
	var total int64
	for _, r := range rejections {
		total += r.Count
	}
	first := rejections[0]
	reason, _ := plaintext.SplitFix(first.Error)
	return fmt.Sprintf("%s (%d from %s: %s)", explain.Plural(int(total), "request"), first.Count, first.Client, reason)
}

// CrawlDelay returns the longest Crawl-delay of a site's hosts in seconds, or 0.
func CrawlDelay(s v1.SiteTraffic) (seconds float64) {
	for _, f := range s.Robots {
		seconds = max(seconds, f.DelaySeconds)
	}
	return seconds
}

// Delay formats a Crawl-delay, as in "0.5s".
func Delay(seconds float64) string { return strconv.FormatFloat(seconds, 'f', -1, 64) + "s" }

// SiteRules returns a few words for each thing that holds back a site's crawl.
func SiteRules(s v1.SiteTraffic) (terms []string) {
	if s.Denied {
		return []string{"denied"}
	}

	if len(s.Unenforced) > 0 {
		terms = append(terms, "not enforced")
	}
	if s.Slowdown != nil {
		terms = append(terms, "slowed")
	}

	if delay := CrawlDelay(s); delay > 0 {
		terms = append(terms, "delay "+Delay(delay))
	}
	switch {
	case slices.ContainsFunc(s.Robots, func(f v1.RobotsFile) bool { return f.DisallowsAll && f.Error == "" }):
		terms = append(terms, "robots.txt disallows all")
	case slices.ContainsFunc(s.Robots, func(f v1.RobotsFile) bool { return f.RefusedStatus != 0 }):
		terms = append(terms, "robots.txt refused")
	case slices.ContainsFunc(s.Robots, func(f v1.RobotsFile) bool { return f.Error != "" }):
		terms = append(terms, "robots.txt unreachable")
	}
	if len(terms) == 0 && len(s.Robots) > 0 {
		terms = append(terms, "robots.txt")
	}

	if s.Signed {
		terms = append(terms, "sign")
	}
	if s.ExitSelector != "" {
		terms = append(terms, "exits "+s.ExitSelector)
	}
	return terms
}

// RobotsState says what follows from a robots.txt of a site. It leaves out the file's Error.
func RobotsState(f v1.RobotsFile, s v1.SiteTraffic) string {
	state := "obeyed"
	if RobotsLapses(s) {
		state = "not enforced in tunnels"
	}
	switch {
	case f.RulesUnknown:
		return "refused, so no path is checked, and only the exits that were refused are used"
	case f.RefusedStatus != 0 && f.DisallowsAll:
		return "refused, and the earlier copy disallows every page"
	case f.RefusedStatus != 0:
		state = "refused, so an earlier copy is " + state
	case f.Error != "" && f.DisallowsAll:
		return "cannot be fetched, so every page is refused"
	case f.DisallowsAll:
		return "disallows every page"
	case f.Error != "":
		state = "cannot be fetched, so an earlier copy is " + state
	}
	if f.DelaySeconds > 0 {
		state += ", with a Crawl-delay of " + Delay(f.DelaySeconds)
	}
	return state
}

// Limits returns a text such as "2 sites denied; robots.txt obeyed as ShopBot", or "" if there are none.
// hasLapses says that some limit is not enforced.
func Limits(l v1.SiteLimits, hasLapses bool) string {
	var terms []string
	if l.DeniesByDefault {
		terms = append(terms, "sites denied by default")
	}
	if l.DeniedSites > 0 {
		terms = append(terms, explain.Plural(l.DeniedSites, "site")+" denied")
	}
	if l.ExitRules > 0 {
		terms = append(terms, explain.Plural(l.ExitRules, "rule")+" with exits")
	}

	robots := "robots.txt obeyed"
	if hasLapses {
		robots = "robots.txt read"
	}
	switch l.RobotsAgent {
	case "":
	case "*":
		terms = append(terms, robots)
	default:
		terms = append(terms, robots+" as "+l.RobotsAgent)
	}

	if l.SignedAs != "" {
		terms = append(terms, "requests signed as "+l.SignedAs)
	}
	if l.SharedRate {
		terms = append(terms, "rates shared by the gateways")
	}
	if hasLapses {
		terms = append(terms, "some limits not enforced in tunnels")
	}
	return strings.Join(terms, "; ")
}

// BudgetSubject returns what a budget limits, as in "provider aws".
func BudgetSubject(b v1.Budget) string {
	switch b.Provider {
	case "":
		return "token " + b.Token
	case v1.ListProvider:
		return "the proxy list"
	default:
		return "provider " + b.Provider
	}
}

// BudgetPercent rounds down, so that 100 means spent.
func BudgetPercent(b v1.Budget) int {
	if b.UsedBytes >= b.Bytes {
		return 100
	}
	return min(int(100*float64(b.UsedBytes)/float64(b.Bytes)), 99)
}

// BudgetUse returns a text such as "412 GB of 500 GB a month".
func BudgetUse(b v1.Budget) string {
	limit := Bytes(float64(b.Bytes)) + " a " + b.Per
	if b.State == v1.BudgetUnknown {
		return limit
	}
	return Bytes(float64(b.UsedBytes)) + " of " + limit
}

// BudgetShare returns how much of a budget is gone: a percentage, "spent" or "usage unknown".
func BudgetShare(b v1.Budget) string {
	switch b.State {
	case v1.BudgetSpent:
		return "spent"
	case v1.BudgetUnknown:
		return "usage unknown"
	default:
		return strconv.Itoa(BudgetPercent(b)) + "%"
	}
}

// BudgetCost returns the cost of a budget's used bytes, or "" if that cost is unknown or zero.
func BudgetCost(b v1.Budget) string {
	if b.State == v1.BudgetUnknown {
		return ""
	}
	return Cost(v1.Traffic{Cost: b.Cost})
}

// Budget returns a text such as "provider aws: 412 GB of 500 GB a month (82%, 37.08 USD), resets in 3 days".
func Budget(b v1.Budget, now time.Time) string {
	share := BudgetShare(b)
	if cost := BudgetCost(b); cost != "" {
		share += ", " + cost
	}
	return fmt.Sprintf("%s: %s (%s), resets in %s",
		BudgetSubject(b), BudgetUse(b), share, explain.Duration(b.ResetsAt.Sub(now)))
}

// FullestFirst returns a sorted copy of budgets, which begins with those that stop traffic.
func FullestFirst(budgets []v1.Budget) []v1.Budget {
	fullness := func(b v1.Budget) int {
		if b.StopsTraffic() {
			return 100
		}
		return BudgetPercent(b)
	}
	return slices.SortedStableFunc(slices.Values(budgets), func(a, b v1.Budget) int {
		return cmp.Compare(fullness(b), fullness(a))
	})
}
