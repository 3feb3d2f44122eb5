package main

import (
	"context"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// stepTimeout limits a step's Temporal calls and waits.
	stepTimeout          = time.Minute
	recorderPollInterval = 100 * time.Millisecond
)

// terminate terminates one batch of workflows, starting at index from, and orphans their
// instances.
func (w *suite) terminate(ctx context.Context, from int) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for i := from; i < from+terminations/2; i++ {
		l := &w.records[terminated.at(i)]
		l.Terminated = time.Now()
		if err := w.temporal.TerminateWorkflow(ctx, proxy.WorkflowID(namespace, l.Name), "", "planned"); err != nil {
			return err
		}
	}
	w.logf("terminated %d workflows", terminations/2)
	return nil
}

// hide sets whether Visibility omits the proxies in the invisible range.
func (w *suite) hide(on bool) {
	if !on {
		w.visibility.hidden.Store(nil)
		return
	}
	hidden := map[string]bool{}
	for i := range invisible.count {
		hidden[w.records[invisible.at(i)].UID] = true
	}
	w.visibility.hidden.Store(&hidden)
}

// refuse returns a function that makes the given proxies of the refusing range deny every
// request.
func (w *suite) refuse(indexes ...int) func() {
	return func() {
		for _, i := range indexes {
			w.startRefusing(w.records[refusing.at(i)].UID)
		}
	}
}

// startRefusing makes a proxy's instance deny every request and records the refusal.
func (w *suite) startRefusing(uid string) {
	for _, i := range w.cloud.instancesOf(uid) {
		w.observed.Refusals = append(w.observed.Refusals, refusal{UID: uid, IP: i.IP, span: span{From: time.Now()}})
		w.proxyServer.refuse(true, i.IP)
	}
}

func (w *suite) targetDown() {
	w.observed.TargetDown.From = time.Now()
	w.probeTarget.down()
	w.logf("probe target is down")
}

func (w *suite) targetUp(ctx context.Context) error {
	w.logf("probe target is up")
	defer func() { w.observed.TargetDown.To = time.Now() }()
	return w.probeTarget.up(ctx)
}

// startOutage fails every provider call and signals some proxies to poll their instances.
func (w *suite) startOutage(ctx context.Context) error {
	w.logf("provider is down")
	w.observed.ProviderOutage.From = time.Now()
	w.cloud.backend.Break(providers.ErrTransient)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for i := range hinted.count {
		p := w.records[hinted.at(i)]
		err := w.temporal.SignalWorkflow(ctx, proxy.WorkflowID(namespace, p.Name), "", proxy.SignalHint, proxy.Hint{})
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *suite) endOutage() {
	w.logf("provider is up")
	w.cloud.backend.Heal()
	w.observed.ProviderOutage.To = time.Now()
}

// startMassFailure makes most proxies refuse. It waits for the current probe batch, which would
// otherwise see too few failures to open the breaker.
func (w *suite) startMassFailure() {
	w.probeMu.Lock()
	defer w.probeMu.Unlock()
	w.observed.MassFailure.From = time.Now()
	for i := range massRefusing.count {
		w.startRefusing(w.records[massRefusing.at(i)].UID)
	}
	w.logf("%d proxies are refusing requests", massRefusing.count)
}

func (w *suite) endMassFailure() {
	w.probeMu.Lock()
	defer w.probeMu.Unlock()
	w.observed.MassFailure.To = time.Now()
	for i := range w.observed.Refusals {
		if r := &w.observed.Refusals[i]; !r.From.Before(w.observed.MassFailure.From) {
			r.To = w.observed.MassFailure.To
			w.proxyServer.refuse(false, r.IP)
		}
	}
	w.logf("mass failure ended")
}

// emptyInventory empties the provider's listing until a drift sweep has seen it.
func (w *suite) emptyInventory(ctx context.Context) error {
	w.logf("provider listing is empty")
	w.cloud.listEmpty.Store(true)
	defer w.cloud.listEmpty.Store(false)
	return w.waitForDriftSweep(ctx, driftSweep.allMissing)
}

// emptyVisibility hides all running proxies until a drift sweep has seen that.
func (w *suite) emptyVisibility(ctx context.Context) error {
	w.logf("Visibility shows no running proxy")
	w.visibility.noRunning.Store(true)
	defer w.visibility.noRunning.Store(false)
	return w.waitForDriftSweep(ctx, driftSweep.noneRunning)
}

// waitForDriftSweep waits for a matching sweep.
func (w *suite) waitForDriftSweep(ctx context.Context, match func(driftSweep) bool) error {
	return w.until(func() bool { return slices.ContainsFunc(w.driftSweeps, match) })(ctx)
}

// until returns a step that waits for seen and postpones the later steps, so that a fault lasts
// until the fleet has observed it. seen is called with the recorder locked. A timeout is left
// for coverageGaps to report.
func (w *suite) until(seen func() bool) func(context.Context) error {
	return func(ctx context.Context) error {
		start := time.Now()
		defer func() { w.delay += time.Since(start) }()
		for !w.check(seen) && time.Since(start) < stepTimeout {
			if err := pause(ctx, recorderPollInterval); err != nil {
				return err
			}
		}
		return nil
	}
}

func (w *suite) sawTargetDown() bool { return count(w.rounds, w.observed.missedTarget) >= 3 }

func (w *suite) sawProviderOut() bool { return w.cloud.failedLists.Load() >= 3 }

func (w *suite) sawBreaker() bool { return slices.ContainsFunc(w.rounds, round.blocked) }

func (w *suite) sawLag() bool {
	return slices.ContainsFunc(w.gcSweeps, func(s gcSweep) bool { return s.Lag })
}

func (w *suite) sawNoLiving() bool {
	return slices.ContainsFunc(w.gcSweeps, func(s gcSweep) bool { return s.Empty })
}
