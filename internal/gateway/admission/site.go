package admission

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// Site is a host's rule, and its place among the hosts that share limits and pauses. Its fields do not change, but its
// methods follow an edit of the rules.
type Site struct {
	Name string // of the hosts that share pauses and statistics
	Rule *siterule.Rule

	controller *Controller
	limits     *limitsInForce // from which Name and Rule come
	pace       pace
	host       string
	domain     string // registrable
}

// Site returns the site of a host with a given registrable domain.
func (c *Controller) Site(host, domain string) *Site { return c.site(host, domain, c.limits()) }

func (c *Controller) site(host, domain string, l *limitsInForce) *Site {
	p := l.paceOf(host, domain)
	return &Site{Name: p.site, Rule: l.Sites.For(host), pace: p, controller: c, limits: l, host: host, domain: domain}
}

// Current returns s under the rules that are in force. A tunnel can outlive many edits.
func (s *Site) Current() *Site {
	if s.limits == s.controller.limits() {
		return s
	}
	return s.controller.Site(s.host, s.domain)
}

// IsInsecure reports whether the rules in force accept any certificate from the host.
func (s *Site) IsInsecure() bool { return s.Current().Rule.IsInsecure() }

// ParseSite is Site for a host that is named in a report or a query.
func (c *Controller) ParseSite(host string) (_ *Site, valid bool) {
	return c.parseSite(host, c.limits())
}

func (c *Controller) parseSite(host string, l *limitsInForce) (_ *Site, valid bool) {
	t, err := target.Parse(net.JoinHostPort(host, "80"), 0)
	if err != nil {
		return nil, false
	}
	return c.site(t.Host, t.Site(), l), true
}

// Has reports whether a normalised host belongs to the site.
func (s *Site) Has(host string) bool {
	if !strings.HasSuffix(host, s.Name) { // which is much cheaper than parsing
		return false
	}
	other, ok := s.controller.parseSite(host, s.limits)
	return ok && other.Name == s.Name
}

// request returns what to ask the pacer for.
func (s *Site) request(client pacing.Client, kind pacing.Kind) pacing.Request {
	s = s.Current()
	limits := pacing.Limits{Rates: s.pace.rates, Concurrencies: s.pace.concurrencies, SharedRate: s.limits.SharedRate}
	limits.FollowsResponseTime = s.followsResponseTime()
	if s.Rule.ObeysRobots {
		limits.Delay = s.controller.opts.CrawlDelay(s.host)
		limits.DelayScope = s.host
	}
	return pacing.Request{
		Site: s.Name, Domain: s.pace.domain, Limits: limits, Client: client, Kind: kind, Outdated: s.limits.replaced,
	}
}

// CrawlDelay returns that of the host's robots.txt, or 0.
func (s *Site) CrawlDelay() time.Duration { return s.controller.opts.CrawlDelay(s.host) }

// Rest returns how long an exit must not be used for the site.
func (s *Site) Rest(exitID string) time.Duration {
	s = s.Current()
	if !s.pace.restsExits {
		return 0
	}
	return s.controller.pacer.Rest(s.Name, exitID)
}

// claim is Rest for a request that goes through the exit if the result is 0.
func (s *Site) claim(exitID string, kind pacing.Kind) time.Duration {
	s = s.Current()
	if !s.pace.restsExits {
		return 0
	}
	return s.controller.pacer.Claim(s.Name, exitID, kind)
}

// AwaitOwnTurn waits until a request of the gateway itself may go through an exit, and reports whether it may.
// If so, the caller must release the turn. It never may at a denied site. Allows says whether the rules allow the exit.
func (s *Site) AwaitOwnTurn(ctx context.Context, exitID string) (_ *pacing.Turn, granted bool) {
	c := s.controller
	if s.isDenied() {
		return nil, false
	}
	turn, err := c.pacer.Acquire(ctx, s.request(pacing.Client{}, pacing.PlainRequest), time.Now().Add(c.limits().SiteWait))
	if err != nil {
		return nil, false
	}
	if s.isDenied() { // by an edit during the wait
		turn.Cancel()
		return nil, false
	}
	if rest := s.claim(exitID, pacing.PlainRequest); rest > 0 {
		turn.Cancel()
		return nil, false
	}
	return turn, true
}
