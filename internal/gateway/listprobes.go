package gateway

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// listProbesPerSecond bounds the load on the health target, and the vendor's bill.
	listProbesPerSecond = 10
	// listProbeInterval is the least time between two probes of an entry, and between a response of the
	// entry and a probe.
	listProbeInterval = 5 * time.Minute
)

// probeList opens a tunnel to the health target through each list entry in turn, so that dead entries
// are ejected before a request meets them.
func (g *Gateway) probeList(ctx context.Context) {
	if g.opts.List == nil || g.opts.HealthTarget == "" {
		return
	}
	var batches sync.WaitGroup
	defer batches.Wait()
	next := 0
	every(ctx, time.Second, func() {
		var batch []*member
		if batch, next = dueEntries(g.inventory.current().listed, next); len(batch) > 0 {
			batches.Go(func() { g.probeEntries(ctx, batch) })
		}
	})
}

// dueEntries returns the entries to probe now, from index next, and where to go on.
func dueEntries(entries []*member, next int) ([]*member, int) {
	var batch []*member
	for end := next + len(entries); next < end && len(batch) < listProbesPerSecond; next++ {
		m := entries[next%len(entries)]
		if !m.lastResponse.within(listProbeInterval) && !m.lastProbe.within(listProbeInterval) {
			m.lastProbe.touch()
			batch = append(batch, m)
		}
	}
	return batch, next % max(len(entries), 1)
}

// probeEntries probes a batch at once. An entry that works but does not reach the target is ejected
// only if another in the batch does reach it, so that an outage of the target ejects nothing.
func (g *Gateway) probeEntries(ctx context.Context, batch []*member) {
	failures := make([]*proxyError, len(batch))
	var probes sync.WaitGroup
	for i, m := range batch {
		probes.Go(func() { failures[i] = g.probeEntry(ctx, m) })
	}
	if probes.Wait(); ctx.Err() != nil {
		return
	}
	targetWorks := slices.Contains(failures, nil)
	for i, m := range batch {
		switch failure := failures[i]; {
		case failure == nil:
			// The target says nothing about sites that requests have failed.
			if e := m.ejection.Load(); e != nil && e.sites == nil {
				m.endCheck(e, true)
			}
		case failure.fault == faultUpstream:
			g.ejectFor(m, failure)
		case failure.fault != faultNone && targetWorks:
			g.eject(m, new(ejection), "it does not reach health.target: "+failure.details)
		}
	}
}

func (g *Gateway) probeEntry(ctx context.Context, m *member) *proxyError {
	ctx, cancel := context.WithCancel(ctx) // releases the watchdog's context
	defer cancel()
	return g.attempt(ctx, new(request), m.upstream, func(ctx context.Context, u *upstream, l login) error {
		return g.dialer.testTunnel(ctx, u, l, g.opts.HealthTarget)
	})
}
