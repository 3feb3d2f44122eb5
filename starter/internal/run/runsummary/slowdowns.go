package runsummary

import (
	"cmp"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// slowdownWarnings names the slowed sites that may have cost the most time. Any broad crawl has some, so it is silent
// if their requests, even at the slowest pace, are a small part of the run both by number and by time.
func (s *Summary) slowdownWarnings() (warnings []string) {
	slowed := slices.DeleteFunc(slices.Clone(s.Sites), func(site Site) bool {
		return site.Slowdown == nil || site.Requests == 0 || isOthers(site)
	})
	if len(slowed) == 0 {
		return nil
	}
	seconds := func(site Site) float64 { return float64(site.Requests) * site.Slowdown.SpacingSeconds }
	slices.SortStableFunc(slowed, func(a, b Site) int { return cmp.Compare(seconds(b), seconds(a)) })

	bySite := map[string]*v1.Slowdown{}
	var requests int64
	for _, site := range slowed {
		bySite[site.Name] = site.Slowdown
		requests += site.Requests
	}
	hasFewRequests := float64(requests) < sitestats.MainShare*float64(s.Total.Requests)
	tookLittleTime := seconds(slowed[0]) < sitestats.MainShare*s.EndedAt.Sub(s.StartedAt).Seconds()
	if hasFewRequests && tookLittleTime {
		return nil
	}

	for _, site := range slowed[:min(len(slowed), maxNamedSites)] {
		warnings = append(warnings, site.Name+" was slowed to as little as "+traffictext.DescribeSlowdown(site.Slowdown))
	}
	if more := len(slowed) - maxNamedSites; more > 0 {
		warnings = append(warnings, "the gateway has slowed "+explain.Plural(more, "more site"))
	}
	return append(warnings, traffictext.SlowdownAdviceForRun(bySite)...)
}
