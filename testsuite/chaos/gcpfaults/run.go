// Package gcpfaults is the "gcp" chaos scenario. Two workers manage 200 proxies with the real
// gcp provider, while gcefake injects late failures, stockouts, rate limits, delays, lost
// responses and false 404s. No instance may be duplicated and no resource may leak.
package gcpfaults

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

const (
	proxies   = 200
	replaced  = 60 // proxies replaced during the fault phase
	preempted = 20 // instances
	seed      = 7

	faultPhase       = 40 * time.Second
	stockoutDuration = 12 * time.Second // for each of two zones in turn
	// settleTimeout exceeds the two minutes after which the workflow repeats a delete that was
	// accepted but did not complete.
	settleTimeout = 3 * time.Minute
)

// pace runs the fake Compute Engine about 60 times faster than the real one.
func pace() gcefake.Pace {
	return gcefake.Pace{
		Pending: 100 * time.Millisecond, Running: 500 * time.Millisecond, Provisioning: 200 * time.Millisecond,
		Staging: 600 * time.Millisecond, Address: 300 * time.Millisecond, Stopping: 500 * time.Millisecond,
		Deprovisioning: 300 * time.Millisecond, GetLag: 300 * time.Millisecond, ListLag: time.Second,
	}
}

// suite holds the state of one run.
type suite struct {
	*scenario.Env
	cloud     *gcefake.Server
	address   string
	injector  *injector
	unsettled []string
}

// Run runs the scenario.
func Run(ctx context.Context, env *scenario.Env) (_ scenario.Report, err error) {
	s := &suite{Env: env, cloud: gcefake.New(gcefake.Options{Pace: pace()}), injector: newInjector(seed)}
	if s.address, err = scenario.Serve(ctx, "tcp", "127.0.0.1:0", s.cloud); err != nil {
		return scenario.Report{}, err
	}
	for n := range workers {
		stop, err := s.startWorker(ctx, n)
		if err != nil {
			return scenario.Report{}, err
		}
		defer stop()
	}
	if err := s.runPhases(ctx); err != nil {
		return scenario.Report{}, err
	}
	s.Logf("injected: %s", s.injector)
	return evaluate(s.observe()).report(s.injector.missing()), nil
}

// runPhases creates and replaces proxies during one fault phase, waits for them to recover, and
// deletes them during a second one.
func (s *suite) runPhases(ctx context.Context) error {
	if err := s.Fleet.EnsureInstallation(ctx); err != nil {
		return err
	}
	s.injector.install(s.cloud)
	deadline := time.Now().Add(faultPhase)
	if err := scenario.ForEach(ctx, proxies, settleTimeout, s.createProxy); err != nil {
		return err
	}
	s.Logf("created %d proxies", proxies)
	if err := s.disruptZones(ctx, deadline); err != nil {
		return err
	}
	s.cloud.Heal()
	s.Logf("first fault phase ended")
	if err := s.waitFor(ctx, "all proxies running", s.notServing); err != nil {
		return err
	}
	s.cloud.DeleteStorm(2, 2)
	s.injector.install(s.cloud)
	if err := scenario.ForEach(ctx, proxies, settleTimeout, s.removeProxy); err != nil {
		return err
	}
	if err := sleep.For(ctx, faultPhase/4); err != nil {
		return err
	}
	s.cloud.Heal()
	s.Logf("second fault phase ended")
	return s.waitFor(ctx, "all proxies deleted", s.remaining)
}

// disruptZones injects stockouts, replacements and preemptions.
func (s *suite) disruptZones(ctx context.Context, deadline time.Time) error {
	restore := s.cloud.Zone(region + "-a").Stockout(gcefake.SoldOutLate)
	if err := scenario.ForEach(ctx, replaced, settleTimeout, s.replaceProxy); err != nil {
		return err
	}
	if err := sleep.For(ctx, stockoutDuration); err != nil {
		return err
	}
	restore()
	defer s.cloud.Zone(region + "-b").Stockout(gcefake.SoldOutAtOnce)()
	s.preempt()
	return sleep.For(ctx, max(stockoutDuration, time.Until(deadline)))
}

func (s *suite) createProxy(ctx context.Context, n int) error {
	_, err := s.Create(ctx, n, v1.ProxySpec{Provider: providerName, Port: 3128, Placement: v1.Placement{Region: region}})
	return err
}

func (s *suite) replaceProxy(ctx context.Context, n int) error {
	name := scenario.ProxyName(n)
	_, err := s.Fleet.Replace(ctx, scenario.Namespace, name, "chaos", fleet.Request{ID: "replace-" + name})
	if errors.Is(err, fleet.ErrConflict) {
		return nil // the proxy has no instance to replace yet
	}
	return err
}

func (s *suite) removeProxy(ctx context.Context, n int) error {
	_, err := s.Fleet.Delete(ctx, scenario.Namespace, scenario.ProxyName(n), "chaos", fleet.Request{})
	if errors.Is(err, fleet.ErrNotFound) {
		return nil // an earlier attempt succeeded
	}
	return err
}

// zoneOf returns the zone name in a zone URL.
func zoneOf(link string) string { return link[strings.LastIndexByte(link, '/')+1:] }
