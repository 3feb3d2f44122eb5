package admission

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

// This file applies the limits that refuse a request: deny, a token's sites, exits and budgets.
//
// Any of them can begin to apply at any moment, so a request meets them three times. Admit checks them before the
// request holds anything. Next checks them again after its last wait, so that nothing is sent against them. And
// enforce ends the requests that are waiting or under way, after each edit of the rules and once a second.

// ExitRule returns the rule of a host if that has exits, or else nil.
func (c *Controller) ExitRule(host string) *siterule.Rule {
	l := c.limits()
	if !l.hasExits {
		return nil
	}
	if rule := l.Sites.For(host); rule.ExitsBy != "" {
		return rule
	}
	return nil
}

// denyRefusal returns the refusal for a host that a rule denies, or nil.
func (c *Controller) denyRefusal(host string) *proxyerr.Error {
	l := c.limits()
	if !l.hasDeny {
		return nil
	}
	switch match := l.Sites.For(host).DeniedBy; match {
	case "":
		return nil
	case siterule.Any:
		return proxyerr.Refused(v1.RuleDeny, fmt.Sprintf("the rule for * denies %s; "+
			"to allow it, give it a rule with deny: false in gateway.sites%s", host, addressHint(host)))
	default:
		return proxyerr.Refused(v1.RuleDeny, fmt.Sprintf("the rule for %s denies %s; "+
			"stop requesting it, or remove deny from the rule in gateway.sites", match, host))
	}
}

// hostRefusal returns why a token may not reach a host, or nil.
func (c *Controller) hostRefusal(grant *access.Grant, host string) *proxyerr.Error {
	if refusal := c.denyRefusal(host); refusal != nil {
		return refusal
	}
	if grant.AllowsSite(host) {
		return nil
	}
	return proxyerr.Refused(v1.RuleSites, fmt.Sprintf("%s is not among the sites of the token %s; "+
		"add it to the token's sites in the tokens file%s", host, grant.Name, addressHint(host)))
}

// addressHint is for a list of allowed domains. A client that resolves names itself matches none of them.
func addressHint(host string) string {
	if _, err := netip.ParseAddr(host); err != nil {
		return ""
	}
	return ", or let the client send the site's name, as with socks5h://"
}

// hosts are the hosts that a request reaches. The two differ if a client has opened an intercepted tunnel to an
// address, and names the site inside it.
type hosts struct {
	site   string
	tunnel string // empty unless the request is an intercepted tunnel, or inside one
}

func (t *Ticket) hosts() hosts {
	return hosts{site: t.request.Site.host, tunnel: t.request.InterceptedHost}
}

func (c *Controller) hostsRefusal(grant *access.Grant, h hosts) *proxyerr.Error {
	refusal := c.hostRefusal(grant, h.site)
	if refusal == nil && h.tunnel != "" && h.tunnel != h.site {
		return c.hostRefusal(grant, h.tunnel)
	}
	return refusal
}

// AllowsHosts applies deny and a token's sites alone. interceptedHost is as in Request.
func (c *Controller) AllowsHosts(grant *access.Grant, site *Site, interceptedHost string) bool {
	return c.hostsRefusal(grant, hosts{site: site.host, tunnel: interceptedHost}) == nil
}

func (c *Controller) budgetRefusal(s usage.Subject) *proxyerr.Error {
	if !c.opts.Ledger.HasBudgets() {
		return nil
	}
	return c.opts.Ledger.Refusal(s)
}

// requestRefusal returns why a token may not reach some hosts through any exit, or nil. It follows edits of the token.
func (c *Controller) requestRefusal(grant *access.Grant, h hosts) *proxyerr.Error {
	if edited := CurrentGrant(c.opts.Tokens, grant); edited != nil { // revoke deals with a token that is gone
		grant = edited
	}
	if refusal := c.hostsRefusal(grant, h); refusal != nil {
		return refusal
	}
	return c.budgetRefusal(usage.Subject{Token: grant.Name})
}

// exitRefusal returns why an exit may not carry traffic to a host, or nil.
func (c *Controller) exitRefusal(host string, exit *balancer.Candidate) *proxyerr.Error {
	if rule := c.ExitRule(host); rule != nil && !rule.Exits.Matches(exit.Attrs) {
		return proxyerr.Refused(v1.RuleExits, rule.DescribeExits()+" excludes the request's exit; "+
			"change the user name, or the rule in gateway.sites")
	}
	return c.budgetRefusal(usage.Subject{Provider: exit.Attrs.Provider})
}

// Allows reports whether a request of the gateway itself may go to the site through an exit.
func (s *Site) Allows(exit *balancer.Candidate) bool {
	return !s.isDenied() && s.controller.exitRefusal(s.host, exit) == nil
}

func (s *Site) isDenied() bool { return s.controller.denyRefusal(s.host) != nil }

// IsSpent reports whether the budget of a token forbids more traffic.
func (c *Controller) IsSpent(grant *access.Grant) bool {
	return c.budgetRefusal(usage.Subject{Token: grant.Name}) != nil
}

// checkArrival applies the rules to a request that holds nothing yet.
func (t *Ticket) checkArrival(ctx context.Context) error {
	c := t.controller
	if refusal := c.hostsRefusal(t.request.Grant, t.hosts()); refusal != nil {
		return refusal
	}
	if !c.opts.Ledger.HasBudgets() || t.opensTunnelOfRun() {
		return nil
	}
	// The wait comes before the Controller knows the ticket, because enforce treats unknown usage as spent.
	limited, cancel := context.WithTimeout(ctx, c.limits().WakeTimeout)
	defer cancel()
	c.opts.Ledger.AwaitKnown(limited)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return t.checkRules()
}

