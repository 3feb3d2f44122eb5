package balancer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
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
func (b *Balancer) probeList(ctx context.Context) {
	if b.opts.List == nil || b.opts.HealthTarget == "" {
		return
	}
	var batches sync.WaitGroup
	defer batches.Wait()
	next := 0
	timing.Every(ctx, time.Second, func() {
		if b.budgetRefusal(staticProvider) != nil { // the vendor bills probes too
			return
		}
		var batch []*Candidate
		if batch, next = dueEntries(b.inventory.current().listed, next); len(batch) > 0 {
			batches.Go(func() { b.probeEntries(ctx, batch) })
		}
	})
}

// dueEntries returns the entries to probe now, from index next, and where to go on.
func dueEntries(entries []*Candidate, next int) ([]*Candidate, int) {
	var batch []*Candidate
	for end := next + len(entries); next < end && len(batch) < listProbesPerSecond; next++ {
		m := entries[next%len(entries)]
		if !m.RespondedWithin(listProbeInterval) && !m.lastProbe.Within(listProbeInterval) {
			m.lastProbe.Touch()
			batch = append(batch, m)
		}
	}
	return batch, next % max(len(entries), 1)
}

// probeEntries probes a batch at once. An entry that works but does not reach the target is ejected
// only if another in the batch does reach it, so that an outage of the target ejects nothing.
func (b *Balancer) probeEntries(ctx context.Context, batch []*Candidate) {
	failures := make([]*proxyerr.Error, len(batch))
	var probes sync.WaitGroup
	for i, m := range batch {
		probes.Go(func() { failures[i] = b.opts.Prober.OpenTunnel(ctx, m.Proxy, b.opts.HealthTarget) })
	}
	probes.Wait()
	if ctx.Err() != nil {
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
		case failure.Fault == proxyerr.FaultUpstream:
			b.ejectFor(m, failure)
		case failure.Fault != proxyerr.FaultNone && targetWorks:
			b.eject(m, new(ejection), "it does not reach health.target: "+failure.Details)
		}
	}
}
