package runsummary

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/internal/traffictext"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

const maxShownSites = 10

// Prefix marks a line as ours, among those of the command.
const Prefix = "egressfleet: "

// Text returns the summary for a person. It is empty if neither the command has run nor an instance has existed.
func (s *Summary) Text() string {
	if !s.hasStartedCommand() && s.Cost.Instances == 0 {
		return ""
	}
	var b strings.Builder
	took := explain.Duration(s.EndedAt.Sub(s.StartedAt))
	switch {
	case s.CommandExitCode != nil:
		fmt.Fprintf(&b, Prefix+"the run took %s, and its command exited with %d\n", took, *s.CommandExitCode)
	case s.hasStartedCommand():
		fmt.Fprintf(&b, Prefix+"the run took %s, and its command has not exited\n", took)
	default:
		fmt.Fprintf(&b, Prefix+"the run took %s, and its command was not started\n", took)
	}
	if len(s.Sites) > 0 {
		b.WriteString(terminal.Screen{}.Table("  ", s.rows()))
	}
	if s.hasStartedCommand() {
		b.WriteString(s.pagesText())
		b.WriteString(s.resumeText())
	}
	b.WriteString(s.failingHostsText())
	b.WriteString(s.latestErrors())
	b.WriteString(s.tlsErrorsText())
	if s.Unsent > 0 {
		fmt.Fprintf(&b, "  Not sent, because the command was asked to end: %s\n", explain.Plural(int(s.Unsent), "request"))
	}
	b.WriteString(s.paceLine())
	b.WriteString(s.exitsLine())
	fmt.Fprintf(&b, "  Cost: %s\n", s.Cost.text())
	for _, warning := range s.Warnings {
		fmt.Fprintf(&b, Prefix+"warning: %s\n", terminal.Clean(warning))
	}
	return b.String()
}

func (s *Summary) hasStartedCommand() bool { return s.CommandExitCode != nil || s.CutShortBy != "" }

// latestErrors has a line for each of the sites with the most failures. The fleet has usually stopped with the run, so
// "egressfleet requests" can no longer tell why they failed.
func (s *Summary) latestErrors() string {
	var lines []string
	for _, site := range s.Sites {
		if site.LatestError != "" && len(lines) < maxNamedSites {
			lines = append(lines, "  Latest error for "+terminal.Clean(site.Name+": "+site.LatestError)+"\n")
		}
	}
	return strings.Join(lines, "")
}

// paceLine names the rule that would raise the built-in rate, for the site on which that has cost the most time. It is
// no warning, because most crawls should keep that rate.
func (s *Summary) paceLine() string {
	held := slices.DeleteFunc(slices.Clone(s.Sites), func(site Site) bool {
		return !mayGoFaster(site.Site) || isOthers(site)
	})
	if len(held) == 0 {
		return ""
	}
	busiest := slices.MaxFunc(held, func(a, b Site) int { return cmp.Compare(a.Requests, b.Requests) })
	return "  Pace: " + terminal.Clean(traffictext.HeldBack(s.sitesWhere(mayGoFaster), busiest.Name)) + "\n"
}

// mayGoFaster reports whether the built-in rate has held back a site that was neither failing nor asking for less.
func mayGoFaster(site runlink.Site) bool {
	wasHeld := site.HeldByBuiltInRate && site.Requests > 1 // a lone request waits only behind the fetch of robots.txt
	hasAskedForLess := site.Failures[sitestats.RateLimited.Cause()] > 0
	isFailing := 10*sum(site.Failures) >= site.Requests
	return wasHeld && !hasAskedForLess && !isFailing
}

func (s *Summary) rows() [][]string {
	rows := [][]string{{"SITE", "REQUESTS", "FAILED", "REFUSED", "BYTES"}}
	shown := s.Sites[:min(len(s.Sites), maxShownSites)]
	for _, site := range shown {
		rows = append(rows, rowOf(terminal.Clean(site.Name), site.Site))
	}
	if left := s.Sites[len(shown):]; len(left) > 0 {
		rest := runlink.NewSite()
		for _, site := range left {
			rest.Add(&site.Site)
		}
		name := fmt.Sprintf("(%d more)", len(left))
		if slices.ContainsFunc(left, isOthers) {
			name = fmt.Sprintf("(at least %d more)", len(left))
		}
		rows = append(rows, rowOf(name, *rest))
	}
	if len(s.Sites) > 1 {
		rows = append(rows, rowOf("Total", s.Total))
	}
	return rows
}

func rowOf(name string, site runlink.Site) []string {
	requests := strconv.FormatInt(site.Requests, 10)
	if site.Uncounted {
		requests = "at least " + requests
	}
	refusals := traffictext.Refusals(v1.Traffic{Refusals: site.Refusals})
	bytes := traffictext.Bytes(float64(site.SentBytes + site.ReceivedBytes))
	return []string{name, requests, failuresOf(site), cmp.Or(refusals, "-"), bytes}
}

// failuresOf returns a text such as "7 (server error 502×4, rate limited×2, site error×1)".
func failuresOf(site runlink.Site) string {
	counts := map[string]int64{}
	for cause, n := range site.Failures {
		if cause == sitestats.RateLimited.Cause() {
			n -= sum(site.PausingErrors)
		}
		if n > 0 {
			counts[traffictext.Cause(cause)] = n
		}
	}
	for status, n := range site.PausingErrors {
		counts["server error "+strconv.Itoa(status)] = n
	}

	var causes []string
	for _, cause := range mostFrequentFirst(counts) {
		causes = append(causes, fmt.Sprintf("%s×%d", cause, counts[cause]))
	}
	counted := fmt.Sprintf("%d (%s)", sum(site.Failures), strings.Join(causes, ", "))
	switch {
	case len(causes) == 0 && site.Hidden:
		return traffictext.NotVisible
	case len(causes) == 0:
		return "0"
	case site.Hidden:
		return "at least " + counted
	default:
		return counted
	}
}

// text returns a text such as "0.02 to 0.04 EUR, estimated for 2 instances and the traffic".
func (c Cost) text() string {
	var amounts []string
	for _, currency := range slices.Sorted(maps.Keys(c.Total)) {
		amount := money(c.Total[currency])
		if most := money(c.AtMost[currency]); most != amount {
			amount += " to " + most
		}
		amounts = append(amounts, amount+" "+currency)
	}
	var unknown []string
	if c.UnpricedInstances > 0 {
		unknown = append(unknown, explain.Plural(c.UnpricedInstances, "instance"))
	}
	if bytes := c.UnpricedBytes - c.listBytes; bytes > 0 {
		unknown = append(unknown, traffictext.Bytes(float64(bytes))+" of traffic")
	}
	if c.Unlisted {
		unknown = append(unknown, "the instances of a provider that did not answer")
	}

	var parts []string
	if len(amounts) > 0 {
		parts = append(parts, fmt.Sprintf("%s, estimated for %s and the traffic",
			strings.Join(amounts, " + "), explain.Plural(c.Instances, "instance")))
	}
	if len(unknown) > 0 {
		parts = append(parts, "unknown for "+strings.Join(unknown, " and "))
	}
	if c.listBytes > 0 {
		parts = append(parts, "what you pay for your list, which carried "+traffictext.Bytes(float64(c.listBytes)))
	}
	return cmp.Or(strings.Join(parts, "; "), "not billed")
}

func money(amount float64) string {
	if amount < 0.01 {
		return "<0.01"
	}
	return strconv.FormatFloat(amount, 'f', 2, 64)
}
