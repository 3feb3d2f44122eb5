package fleetsweeps

import (
	"context"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// stepTimeout limits a step's Temporal calls and waits.
	stepTimeout          = time.Minute
	recorderPollInterval = 100 * time.Millisecond
)

// terminate terminates one batch of workflows, starting at index from, and orphans their
// instances.
func (s *suite) terminate(ctx context.Context, from int) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for i := from; i < from+terminations/2; i++ {
		p := &s.records[terminated.at(i)]
		p.Terminated = time.Now()
		if err := s.Temporal.TerminateWorkflow(ctx, proxy.WorkflowID(scenario.Namespace, p.Name), "", "planned"); err != nil {
			return err
		}
	}
	s.Logf("terminated %d workflows", terminations/2)
	return nil
}

// hide sets whether Visibility omits the proxies in the invisible range.
func (s *suite) hide(on bool) {
	if !on {
		s.visibility.hidden.Store(nil)
		return
	}
	hidden := map[string]bool{}
	for i := range invisible.count {
		hidden[s.records[invisible.at(i)].UID] = true
	}
	s.visibility.hidden.Store(&hidden)
}

// refuse returns a function that makes the given proxies of the refusing range deny every
// request.
func (s *suite) refuse(indexes ...int) func() {
	return func() {
		for _, i := range indexes {
			s.startRefusing(s.records[refusing.at(i)].UID)
		}
	}
}

// startRefusing makes a proxy's instance deny every request and records the refusal.
func (s *suite) startRefusing(uid string) {
	for _, i := range s.cloud.instancesOf(uid) {
		s.observed.Refusals = append(s.observed.Refusals, refusal{UID: uid, IP: i.IP, span: span{From: time.Now()}})
		s.proxyServer.refuse(true, i.IP)
	}
}

func (s *suite) targetDown() {
	s.observed.TargetDown.From = time.Now()
	s.probeTarget.down()
	s.Logf("probe target is down")
}

func (s *suite) targetUp(ctx context.Context) error {
	s.Logf("probe target is up")
	defer func() { s.observed.TargetDown.To = time.Now() }()
	return s.probeTarget.up(ctx)
}

// startOutage fails every provider call and signals some proxies to poll their instances.
func (s *suite) startOutage(ctx context.Context) error {
	s.Logf("provider is down")
	s.observed.ProviderOutage.From = time.Now()
	s.cloud.backend.Break(providers.ErrTransient)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for i := range hinted.count {
		p := s.records[hinted.at(i)]
		id := proxy.WorkflowID(scenario.Namespace, p.Name)
		err := s.Temporal.SignalWorkflow(ctx, id, "", proxy.SignalHint, proxy.Hint{})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *suite) endOutage() {
	s.Logf("provider is up")
	s.cloud.backend.Heal()
	s.observed.ProviderOutage.To = time.Now()
}

// startMassFailure makes most proxies refuse. It waits for the current probe batch, which would
// otherwise see too few failures to open the breaker.
func (s *suite) startMassFailure() {
	s.probeMu.Lock()
	defer s.probeMu.Unlock()
	s.observed.MassFailure.From = time.Now()
	for i := range massRefusing.count {
		s.startRefusing(s.records[massRefusing.at(i)].UID)
	}
	s.Logf("%d proxies are refusing requests", massRefusing.count)
}

func (s *suite) endMassFailure() {
	s.probeMu.Lock()
	defer s.probeMu.Unlock()
	s.observed.MassFailure.To = time.Now()
	for i := range s.observed.Refusals {
		if r := &s.observed.Refusals[i]; !r.From.Before(s.observed.MassFailure.From) {
			r.To = s.observed.MassFailure.To
			s.proxyServer.refuse(false, r.IP)
		}
	}
	s.Logf("mass failure ended")
}

// emptyInventory empties the provider's listing until a drift sweep has seen it.
func (s *suite) emptyInventory(ctx context.Context) error {
	s.Logf("provider listing is empty")
	s.cloud.listEmpty.Store(true)
	defer s.cloud.listEmpty.Store(false)
	return s.waitForDriftSweep(ctx, driftSweep.allMissing)
}

// emptyVisibility hides all running proxies until a drift sweep has seen that.
func (s *suite) emptyVisibility(ctx context.Context) error {
	s.Logf("Visibility shows no running proxy")
	s.visibility.noRunning.Store(true)
	defer s.visibility.noRunning.Store(false)
	return s.waitForDriftSweep(ctx, driftSweep.noneRunning)
}

// waitForDriftSweep waits for a matching sweep.
func (s *suite) waitForDriftSweep(ctx context.Context, match func(driftSweep) bool) error {
	return s.until(func() bool { return slices.ContainsFunc(s.driftSweeps, match) })(ctx)
}

// until returns a step that waits for seen and postpones the later steps, so that a fault lasts
// until the fleet has observed it. seen is called with the recorder locked. A timeout is left
// for coverageGaps to report.
func (s *suite) until(seen func() bool) func(context.Context) error {
	return func(ctx context.Context) error {
		start := time.Now()
		defer func() { s.delay += time.Since(start) }()
		for !s.check(seen) && time.Since(start) < stepTimeout {
			if err := sleep.For(ctx, recorderPollInterval); err != nil {
				return err
			}
		}
		return nil
	}
}

func (s *suite) sawTargetDown() bool { return count(s.rounds, s.observed.missedTarget) >= 3 }

func (s *suite) sawProviderOut() bool { return s.cloud.failedLists.Load() >= 3 }

func (s *suite) sawBreaker() bool { return slices.ContainsFunc(s.rounds, round.blocked) }

func (s *suite) sawLag() bool {
	return slices.ContainsFunc(s.gcSweeps, func(sweep gcSweep) bool { return sweep.Lag })
}

func (s *suite) sawNoOwners() bool {
	return slices.ContainsFunc(s.gcSweeps, func(sweep gcSweep) bool { return sweep.Empty })
}
