// Package fleetsweeps is the "fleet" chaos scenario. It runs an hour of GC, drift sweeps and
// health rounds in two minutes, while instances vanish, proxies refuse requests, workflows are
// terminated, and the provider, the probe target and Visibility fail. The schedules must repair
// every fault and must not delete or replace a working instance.
package fleetsweeps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

const (
	startTimeout   = 2 * time.Minute
	requestTimeout = 2 * time.Minute
	settleTimeout  = time.Minute
)

// suite holds the state of one run.
type suite struct {
	*scenario.Env
	recorder
	probeTarget *probeTarget
	proxyServer *proxyServer
	cloud       *cloud
	visibility  visibilityFaults
	probeMu     sync.RWMutex
	records     []proxyRecord
	observed    observations
	delay       time.Duration // total time by which waiting steps have postponed the plan
}

// Run runs the scenario.
func Run(ctx context.Context, env *scenario.Env) (_ scenario.Report, err error) {
	s := &suite{Env: env, records: make([]proxyRecord, proxies)}
	if s.probeTarget, err = newProbeTarget(ctx); err != nil {
		return scenario.Report{}, err
	}
	defer s.probeTarget.close()
	if s.proxyServer, err = newProxyServer(ctx); err != nil {
		return scenario.Report{}, err
	}
	defer s.proxyServer.close()
	s.cloud = newCloud(s.proxyServer)
	stop, err := scenario.Worker{
		Providers: map[string]providers.Provider{providerName: s.cloud},
		Timing:    timing(), ExtraActivities: s.sweepActivities,
	}.Start(ctx, s.Temporal)
	if err != nil {
		return scenario.Report{}, err
	}
	defer stop()
	for _, phase := range []func(context.Context) error{s.createFleet, s.runPlan, s.observe} {
		if err := phase(ctx); err != nil {
			return scenario.Report{}, err
		}
	}
	bounds := s.observed.Bounds
	s.Logf("expected on an idle machine: drift_p95<=%s health_p95<=%s, orphans deleted within %s",
		bounds.Drift, bounds.Health, bounds.Orphan)
	return newReport(s.observed), nil
}

// createFleet creates the proxies and schedules, and waits until all proxies are healthy.
func (s *suite) createFleet(ctx context.Context) error {
	if err := s.Fleet.EnsureInstallation(ctx); err != nil {
		return err
	}
	err := scenario.ForEach(ctx, proxies, requestTimeout, func(ctx context.Context, n int) error {
		p, err := s.Create(ctx, n, s.spec())
		s.records[n] = proxyRecord{Name: scenario.ProxyName(n), UID: p.Metadata.UID}
		return err
	})
	if err != nil {
		return err
	}
	if err := s.Fleet.EnsureSchedules(ctx, fastSchedules()...); err != nil {
		return err
	}
	s.Logf("created %d proxies", proxies)
	if ok, err := s.waitHealthy(ctx, startTimeout); ok || err != nil {
		return err
	}
	return errors.New("the fleet did not become healthy before the first fault")
}

// runPlan injects the faults and waits for recovery. A failure to recover is left for evaluate.
func (s *suite) runPlan(ctx context.Context) error {
	start := time.Now()
	plan := s.steps()
	slices.SortStableFunc(plan, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	for _, next := range plan {
		if err := sleep.For(ctx, time.Until(start.Add(next.at+s.delay))); err != nil {
			return err
		}
		if err := next.do(ctx); err != nil {
			return fmt.Errorf("step at %s: %w", next.at, err)
		}
	}
	_, err := s.waitHealthy(ctx, settleTimeout)
	return err
}

// waitHealthy waits until all active proxies are healthy and the backend has no other instances.
func (s *suite) waitHealthy(ctx context.Context, timeout time.Duration) (bool, error) {
	return s.Settle(ctx, "all proxies healthy", timeout, func() (bool, error) {
		listed, err := s.Fleet.List(ctx, scenario.Namespace)
		instances, _ := s.cloud.snapshot()
		serving := count(listed, func(p v1.Proxy) bool {
			return p.Status.Phase == v1.PhaseRunning && p.Status.Healthy != nil && *p.Status.Healthy
		})
		active := len(s.records) - count(s.records, proxyRecord.wasTerminated)
		return err == nil && serving == active && len(instances) == active, nil
	})
}

// observe adds the final state and the recorded reports to the observations.
func (s *suite) observe(ctx context.Context) error {
	err := scenario.ForEach(ctx, proxies, requestTimeout, func(ctx context.Context, n int) (err error) {
		p := &s.records[n]
		if p.wasTerminated() {
			return nil
		}
		if p.Proxy, err = s.Fleet.Get(ctx, scenario.Namespace, p.Name); err == nil {
			p.Timeline, err = s.Fleet.Timeline(ctx, scenario.Namespace, p.Name)
		}
		return err
	})
	if err != nil {
		return err
	}
	o := &s.observed
	o.Bounds, o.End, o.Proxies, o.FailedLists = expectedLimits(), time.Now(), s.records, s.cloud.failedLists.Load()
	o.Instances, o.Log = s.cloud.snapshot()
	s.mu.Lock()
	defer s.mu.Unlock()
	o.GCSweeps, o.DriftSweeps, o.Rounds = s.gcSweeps, s.driftSweeps, s.rounds
	return nil
}
