package admission

import (
	"cmp"
	"context"
	"net"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// Site is a host's rule, and its place among the hosts that share limits and pauses. It does not change.
type Site struct {
	Name string // of the hosts that share limits and pauses
	Rule *siterule.Rule

	controller *Controller
	host       string
	domain     string // registrable
}

// Site returns the site of a host with a given registrable domain.
func (c *Controller) Site(host, domain string) *Site {
	rule := c.opts.Sites.For(host)
	return &Site{Name: cmp.Or(rule.Scope, domain), Rule: rule, controller: c, host: host, domain: domain}
}

// ParseSite is Site for a host that is named in a report or a query.
func (c *Controller) ParseSite(host string) (_ *Site, valid bool) {
	t, err := target.Parse(net.JoinHostPort(host, "80"), 0)
	if err != nil {
		return nil, false
	}
	return c.Site(t.Host, t.Site()), true
}

// request returns what to ask the pacer for. SiteRate counts by registrable domain, even if a rule gives some of
// its hosts a concurrency or pauses of their own.
func (s *Site) request(client pacing.Client, kind pacing.Kind) pacing.Request {
	limits := pacing.Limits{Rate: s.Rule.Rate, Concurrency: s.Rule.Concurrency}
	if limits.Rate == 0 {
		limits.Rate = s.controller.opts.SiteRate
		limits.RateScope = s.domain
	}
	return pacing.Request{Site: s.Name, Limits: limits, Client: client, Kind: kind}
}

// Rest returns how long an exit must not be used for the site.
func (s *Site) Rest(exitID string) time.Duration {
	if s.Rule.Backoff != siterule.BackoffExit {
		return 0
	}
	return s.controller.pacer.Rest(s.Name, exitID)
}

// claim is Rest for a request that goes through the exit if the result is 0.
func (s *Site) claim(exitID string, kind pacing.Kind) time.Duration {
	if s.Rule.Backoff != siterule.BackoffExit {
		return 0
	}
	return s.controller.pacer.Claim(s.Name, exitID, kind)
}

// AwaitOwnTurn waits until a request of the gateway itself may go through an exit, and reports whether it may.
// If so, the caller must release the turn.
func (s *Site) AwaitOwnTurn(ctx context.Context, exitID string) (_ *pacing.Turn, granted bool) {
	c := s.controller
	turn, err := c.pacer.Acquire(ctx, s.request(pacing.Client{}, pacing.PlainRequest), time.Now().Add(c.opts.SiteWait))
	if err != nil {
		return nil, false
	}
	if rest := s.claim(exitID, pacing.PlainRequest); rest > 0 {
		turn.Cancel()
		return nil, false
	}
	return turn, true
}
