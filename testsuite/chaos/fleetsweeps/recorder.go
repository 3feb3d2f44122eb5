package fleetsweeps

import (
	"context"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/health"
)

// recorder collects the reports of sweeps and health rounds in order.
type recorder struct {
	mu          sync.Mutex
	gcSweeps    []gcSweep
	driftSweeps []driftSweep
	rounds      []round
	overdue     int // in the current round
}

// check evaluates cond with the recorder locked.
func (r *recorder) check(cond func() bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cond()
}

// Recorded sweep reports.
type (
	gcSweep struct {
		At    time.Time
		Lag   bool // Visibility omitted some proxies
		Empty bool // Visibility listed no proxies
		gc.SweepReport
	}
	driftSweep struct {
		At time.Time
		drift.DriftReport
	}
)

// round is one health round.
type round struct {
	At      time.Time // completion time
	Overdue int       // proxies that have been unhealthy for longer than replaceAfter
	health.Summary
}

// These types wrap the production activities and record their reports.
type (
	recordingGC struct {
		*gc.Activities
		*recorder
		visibility *visibilityFaults
	}
	recordingDrift struct {
		*drift.Activities
		*recorder
	}
	recordingHealth struct {
		*health.Activities
		*recorder
		// probeMu is read-locked during a batch, so faults can be switched between batches.
		probeMu *sync.RWMutex
	}
)

func (c *recordingGC) SweepOrphans(ctx context.Context, in gc.Input) (gc.SweepReport, error) {
	lag, empty := c.visibility.hidden.Load() != nil, c.visibility.noOwners.Load()
	r, err := c.Activities.SweepOrphans(ctx, in)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.gcSweeps = append(c.gcSweeps, gcSweep{time.Now(), lag, empty, r})
	}
	return r, err
}

func (d *recordingDrift) SweepDrift(ctx context.Context, in drift.Input) (drift.DriftReport, error) {
	r, err := d.Activities.SweepDrift(ctx, in)
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.driftSweeps = append(d.driftSweeps, driftSweep{time.Now(), r})
	}
	return r, err
}

func (p *recordingHealth) ProbeBatch(ctx context.Context, pageToken []byte) (health.BatchReport, error) {
	p.probeMu.RLock()
	defer p.probeMu.RUnlock()
	r, err := p.Activities.ProbeBatch(ctx, pageToken)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.overdue += len(r.Failing)
	return r, err
}

func (p *recordingHealth) NoteHealth(ctx context.Context, notes []health.Summary) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range notes {
		p.rounds = append(p.rounds, round{time.Now(), p.overdue, n})
	}
	p.overdue = 0
	return p.Activities.NoteHealth(ctx, notes)
}
