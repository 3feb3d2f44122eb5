package gateway

import (
	"cmp"
	"maps"
	"net/url"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/hostname"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// describeLimits adds the limits that bind a site now. onlyToken is as sitestats.Query.Token.
func (g *Gateway) describeLimits(site *v1.SiteTraffic, grant *access.Grant, onlyToken string) {
	s, ok := g.admission.ParseSite(site.Name)
	if !ok {
		return
	}
	settings := g.settings.Load()
	hasRate := s.Rule.Rate > 0 || s.Rule.AssetRate > 0 || settings.Limits.SiteRate > 0
	site.RateLimit, site.RateLimitSource, site.RateLimitParent = s.RateLimit()
	sharesSlowdown := g.opts.Peers != nil && site.RateLimitSource == v1.RateSourceSlowdown
	site.RateLimitShared = (settings.SharedRate && hasRate) || sharesSlowdown
	site.AssetRateLimit = s.AssetRateLimit()
	site.Denied = s.Rule.DeniedBy != ""
	site.ExitSelector = s.Rule.ExitsText
	site.Signed = s.Rule.Sign

	hasAsked := site.Requests > 0 || len(site.Refusals) > 0
	if onlyToken != "" && !hasAsked { // a file would tell the token what others crawl
		return
	}
	site.SubdomainRates = slices.DeleteFunc(s.SubdomainRates(), func(rate v1.SubdomainRate) bool {
		return !grant.SeesSite(rate.Domain)
	})
	site.Robots = g.obeyedFiles(s, grant)

	delayed := rateUnderDelays(site.Robots)
	isSlower := site.RateLimit == 0 || delayed < site.RateLimit
	if delayed > 0 && isSlower && s.ObeysRobotsEverywhere() {
		site.RateLimit = delayed
		site.RateLimitSource = v1.RateSourceCrawlDelay
		site.RateLimitParent = ""
		site.RateLimitShared = true // gateways always keep a delay together
	}
}

// obeyedFiles returns the robots.txt files of a site that apply to a token's requests.
func (g *Gateway) obeyedFiles(s *admission.Site, grant *access.Grant) []v1.RobotsFile {
	name, err := hostname.Parse(s.Name)
	if err != nil {
		return nil
	}
	// The cache may still have the file of a host whose rule has since been edited.
	isObeyed := func(host string) bool {
		return s.Has(host) && g.settings.Load().Sites.For(host).ObeysRobots && grant.AllowsSite(host)
	}
	return g.robotsCache.Files(name.Site(), isObeyed)
}

// robotsExits returns balancer.Query.Only for a site.
func (g *Gateway) robotsExits(s *admission.Site) func(exitID string) bool {
	name, err := hostname.Parse(s.Name)
	if err != nil || !s.ObeysRobotsEverywhere() {
		return nil
	}
	return g.robotsCache.UsableExits(name.Site(), s.Has)
}

// rateUnderDelays returns the requests a second that the Crawl-delays of a site's hosts allow together. It returns 0 if
// a host has no delay, or may be missing from files.
func rateUnderDelays(files []v1.RobotsFile) (rate float64) {
	if len(files) >= robots.MaxReportedFiles {
		return 0
	}
	delays := map[string]float64{} // a host keeps the longest of its origins
	for _, file := range files {
		origin, err := url.Parse(file.Origin)
		if err != nil {
			return 0
		}
		delays[origin.Hostname()] = max(delays[origin.Hostname()], file.DelaySeconds)
	}
	for _, delay := range slices.Sorted(maps.Values(delays)) { // so that the sum is always rounded alike
		if delay == 0 {
			return 0
		}
		rate += 1 / delay
	}
	return rate
}

func siteLimitsOf(s *Settings) v1.SiteLimits {
	limits := v1.SiteLimits{SharedRate: s.SharedRate}
	if s.Identity != nil {
		limits.SignedAs = s.Identity.Origin
	}
	for match, rule := range s.Sites {
		switch {
		case rule.DeniedBy != match: // it has no deny of its own
		case match == siterule.Any:
			limits.DeniesByDefault = true
		default:
			limits.DeniedSites++
		}
		if rule.ExitsText != "" && rule.DeniedBy == "" {
			limits.ExitRules++
		}
		if rule.ObeysRobots {
			limits.RobotsAgent = cmp.Or(s.Agent, "*")
		}
	}
	return limits
}

// heldSite returns v1.SiteLimits.HeldSite. It leaves out a site that has since been given a rate. onlyToken is as
// sitestats.Query.Token.
func (g *Gateway) heldSite(onlyToken string) string {
	rules := g.settings.Load().Sites
	for _, held := range g.dispatcher.recorder.held.List(onlyToken) {
		if rules.For(held.Host).HasBuiltInRate {
			return held.Host
		}
	}
	return ""
}

// providersOf returns the providers of the upstreams that a token may use.
func (g *Gateway) providersOf(grant *access.Grant) map[string]bool {
	providers := map[string]bool{}
	for _, m := range g.balancer.Candidates() {
		switch {
		case !m.VisibleTo(grant):
		case m.Resource == nil:
			providers[v1.ListProvider] = true
		default:
			providers[m.Resource.Spec.Provider] = true
		}
	}
	return providers
}

// budgetsShownTo returns the budgets for a token that may see only its own traffic.
//
// A provider's usage is the traffic of every token. So the token sees such a budget only while that keeps it from
// some of its exits, and learns no more from it than from a refusal.
func budgetsShownTo(token string, budgets []v1.Budget, providers map[string]bool) (shown []v1.Budget) {
	for _, b := range budgets {
		b.Error = "" // it names files and servers
		switch {
		case b.Token == token:
			shown = append(shown, b)
		case providers[b.Provider] && b.StopsTraffic():
			b.UsedBytes = 0
			if b.State == v1.BudgetSpent {
				b.UsedBytes = b.Bytes
			}
			shown = append(shown, b)
		}
	}
	return shown
}