// opensTunnelOfRun reports whether t is an intercepted tunnel of a run. A budget lets that open, at no cost,
// and refuses the requests inside it. Otherwise the run could not list their URLs as missing.
func (t *Ticket) opensTunnelOfRun() bool {
	return t.conn.Run != nil && t.request.InterceptedHost != "" && t.request.Path == ""
}

// checkRules returns the refusal that applies to t now, whatever its exit.
func (t *Ticket) checkRules() error {
	if refusal := t.controller.requestRefusal(t.request.Grant, t.hosts()); refusal != nil {
		return refusal
	}
	return nil
}

// Refusal returns what to tell the client if a rule or CutWait has ended the request, or else nil. The exit is then not
// to blame for the way in which it ended. It is safe for concurrent use.
func (t *Ticket) Refusal() *proxyerr.Error { return t.refusal.Load() }

// enforce ends every request that a rule refuses by now, and closes such intercepted tunnels if they are idle. One
// that is not idle is left to a later call, so that its requests can get their refusals first.
func (c *Controller) enforce() {
	l := c.limits()
	hasRules := l.hasDeny || l.hasExits || c.opts.Ledger.HasBudgets()
	if !hasRules && c.opts.Tokens == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.tickets {
		if t.Refusal() != nil || t.opensTunnelOfRun() {
			continue
		}
		refusal := c.requestRefusal(t.request.Grant, t.hosts())
		if refusal == nil && hasRules {
			refusal = t.reviewExit()
		}
		if refusal != nil {
			t.refusal.Store(refusal)
			t.Cancel()
		}
	}
	for _, s := range c.slots {
		if s.intercepted == nil {
			continue
		}
		refusal := c.requestRefusal(s.grant, *s.intercepted)
		staysOpen := refusal == nil || (refusal.Rule == v1.RuleBudget && s.conn.Run != nil) // see opensTunnelOfRun
		if !staysOpen {
			s.conn.CloseIfIdle(0)
		}
	}
}

// reviewExit returns why t must leave its exit, or why it waits for one in vain. Otherwise it returns nil.
func (t *Ticket) reviewExit() *proxyerr.Error {
	c := t.controller
	if t.choosing.Load() {
		selection := t.Selection()
		_, unavailable := selection.Available()
		return c.selectionRefusal(selection, unavailable)
	}
	exit := t.Exit()
	if exit == nil {
		return nil
	}
	refusal := c.exitRefusal(t.request.Site.host, exit)
	if refusal == nil {
		return nil
	}
	selection := t.Selection()
	_, unavailable := selection.Available()
	if final := c.selectionRefusal(selection, unavailable); final != nil {
		return final
	}
	// A 403 would tell the client not to repeat a request that another exit can serve.
	return proxyerr.NoUpstream(refusal.Phrase() + "; retry, to get another exit")
}

// selectionRefusal returns a refusal if a selection has no exit because of a rule, and waiting would not bring one.
// unavailable is the error of Selection.Available.
func (c *Controller) selectionRefusal(selection *balancer.Selection, unavailable error) *proxyerr.Error {
	refusal := RefusalIn(unavailable)
	noMatch := errors.Is(unavailable, balancer.ErrNoMatch)
	if refusal == nil && !noMatch {
		return nil
	}
	if selection.Loading() != nil {
		return nil
	}
	pools, spent := c.usablePools(selection)
	for _, p := range pools {
		if noMatch || p.isExpected(unavailable) {
			return nil
		}
	}
	switch {
	case len(selection.Absent()) > 0: // crawlers drop a URL for good after a 403, and another provider's exit may return
		return nil
	case refusal != nil:
		return refusal
	case spent != nil: // the Pools are asleep, and only a spent provider could give them members
		return spent
	default:
		return c.exclusion(selection)
	}
}

// exclusion returns a refusal if the exits of a site's rule exist, but the token or the user name allows none of them.
// An exit that is not ready counts, and so does a Pool without members.
func (c *Controller) exclusion(selection *balancer.Selection) *proxyerr.Error {
	rule := c.ExitRule(selection.Destination.Host)
	if rule == nil {
		return nil
	}
	exists := func(s proxyselector.Selector, grant *access.Grant) bool {
		hasPool := c.opts.Pools != nil && len(c.opts.Pools.Match(s, grant)) > 0
		return hasPool || selection.Knows(s, grant)
	}
	grant := selection.Grant
	wanted, _ := selection.Wanted()
	barredNamespace := rule.Exits.Namespace != "" && !grant.Enters(rule.Exits.Namespace)
	tokenHasSome := exists(rule.Exits, grant)
	switch {
	case barredNamespace, !tokenHasSome && exists(rule.Exits, access.Everything()):
		return proxyerr.Refused(v1.RuleExits, fmt.Sprintf("%s excludes all that the token %s may use; "+
			"use another token, or change the rule in gateway.sites", rule.DescribeExits(), grant.Name))
	case tokenHasSome && exists(selection.Selector, grant) && !exists(wanted, grant):
		return balancer.UserNameExcluded(rule)
	default:
		return nil
	}
}

// RefusalIn returns err if it is the refusal of a rule, or else nil.
func RefusalIn(err error) *proxyerr.Error {
	if e, ok := errors.AsType[*proxyerr.Error](err); ok && e.Rule != "" {
		return e
	}
	return nil
}
