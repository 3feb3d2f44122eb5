package main

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/worker/hands"
)

// sight is what the sweeps see of Visibility, which may lag or be empty without an error.
type visibility struct {
	*fleet.Client
	hidden    atomic.Pointer[map[string]bool] // UIDs that are not listed as living, though they are
	noLiving  atomic.Bool                     // none is listed as living
	noRunning atomic.Bool                     // none is listed as running
}

// ours asks for the owners of instances.
type faultyOwners struct{ *visibility }

func (o faultyOwners) LivingUIDs(ctx context.Context) (map[string]bool, error) {
	if o.noLiving.Load() {
		return map[string]bool{}, nil
	}
	living, err := o.Client.LivingUIDs(ctx)
	if hidden := o.hidden.Load(); hidden != nil {
		maps.DeleteFunc(living, func(uid string, _ bool) bool { return (*hidden)[uid] })
	}
	return living, err
}

func (o faultyOwners) Owner(ctx context.Context, owner, uid string) (activities.OwnerState, error) {
	return hands.Owners{Client: o.Client}.Owner(ctx, owner, uid)
}

// watched asks for what should be at the backend.
type faultyDriftFleet struct{ *visibility }

func (w faultyDriftFleet) Running(ctx context.Context, provider string) ([]activities.Expected, error) {
	if w.noRunning.Load() {
		return nil, nil
	}
	return hands.Watched{Client: w.Client}.Running(ctx, provider)
}

func (w faultyDriftFleet) Hint(ctx context.Context, e activities.Expected, h activities.Hint) error {
	return hands.Watched{Client: w.Client}.Hint(ctx, e, h)
}

// probed asks for what is to be probed.
type faultyHealthFleet struct{ *visibility }

func (p faultyHealthFleet) Pages(ctx context.Context, size int) ([][]byte, error) {
	if p.noRunning.Load() {
		return nil, nil
	}
	return p.Client.Pages(ctx, size)
}

func (p faultyHealthFleet) Report(ctx context.Context, of v1.Proxy, r activities.HealthReport) error {
	return hands.Probed{Client: p.Client}.Report(ctx, of, r)
}

func (p faultyHealthFleet) Replace(ctx context.Context, f activities.Failing, reason, request string) (asked bool, err error) {
	return hands.Probed{Client: p.Client}.Replace(ctx, f, reason, request)
}

// recorder collects the reports of sweeps and health rounds in order.
type recorder struct {
	mu          sync.Mutex
	gcSweeps    []gcSweep
	driftSweeps []driftSweep
	rounds      []round
	overdue     int // in the current round
}

// check evaluates cond with the recorder locked.
func (d *recorder) check(cond func() bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return cond()
}

// Recorded sweep reports.
type (
	gcSweep struct {
		At    time.Time
		Lag   bool // Visibility omitted some proxies
		Empty bool // Visibility listed no proxies
		activities.SweepReport
	}
	driftSweep struct {
		At time.Time
		activities.DriftReport
	}
)

// round is one health round.
type round struct {
	At      time.Time // completion time
	Overdue int       // proxies that have been unhealthy for longer than replaceAfter
	activities.ProviderHealthNote
}

// These types wrap the production activities and record their reports.
type (
	recordingGC struct {
		*activities.Orphans
		*recorder
		visibility *visibility
	}
	recordingDrift struct {
		*activities.Drift
		*recorder
	}
	recordingHealth struct {
		*activities.Health
		*recorder
		// probeMu is read-locked during a batch, so faults can be switched between batches.
		probeMu *sync.RWMutex
	}
)

func (c *recordingGC) SweepOrphans(ctx context.Context, in activities.SweepInput) (activities.SweepReport, error) {
	lag, empty := c.visibility.hidden.Load() != nil, c.visibility.noLiving.Load()
	r, err := c.Orphans.SweepOrphans(ctx, in)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.gcSweeps = append(c.gcSweeps, gcSweep{time.Now(), lag, empty, r})
	}
	return r, err
}

func (l *recordingDrift) SweepDrift(ctx context.Context, in activities.DriftInput) (activities.DriftReport, error) {
	r, err := l.Drift.SweepDrift(ctx, in)
	if err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.driftSweeps = append(l.driftSweeps, driftSweep{time.Now(), r})
	}
	return r, err
}

func (p *recordingHealth) ProbeBatch(ctx context.Context, pageToken []byte) (activities.BatchReport, error) {
	p.probeMu.RLock()
	defer p.probeMu.RUnlock()
	r, err := p.Health.ProbeBatch(ctx, pageToken)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.overdue += len(r.Failing)
	return r, err
}

func (p *recordingHealth) NoteHealth(ctx context.Context, notes []activities.ProviderHealthNote) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range notes {
		p.rounds = append(p.rounds, round{time.Now(), p.overdue, n})
	}
	p.overdue = 0
	return p.Health.NoteHealth(ctx, notes)
}

// wish is a proxy as its client writes it.
func expectation(name string, spec v1.ProxySpec) v1.Proxy {
	return v1.Proxy{Metadata: v1.Metadata{Namespace: namespace, Name: name}, Spec: spec}
}
