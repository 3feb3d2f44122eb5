package balancer

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

const (
	// maxChecks limits the concurrent checks that requests start, and separately the periodic pings.
	maxChecks       = 64
	maxQueuedChecks = 4 * maxChecks
)

// SiteCheck tests whether an ejected or avoided upstream works again, so that no client's request is
// spent on finding out.
//
// A check follows a request that passed over the upstream and was served by another. The site is
// therefore known to work, the client was allowed to send it through this upstream, and a site that
// is no longer crawled gets no checks.
type SiteCheck struct {
	Candidate   *Candidate
	Destination Destination
	UserAgent   string // of the request, if it was plain HTTP
	WantData    bool   // an open tunnel is not enough
	start       outageCount
}

// checkQueue holds at most one check for each upstream.
type checkQueue chan func(context.Context)

// add never blocks. A later request repeats a check that does not fit.
func (q checkQueue) add(m *Candidate, check func(context.Context)) {
	if queued := m.checking.Swap(true); queued {
		return
	}
	run := func(ctx context.Context) {
		defer m.checking.Store(false)
		check(ctx)
	}
	select {
	case q <- run:
	default:
		m.checking.Store(false)
	}
}

func newCheckGroup() *errgroup.Group {
	group := new(errgroup.Group)
	group.SetLimit(maxChecks)
	return group
}

func (b *Balancer) runChecks(ctx context.Context) {
	running := newCheckGroup()
	defer running.Wait() //nolint:errcheck // checks return no errors
	for {
		select {
		case <-ctx.Done():
			return
		case check := <-b.checks:
			running.Go(func() error {
				check(ctx)
				return nil
			})
		}
	}
}

func (b *Balancer) ejectIfSilent(ctx context.Context, m *Candidate) {
	if !m.IsEjected() && !b.isSpent(m) && b.opts.Prober.IsSilent(ctx, m.Proxy) {
		b.ejectFor(m, upstream.ErrSilent)
	}
}

func (b *Balancer) ejectIfUnreachable(ctx context.Context, m *Candidate) {
	err := b.opts.Prober.Ping(ctx, m.Proxy)
	if err == nil || ctx.Err() != nil {
		return
	}
	if failure := proxyerr.From(err); isUnreachable(failure) {
		b.ejectFor(m, failure)
	}
}

// runCheck spares the site if a ping can tell whether the upstream is back.
func (b *Balancer) runCheck(ctx context.Context, c SiteCheck) {
	m := c.Candidate
	if b.isSpent(m) {
		return
	}
	e := m.ejection.Load()
	var passed bool
	if e != nil && e.unreachable {
		passed = b.opts.Prober.Ping(ctx, m.Proxy) == nil
	} else {
		sent, failure := b.opts.Prober.CheckSite(ctx, c)
		if !sent {
			return
		}
		b.recordSiteCheck(c, failure)
		passed = failure == nil
	}
	if e == nil {
		return
	}
	m.endCheck(e, passed)
	if !passed {
		e.recordFailedCheck(c.start, c.Destination.Site)
	}
}

func (b *Balancer) recordSiteCheck(c SiteCheck, failure *proxyerr.Error) {
	m, d := c.Candidate, c.Destination
	if failure == nil {
		m.succeed(d.Site)
		confirmed := b.health.recordSuccess(d, m, proof{connects: true, carriesData: d.Plain || c.WantData})
		b.blame(d, confirmed)
		return
	}
	b.health.recordFailedCheck(d, m.Proxy)
	if isOwnFault(m, d, failure) {
		b.ejectFor(m, failure)
	}
}

// pingEjected pings the unreachable upstreams whose backoff has ended, or for which a request waits. That needs no
// traffic. next and the result are as for startPings.
func (b *Balancer) pingEjected(ctx context.Context, running *errgroup.Group, awaited []groupKey, next int) int {
	return startPings(running, b.inventory.current().candidates, next, func(m *Candidate) func() {
		e := m.ejection.Load()
		if e == nil || !e.unreachable || b.isSpent(m) {
			return nil
		}
		if !m.backoffDue() && !isAwaited(m, awaited) {
			return nil
		}
		return func() {
			err := b.opts.Prober.Ping(ctx, m.Proxy)
			if err != nil && isUnreachable(proxyerr.From(err)) {
				e.failure.Store(proxyerr.From(err))
			}
			m.endCheck(e, err == nil)
		}
	})
}

// pingUnhealthy asks the fleet to probe an unhealthy proxy for which a request waits, as soon as that answers a ping.
// It would otherwise stay out of service until the next health round.
func (b *Balancer) pingUnhealthy(ctx context.Context, running *errgroup.Group, awaited []groupKey, next int) int {
	return startPings(running, b.inventory.current().unhealthy, next, func(m *Candidate) func() {
		if !isAwaited(m, awaited) || m.lastProbe.Within(awaitedProbeCooldown) || b.isSpent(m) {
			return nil
		}
		return func() {
			if err := b.opts.Prober.Ping(ctx, m.Proxy); err == nil {
				b.probes.addNow(m)
			}
		}
	})
}

// startPings starts at most maxChecks pings, from index next of candidates, and returns where to go on. pingOf returns
// nil for a candidate that needs none.
func startPings(running *errgroup.Group, candidates []*Candidate, next int, pingOf func(*Candidate) func()) int {
	for end, started := next+len(candidates), 0; next < end && started < maxChecks; next++ {
		m := candidates[next%len(candidates)]
		ping := pingOf(m)
		if ping == nil {
			continue
		}
		if queued := m.checking.Swap(true); queued {
			continue
		}

		hasRoom := running.TryGo(func() error {
			defer m.checking.Store(false)
			ping()
			return nil
		})
		if !hasRoom {
			m.checking.Store(false)
			break
		}
		started++
	}
	return next % max(len(candidates), 1)
}
