package gateway

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// staleTurn is how long a request may wait for an exit before it needs a new turn. Otherwise all that
// have waited for a sleeping Pool would reach the site at once.
const staleTurn = time.Second

// visit is a request's standing with its site.
type visit struct {
	pacer *pacing.Pacer
	rule  *siterule.Rule
	site  string       // the hosts that share limits and pauses
	turn  *pacing.Turn // of the current attempt
}

func (g *Gateway) visit(t target.Target, registrable string) visit {
	rule := g.opts.Sites.For(t.Host)
	return visit{pacer: g.pacer, rule: rule, site: cmp.Or(rule.Scope, registrable)}
}

// visitDomain is visit for a host that is named in a report or a query.
func (g *Gateway) visitDomain(host string) (_ visit, valid bool) {
	t, err := target.Parse(net.JoinHostPort(host, "80"), 0)
	if err != nil {
		return visit{}, false
	}
	return g.visit(t, t.Site()), true
}

func (v *visit) limits() pacing.Limits {
	return pacing.Limits{Rate: v.rule.Rate, Concurrency: v.rule.Concurrency}
}

func (r *request) pacingClient() pacing.Client {
	return pacing.Client{Token: r.grant.Name, Addr: r.client.Addr}
}

// awaitTurn gives up the current turn, and waits for another.
func (v *visit) awaitTurn(ctx context.Context, client pacing.Client, deadline time.Time) (err error) {
	v.endTurn()
	v.turn, err = v.pacer.Acquire(ctx, v.site, v.limits(), client, deadline)
	timeout, timedOut := errors.AsType[*pacing.TimeoutError](err)
	switch {
	case !timedOut:
		return err
	case timeout.Paused:
		return sitePaused(timeout.RetryAfter)
	}
	e := proxyerr.TooManyRequests("too many requests are waiting for this site; slow down, or raise its limits in gateway.sites")
	e.RetryAfter = timeout.RetryAfter
	return e
}

func (v *visit) endTurn() {
	v.turn.Release()
	v.turn = nil
}

// rest returns how long an exit must not be used for the site.
func (v *visit) rest(exit string) time.Duration {
	if v.rule.Backoff != siterule.BackoffExit {
		return 0
	}
	return v.pacer.Rest(v.site, exit)
}

// claim is rest for a request that goes through m if the result is 0.
func (v *visit) claim(m *balancer.Candidate) time.Duration {
	if v.rule.Backoff != siterule.BackoffExit {
		return 0
	}
	return v.pacer.Claim(v.site, m.ExitID)
}

func sitePaused(left time.Duration) *proxyerr.Error {
	e := proxyerr.TooManyRequests("the site has asked for fewer requests; wait for the time in Retry-After")
	e.RetryAfter = left
	return e
}

// pickInTurn waits until r's next attempt may go to its site, and returns the upstream for it.
func (g *Gateway) pickInTurn(ctx context.Context, r *request) (*balancer.Candidate, error) {
	client, deadline := r.pacingClient(), time.Now().Add(g.opts.Limits.SiteWait)
	for {
		if err := r.visit.awaitTurn(ctx, client, deadline); err != nil {
			return nil, err
		}
		granted := time.Now()
		m, err := g.pickOrWake(ctx, r)
		if err == nil && r.visit.turn != nil && time.Since(granted) > staleTurn {
			deadline = deadline.Add(time.Since(granted))
			continue
		}
		rest, _ := errors.AsType[balancer.RestingError](err)
		if err == nil {
			rest = balancer.RestingError(r.visit.claim(m)) // another request may have picked m too
		}
		if rest == 0 {
			return m, err
		}
		r.visit.endTurn()
		if err := awaitRest(ctx, time.Duration(rest), deadline); err != nil {
			return nil, err
		}
	}
}

// awaitRest waits for a rest to end, or for the deadline. Past that, it fails with what remains.
func awaitRest(ctx context.Context, rest time.Duration, deadline time.Time) error {
	left := time.Until(deadline)
	if left <= 0 {
		return sitePaused(rest)
	}
	select {
	case <-time.After(min(rest, left)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitOwnTurn waits until a request of the gateway itself may go through m, and reports whether it may.
// The caller must end the turn.
func (g *Gateway) awaitOwnTurn(ctx context.Context, v *visit, t target.Target, m *balancer.Candidate) bool {
	return g.awaitSiteRate(ctx, v, t) == nil &&
		v.awaitTurn(ctx, pacing.Client{}, time.Now().Add(g.opts.Limits.SiteWait)) == nil && v.claim(m) == 0
}

// awaitSiteRate applies Limits.SiteRate, unless the site's rule has a rate.
func (g *Gateway) awaitSiteRate(ctx context.Context, v *visit, t target.Target) error {
	if v.rule.Rate > 0 {
		return nil
	}
	return g.sites.wait(ctx, t)
}
