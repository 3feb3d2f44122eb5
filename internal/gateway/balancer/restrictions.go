package balancer

import (
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

// Two of the operator's limits take upstreams out of a request's group: the exits of its site's rule, and the spent
// budget of a provider. No step of pick can fall back on an upstream that is not in the group. Both are read anew
// for each attempt, so that a request which has waited follows an edit.

// Narrow returns the selector of a user name, narrowed by the exits of a rule. It returns a refusal if the two
// contradict each other.
func Narrow(asked proxyselector.Selector, rule *siterule.Rule) (proxyselector.Selector, *proxyerr.Error) {
	both, ok := asked.Intersect(rule.Exits)
	if !ok {
		return both, UserNameExcluded(rule)
	}
	return both, nil
}

// UserNameExcluded returns the refusal for a user name that selects none of a rule's exits.
func UserNameExcluded(rule *siterule.Rule) *proxyerr.Error {
	return proxyerr.Refused(v1.RuleExits, fmt.Sprintf(
		"%s excludes all that the user name selects; change the user name, or the rule in gateway.sites",
		rule.DescribeExits()))
}

// Wanted returns the user name's selector, narrowed by the exits that the site's rule has now.
func (sel *Selection) Wanted() (proxyselector.Selector, *proxyerr.Error) {
	rule := sel.balancer.exitRule(sel.Destination.Host)
	if rule == nil {
		return sel.Selector, nil
	}
	return Narrow(sel.Selector, rule)
}

// exitRule returns the rule of a host if it has exits, or else nil.
func (b *Balancer) exitRule(host string) *siterule.Rule {
	if b.opts.ExitRule == nil {
		return nil
	}
	return b.opts.ExitRule(host)
}

// Knows reports whether a selector matches an upstream that a token may use, even one that cannot serve now.
// It does not depend on sel's own request.
func (sel *Selection) Knows(s proxyselector.Selector, grant *access.Grant) bool {
	b := sel.balancer
	t := b.inventory.current()
	b.mu.Lock()
	g := b.groupFor(t, s, grant)
	inTable := len(g.candidates) > 0 || g.leftOut != ""
	b.mu.Unlock()
	return inTable || slices.ContainsFunc(t.fleet, func(p *v1.Proxy) bool {
		e, _ := v1.EndpointOf(*p)
		return s.Matches(attributesOf(e)) && grant.Sees(e.Namespace, e.Labels)
	})
}

// Fleet returns the proxies that sel could use if they were ready, and the shared list of all proxies.
func (sel *Selection) Fleet() (selected, all []*v1.Proxy) {
	all = sel.balancer.inventory.current().fleet
	for _, p := range all {
		e, _ := v1.EndpointOf(*p)
		if sel.Selector.Matches(attributesOf(e)) && sel.Grant.Sees(e.Namespace, e.Labels) {
			selected = append(selected, p)
		}
	}
	return selected, all
}

// HasStartingProxy reports whether a proxy of the fleet that sel could use is on its way to becoming an upstream.
func (sel *Selection) HasStartingProxy() bool {
	selected, _ := sel.Fleet()
	return slices.ContainsFunc(selected, isOnItsWay)
}

func (b *Balancer) hasBudgets() bool { return b.opts.Ledger != nil && b.opts.Ledger.HasBudgets() }

// budgetRefusal returns why a provider may carry no more traffic, or nil.
func (b *Balancer) budgetRefusal(provider string) *proxyerr.Error {
	if !b.hasBudgets() {
		return nil
	}
	return b.opts.Ledger.Refusal(usage.Subject{Provider: provider})
}

// isSpent reports whether m's provider may carry no more traffic. That includes checks and pings.
func (b *Balancer) isSpent(m *Candidate) bool { return b.budgetRefusal(m.Attrs.Provider) != nil }

// spentProviders returns those of t's providers that may carry no more traffic.
func (b *Balancer) spentProviders(t *table) (spent []string) {
	if !b.hasBudgets() {
		return nil
	}
	for _, provider := range t.providers {
		if b.budgetRefusal(provider) != nil {
			spent = append(spent, provider)
		}
	}
	return spent
}

// noMatchError says why g has no candidates.
func (b *Balancer) noMatchError(g *group) error {
	if g.table.fleetUnknown {
		return ErrFleetUnknown
	}
	if g.leftOut != "" {
		if refusal := b.budgetRefusal(g.leftOut); refusal != nil {
			return refusal
		}
	}
	return ErrNoMatch
}
