package runsummary

import (
	"fmt"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// Concerns returns the reasons to tell the owner of a crawl, whatever its exit code. Many crawlers exit with 0 after a
// signal, or if every page has failed. isCrawl is false for a command of which no request is expected.
func (s *Summary) Concerns(isCrawl bool) (concerns []string) {
	if s.CutShortBy != "" {
		concerns = append(concerns, s.cutShort())
	}
	if s.IsPartial() {
		concerns = append(concerns, s.describePartial())
	}
	if s.hosts.lost(isOverBudget).requests > 0 {
		concerns = append(concerns, "the crawl was cut short by a budget")
	}
	missing := s.hosts.withoutRecovered()
	if losses := status.DescribeLosses(missing.results(), ""); losses != "" {
		concerns = append(concerns, losses)
	}
	if outages := describeOutages(missing); outages != "" {
		concerns = append(concerns, outages)
	}
	if lostHosts := describeLostHosts(s.hosts, s.withReferer); lostHosts != "" {
		concerns = append(concerns, lostHosts)
	}
	switch {
	case s.hasMostlyFailed(missing):
		concerns = append(concerns, fmt.Sprintf("%d of %d requests have failed or were refused", s.Lost, s.Lost+s.Served))
	case s.Served > 0, s.Total.Requests > 0, s.Incomplete, s.CommandExitCode == nil:
	case !s.isEmpty():
		concerns = append(concerns, "no request has reached a site")
	case isCrawl && len(s.Direct) == 0:
		concerns = append(concerns, "no request has arrived, so the command has either done nothing or connected directly")
	}
	return concerns
}

func (s *Summary) cutShort() string { return "the crawl was cut short by " + s.CutShortBy }

// hasMostlyFailed leaves out what the owner has denied, such as the advertisements of pages, unless that was all.
func (s *Summary) hasMostlyFailed(missing hosts) bool {
	if s.Served == 0 {
		return s.Lost > 0
	}
	wanted := missing.lost(func(_ *runlink.Host, l runlink.Loss) bool {
		return l.Rule != v1.RuleDeny && l.Rule != v1.RuleSites
	})
	return wanted.requests > s.Served
}
