package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/internal/traffictext"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

const (
	// statusPools is how many Pools have a line of their own.
	statusPools = 3
	// statusWidth is the most that a line may have, because longer ones are hard to read.
	statusWidth = 100
)

func statusText(v view, s v1.FleetStatus) string {
	overview := statusSummary(v, s)
	switch {
	case len(s.Problems) > 0:
		return withProblems(v, overview, s.Problems)
	case slices.ContainsFunc(s.Runs, hasShortfall):
		return overview + "The fleet has no problem, but a crawl is not whole so far.\n"
	case s.Unchecked != "":
		return overview + "All is well, as far as it is checked.\n"
	default:
		return overview + "All is well.\n"
	}
}

// withProblems fits a terminal's height by giving the last problems one line each, and then by leaving them out. The
// first problem is always whole.
func withProblems(v view, overview string, problems []v1.FleetProblem) string {
	whole := len(problems)
	shown := len(problems)
	for {
		text := overview + problemsText(v, problems, whole, shown)
		fits := v.Height == 0 || v.wide || strings.Count(text, "\n") < v.Height // the prompt takes a line
		switch {
		case fits:
			return text
		case whole > 1:
			whole--
		case shown > 1:
			shown--
		default:
			return text
		}
	}
}

func statusLine(v view, head, text string) string {
	width := min(cmp.Or(v.Width, statusWidth), statusWidth)
	return strings.TrimSuffix(v.Paragraph(fmt.Sprintf("%-11s", head), terminal.Clean(text), width), "\n") + "\n"
}

func statusSummary(v view, s v1.FleetStatus) string {
	var b strings.Builder
	if s.ProxyURL != "" {
		b.WriteString(statusLine(v, "Proxy URL", s.ProxyURL))
	}

	asOf := ""
	if s.Stale {
		asOf = " (last known)"
	}
	head := "Pools"
	for _, line := range poolSummaries(s.Pools, v.wide) {
		b.WriteString(statusLine(v, head, line+asOf))
		head = ""
	}

	members := 0
	for _, p := range s.Pools {
		members += p.DesiredReplicas
	}
	if s.Proxies > members {
		b.WriteString(statusLine(v, "Proxies", fmt.Sprintf("%d of %d ready%s", s.ReadyProxies, s.Proxies, asOf)))
	}
	if s.Unchecked != "" {
		b.WriteString(statusLine(v, "Unchecked", s.Unchecked))
	}

	for _, run := range s.Runs {
		b.WriteString(runningRunText(v, run))
	}
	if s.Traffic != nil {
		b.WriteString(statusLine(v, "Traffic", trafficSummary(v, *s.Traffic, s.Gateways)))
	}
	if cost := costSummary(s); cost != "" {
		b.WriteString(statusLine(v, "Cost", cost))
	}
	if s.CostBound != "" {
		b.WriteString(statusLine(v, "Worst case", s.CostBound))
	}

	head = "Budgets"
	for _, line := range budgetLines(v, s.Budgets) {
		b.WriteString(statusLine(v, head, line))
		head = ""
	}
	hasLapses := slices.ContainsFunc(s.Problems, func(p v1.FleetProblem) bool {
		return p.Kind == v1.ProblemLimitUnenforced
	})
	if limits := traffictext.Limits(s.Limits, hasLapses); limits != "" {
		b.WriteString(statusLine(v, "Limits", limits))
	}
	held := s.Limits.HeldSite
	isInTrouble := slices.ContainsFunc(s.Problems, func(p v1.FleetProblem) bool {
		return p.Site == held && p.Kind != v1.ProblemLimitUnenforced
	})
	if held != "" && !isInTrouble {
		b.WriteString(statusLine(v, "Pace", traffictext.HeldBack(held, held)))
	}
	if s.Traffic != nil && len(s.Traffic.Refusals) > 0 {
		b.WriteString(statusLine(v, "Refused", traffictext.Refusals(*s.Traffic)+" in all"))
	}

	if b.Len() > 0 {
		b.WriteString("\n")
	}
	return b.String()
}

// poolSummaries puts the Pools that are not ready first.
func poolSummaries(pools []v1.PoolSummary, all bool) (lines []string) {
	isSettled := func(p v1.PoolSummary) bool { return p.Phase == v1.PoolReady || p.Phase == v1.PoolIdle }
	settled := slices.DeleteFunc(slices.Clone(pools), func(p v1.PoolSummary) bool { return !isSettled(p) })
	pools = append(slices.DeleteFunc(slices.Clone(pools), isSettled), settled...)
	for i, p := range pools {
		if rest := len(pools) - i; i == statusPools && rest > 1 && !all {
			return append(lines, fmt.Sprintf(`and %d more; see "egressfleet get pools -A"`, rest))
		}
		name := strings.TrimPrefix(p.Namespace+"/"+p.Name, "default/")
		ready := summary.ReadyCount(p.ReadyReplicas, p.DesiredReplicas)
		lines = append(lines, fmt.Sprintf("%s: %s, %s", name, p.Phase, ready))
	}
	return lines
}

func trafficSummary(v view, t v1.Traffic, gateways []v1.Gateway) string {
	text := "none in the last 10 minutes"
	if requests := traffictext.RecentRequests(t, v.now); requests != "" {
		text = requests + " in the last 10 minutes, " + traffictext.Failed(t, v.now)
	}
	if bytes := t.SentBytes + t.ReceivedBytes; bytes > 0 {
		text += "; " + traffictext.Bytes(float64(bytes)) + " in all"
	}
	if len(gateways) > 1 {
		answered := slices.DeleteFunc(slices.Clone(gateways), func(g v1.Gateway) bool { return g.Error != "" })
		text += fmt.Sprintf("; %d of %d gateways answer", len(answered), len(gateways))
	}
	return text
}

// costSummary names the cost of traffic only if some of it has a price.
func costSummary(s v1.FleetStatus) string {
	var terms []string
	if s.MonthlyCost != "" {
		terms = append(terms, s.MonthlyCost)
	}
	if s.Traffic != nil && len(s.Traffic.Cost) > 0 {
		terms = append(terms, traffictext.Cost(*s.Traffic)+" for the traffic so far")
	}
	return strings.Join(terms, "; ")
}

// problemsText shows the first problems whole, and then only the summaries up to a total of shown.
func problemsText(v view, problems []v1.FleetProblem, whole, shown int) string {
	var b strings.Builder
	for i, p := range problems[:shown] {
		if i > 0 && i <= whole {
			b.WriteString("\n")
		}
		line := p.Summary
		if !p.Since.IsZero() {
			line += " (for " + age(v.now, p.Since) + ")"
		}
		b.WriteString(statusLine(v, strings.ToUpper(terminal.Clean(string(p.Severity))), line))
		if i < whole {
			b.WriteString(statusLine(v, "  Cause", p.Cause))
			b.WriteString(statusLine(v, "  Next", p.Next))
		}
	}
	if whole < len(problems) {
		fmt.Fprintf(&b, "\"egressfleet status -o wide\" shows all %d problems whole.\n", len(problems))
	}
	return b.String()
}
