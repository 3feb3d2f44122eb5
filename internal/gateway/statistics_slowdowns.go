package gateway

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// This file decides which slowdowns are shown. Each stray 429 starts one, and most are over before anyone could act.

const (
	// A lasting slowdown is at least lastingAge old, and has more than lastingFactor times the usual spacing.
	lastingAge    = 5 * time.Minute
	lastingFactor = 2
	// A site that is slow to answer stays so, and the crawl's owner may have to act. It is therefore shown sooner.
	slowSiteAge    = time.Minute
	slowSiteFactor = 1.25
	// A run is also told of a site whose short slowdowns add up to slowSiteAge within slowSiteWindow.
	slowSiteWindow = 5 * time.Minute
	// unlimitedSpacing stands in for the usual spacing of a site that has no limit.
	unlimitedSpacing = 100 * time.Millisecond

	slowdownCheckInterval = 5 * time.Second
)

// slowedSites returns the lasting slowdowns of a token's requests, by site. Of a site that both refuses and is slow to
// answer, it has the slower one.
func (g *Gateway) slowedSites(grant *access.Grant) map[string]*v1.Slowdown {
	slowed := g.slowedByRateLimits(grant)
	for name, s := range g.slowedByResponseTime(grant) {
		if time.Since(s.Since) < slowSiteAge {
			continue
		}
		if other := slowed[name]; other == nil || s.SpacingSeconds > other.SpacingSeconds {
			slowed[name] = s
		}
	}
	return slowed
}

// slowedByResponseTime returns the sites that are slow to answer, even if they have only just become so.
func (g *Gateway) slowedByResponseTime(grant *access.Grant) map[string]*v1.Slowdown {
	slowed := map[string]*v1.Slowdown{}
	for name, s := range g.admission.SlowSites() {
		site, valid := g.admission.ParseSite(name)
		if !valid || !grant.SeesSite(name) {
			continue
		}
		spacing := s.Spacing.Seconds()
		if usual := g.usualSeconds(site, grant, s.Usual); spacing > slowSiteFactor*usual {
			slowed[name] = &v1.Slowdown{
				SpacingSeconds: spacing, UsualSpacingSeconds: usual, Since: s.Since.UTC(),
				ResponseSeconds: s.ResponseTime.Seconds(),
			}
		}
	}
	return slowed
}

// usualSeconds returns a site's spacing without a slowdown. known may lack the Crawl-delay of a host such as www.
func (g *Gateway) usualSeconds(site *admission.Site, grant *access.Grant, known time.Duration) float64 {
	if rate := rateUnderDelays(g.obeyedFiles(site, grant)); rate > 0 {
		return max(known.Seconds(), 1/rate)
	}
	return known.Seconds()
}

func (g *Gateway) slowedByRateLimits(grant *access.Grant) map[string]*v1.Slowdown {
	slowed := map[string]*v1.Slowdown{}
	for name, byExit := range g.admission.Slowdowns() {
		site, valid := g.admission.ParseSite(name)
		if !valid || !grant.SeesSite(name) {
			continue
		}
		s := byExit[""]
		if ofExits := g.slowdownOfExits(grant, name, byExit); ofExits.Spacing > s.Spacing {
			s = ofExits
		}
		if s.Spacing == 0 || time.Since(s.Since) < lastingAge {
			continue
		}

		usual := g.usualSeconds(site, grant, s.Usual)
		if s.Spacing.Seconds() > lastingFactor*cmp.Or(usual, unlimitedSpacing.Seconds()) {
			slowed[name] = &v1.Slowdown{
				SpacingSeconds: s.Spacing.Seconds(), UsualSpacingSeconds: usual, Since: s.Since.UTC(), Status: s.Status,
			}
		}
	}
	return slowed
}

// slowdownOfExits returns the pace that a token's exits have together at a site with backoff: exit. It is zero unless
// all of them are slowed, because any other takes over their requests.
func (g *Gateway) slowdownOfExits(
	grant *access.Grant, site string, byExit map[string]admission.Slowdown,
) (together admission.Slowdown) {
	banned := g.opts.Bans.For(site)
	counted := map[string]bool{} // proxies can share an exit
	rate := 0.0
	for _, m := range g.balancer.Candidates() {
		if !m.VisibleTo(grant) || banned(m.ExitID) || counted[m.ExitID] {
			continue
		}
		s, isSlowed := byExit[m.ExitID]
		if !isSlowed {
			return admission.Slowdown{}
		}
		counted[m.ExitID] = true
		rate += 1 / s.Spacing.Seconds()
		together.Spacing = time.Duration(float64(time.Second) / rate)
		together.Since = timing.Latest(together.Since, s.Since)
		together.Status = cmp.Or(together.Status, s.Status)
		together.Usual = s.Usual
	}
	return together
}

// describeSlowdowns returns a line for each of the worst slowdowns that a run inherits, and then the advice.
func (g *Gateway) describeSlowdowns(grant *access.Grant) (lines []string) {
	const maxLines = 3
	slowed := g.slowedSites(grant)
	sites := slices.SortedFunc(maps.Keys(slowed), func(a, b string) int {
		return cmp.Or(cmp.Compare(slowed[b].SpacingSeconds, slowed[a].SpacingSeconds), cmp.Compare(a, b))
	})
	if len(sites) == 0 {
		return nil
	}
	for _, site := range sites[:min(len(sites), maxLines)] {
		lines = append(lines, site+" is still slowed to "+traffictext.DescribeSlowdown(slowed[site]))
	}
	if more := len(sites) - maxLines; more > 0 {
		lines = append(lines, "the gateway has slowed "+explain.Plural(more, "more site"))
	}
	return append(lines, traffictext.SlowdownAdviceForRun(slowed)...)
}

// NoteSlowdowns passes the lasting slowdowns to a run until ctx is done. One look at the end would miss a slowdown that
// has taken most of the night, and then worn off.
func (g *Gateway) NoteSlowdowns(ctx context.Context, port *runport.Port) {
	checks := slowChecks{}
	timing.Every(ctx, slowdownCheckInterval, func() {
		grant, err := g.GrantOfRun(port)
		if err != nil {
			return
		}
		port.NoteSlowdowns(g.slowedSites(grant))
		port.NoteSlowdowns(checks.add(g.slowedByResponseTime(grant), time.Now()))
	})
}

// slowChecks has the times within slowSiteWindow at which each site was found slow to answer.
//
// At a site with both quick and slow pages, the slowdown ends and begins again every few seconds. It never reaches
// slowSiteAge, although it holds back the crawl all night.
type slowChecks map[string][]time.Time

// add records a check, and returns those of its slowdowns whose sites have been slow for more than slowSiteAge in all.
func (c slowChecks) add(slowed map[string]*v1.Slowdown, now time.Time) (frequent map[string]*v1.Slowdown) {
	for site, times := range c {
		c[site] = slices.DeleteFunc(times, func(at time.Time) bool { return now.Sub(at) >= slowSiteWindow })
		if len(c[site]) == 0 {
			delete(c, site)
		}
	}

	frequent = map[string]*v1.Slowdown{}
	for site, slowdown := range slowed {
		c[site] = append(c[site], now)
		if time.Duration(len(c[site]))*slowdownCheckInterval > slowSiteAge {
			frequent[site] = slowdown
		}
	}
	return frequent
}
