package admission

import (
	"cmp"
	"slices"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// pace is how the rules that match a host add up.
//
// A stricter rule must never raise the traffic, as it would if its hosts left the limits of the rule above it. So a
// request counts toward every limit above its host, except those that a more specific rule has raised. Rate and
// concurrency are judged apart: a subdomain with a higher rate still takes room in its parent's concurrency.
type pace struct {
	// domain contains every host with which this one can share a limit. It is the registrable domain, unless a rule
	// such as one for github.io joins many of those.
	domain string
	// site names the hosts that share a pause. It is domain, or a subdomain whose rule allows more than that of its
	// parent site.
	site string
	// restsExits is set if the site's own rule has backoff: exit. A subdomain with backoff: site obeys those pauses too.
	restsExits bool

	// Each list starts with the most general limit, and each further one is stricter.
	rates         []pacing.Limit[float64]
	concurrencies []pacing.Limit[int]
	// assetRates replaces rates for the assets of a page. It is empty if the host's rule has no assetRate.
	assetRates []pacing.Limit[float64]
}

// allowance is what one rule allows. A limit of 0 is unlimited.
type allowance struct {
	rate        float64
	concurrency int
	backoff     siterule.Backoff
}

// paceOf returns the pace of a host with a given registrable domain.
func (s *Settings) paceOf(host, domain string) pace {
	rules := s.Sites.PacesOf(host)
	for _, rule := range rules {
		if rule.Scope != "" && len(rule.Scope) < len(domain) {
			domain = rule.Scope
		}
	}

	p := pace{domain: domain, site: domain, rates: withLimit(nil, domain, s.SiteRate)}
	ofSite := allowance{rate: s.SiteRate}
	for _, rule := range rules {
		scope := cmp.Or(rule.Scope, domain)
		own := allowance{rate: cmp.Or(rule.Rate, s.SiteRate), concurrency: rule.Concurrency, backoff: rule.Backoff}
		p.rates = withLimit(p.rates, scope, own.rate)
		p.concurrencies = withLimit(p.concurrencies, scope, own.concurrency)
		if rule.AssetRate > 0 {
			p.assetRates = withLimit(p.assetRates, scope, rule.AssetRate)
		}
		if scope == domain || own.needsOwnPause(ofSite) {
			p.site = scope
			ofSite = own
		}
	}
	if len(rules) > 0 && rules[len(rules)-1].AssetRate == 0 {
		p.assetRates = nil
	}
	for i := range p.assetRates {
		p.assetRates[i].Assets = true
	}
	p.restsExits = ofSite.backoff == siterule.BackoffExit
	return p
}

// needsOwnPause reports whether a subdomain's rule separates it from its parent site.
func (a allowance) needsOwnPause(parent allowance) bool {
	if isHigher(a.rate, parent.rate) || isHigher(a.concurrency, parent.concurrency) {
		return true
	}
	if a.backoff == parent.backoff {
		return false
	}
	// A parent that never pauses has no pause to share. Otherwise backoff: site is the strictest, and stays with it.
	return parent.backoff == siterule.BackoffNone || a.backoff != siterule.BackoffSite
}

// isHigher compares two limits, of which 0 is the highest.
func isHigher[T float64 | int](limit, other T) bool {
	return other != 0 && (limit == 0 || limit > other)
}

// withLimit adds the limit of a more specific rule, and removes those that it raises.
func withLimit[T float64 | int](limits []pacing.Limit[T], scope string, limit T) []pacing.Limit[T] {
	limits = slices.DeleteFunc(limits, func(l pacing.Limit[T]) bool { return isHigher(limit, l.Max) })
	isImplied := len(limits) > 0 && limits[len(limits)-1].Max == limit
	if limit == 0 || isImplied {
		return limits
	}
	// gateway.siteRate, the rule for "*" and the domain's own rule all have one scope. The higher ones stay, because a
	// subdomain may raise only the lowest.
	for i := range limits {
		if limits[i].Scope == scope {
			limits[i].Level++
		}
	}
	return append(limits, pacing.Limit[T]{Scope: scope, Max: limit})
}

// ruleSites returns the domains that are sites because of their rules, sorted.
func (c *Controller) ruleSites(l *limitsInForce) []string {
	return slices.DeleteFunc(l.Sites.Scopes(), func(scope string) bool {
		s, valid := c.parseSite(scope, l)
		return !valid || s.Name != scope
	})
}
