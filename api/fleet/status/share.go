package status

import (
	"cmp"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// pausedShare is the part of a crawl from which the pauses of small sites are worth a warning. Any broad crawl has
// some.
const pausedShare = 0.25

// shareOf returns the share that the site of a host has in a crawl, or 1 if that is not known.
//
// Every process hears of each pause and ban, but only a gateway that has had requests for the site knows its share. The
// others leave the site to that gateway. They would otherwise take each small site of a broad crawl for the main one.
func (in Input) shareOf(host string) float64 {
	withoutTraffic := 1.0
	if in.OmitsPeers {
		withoutTraffic = 0
	}
	if in.Statistics == nil {
		return withoutTraffic
	}

	var found *v1.SiteTraffic
	for i, s := range in.Statistics.Sites {
		hasHost := host == s.Name || strings.HasSuffix(host, "."+s.Name)
		if hasHost && (found == nil || len(s.Name) > len(found.Name)) {
			found = &in.Statistics.Sites[i]
		}
	}
	switch {
	case found != nil && found.Requests == 0 && len(found.Refusals) == 0:
		return cmp.Or(found.Share, withoutTraffic)
	case found != nil:
		return cmp.Or(found.Share, 1)
	case in.hasUnlistedSites(): // the list begins with the notable sites that have trouble
		return 0
	default:
		return withoutTraffic
	}
}

func (in Input) hasUnlistedSites() bool {
	return in.Statistics != nil && in.Statistics.SiteCount > len(in.Statistics.Sites)
}

// isMainSite is false for "", which is the Site of a problem that sums up several.
func (in Input) isMainSite(name string) bool {
	return name != "" && in.shareOf(name) >= sitestats.MainShare
}

// weighByShare lowers, drops and abridges the problems of one kind at sites. more and command are those of abridge.
//
// A problem is as serious as its site's share of a crawl. If many small sites add up to a crawl that fails,
// crawlProblems says so.
func (in Input) weighByShare(problems []v1.FleetProblem, more, command string) []v1.FleetProblem {
	var weighed []v1.FleetProblem
	for _, p := range problems {
		share := in.shareOf(p.Site)
		if share < sitestats.MainShare {
			p.Severity = v1.SeverityWarning
		}
		if share >= sitestats.NotableShare {
			weighed = append(weighed, p)
		}
	}
	abridged := abridge(weighed, more, command)
	isPartial := len(weighed) < len(problems) || in.hasUnlistedSites()
	if len(abridged) < len(weighed) && isPartial {
		rest := &abridged[len(abridged)-1]
		rest.Summary = "At least " + rest.Summary
	}
	return abridged
}

// weighWaits is weighByShare for paused or slowed sites, which it also adds up. Their requests wait rather than fail,
// so crawlProblems would not notice a crawl that stands still. state completes the sentence "5 sites …".
func (in Input) weighWaits(waiting []v1.FleetProblem, state string) []v1.FleetProblem {
	smallSites := 0.0
	for _, p := range waiting {
		if share := in.shareOf(p.Site); share < sitestats.NotableShare {
			smallSites += share
		}
	}
	if smallSites < pausedShare {
		return in.weighByShare(waiting, state, topCommand)
	}
	summary := explain.Plural(len(waiting), "site") + " " + state + ", which is a large part of the crawl"
	if in.hasUnlistedSites() {
		summary = "At least " + summary
	}
	cause := "asked for fewer requests or have answered with server errors"
	if waiting[0].Kind == v1.ProblemSiteSlowed {
		cause = "asked for fewer requests, have answered with server errors or are slow to answer"
	}
	all := v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: waiting[0].Kind, Key: Key(waiting[0].Kind, moreSites),
		Summary: summary,
		Cause: "They " + cause + ", and may share a host or a CDN. Among them are " +
			listOf(waiting, func(p v1.FleetProblem) string { return explain.Clean(p.Site) }) + ".",
		Next: `Wait, and send fewer requests at once. "` + topCommand + `" lists the sites.`,
	}
	var problems []v1.FleetProblem
	for _, p := range waiting {
		if in.isMainSite(p.Site) && len(problems) < maxAlike {
			problems = append(problems, p)
		}
	}
	return append(problems, all)
}
