// Package gatewayfaults is the "gateway" chaos scenario. Requests flow through the gateway and 20
// local proxies while proxies are replaced, deleted, killed and frozen, and while Temporal is down.
// Only requests inside a killed or frozen proxy may fail. Meanwhile, half of a second gateway's exits
// fail one site.
package gatewayfaults

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/chaos/gatewayenv"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

const (
	proxies     = 20
	replaced    = 8
	deleted     = 4
	minRequests = 20000
	// otherPhases is roughly how long traffic flows outside the outage. It only sets the rate.
	otherPhases = 70 * time.Second
)

type suite struct {
	*gatewayenv.Env
	outage, drain time.Duration
}

// Scenario returns the scenario.
func Scenario() scenario.Scenario {
	s := new(suite)
	return scenario.Scenario{Run: s.run, RestartsServer: true, Flags: func(flags *flag.FlagSet) {
		flags.DurationVar(&s.outage, "outage", 2*time.Minute, "how long Temporal is down")
		flags.DurationVar(&s.drain, "drain", 15*time.Second, "the proxies' drainTimeout; with 0, the run must fail")
	}}
}

func (s *suite) run(ctx context.Context, base *scenario.Env) (_ scenario.Report, err error) {
	if s.Env, err = gatewayenv.Start(ctx, base); err != nil {
		return scenario.Report{}, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	for _, phase := range []func(context.Context) error{
		s.create, s.replaceAndDelete, s.killAndFreeze, s.stopTemporal, s.deleteAll, s.StopSiteFaults,
	} {
		if err := phase(ctx); err != nil {
			return scenario.Report{}, err
		}
	}
	return s.Finish(ctx, "gateway", gatewayenv.Replaced, gatewayenv.Deleted, gatewayenv.Killed, gatewayenv.Frozen)
}

func (s *suite) create(ctx context.Context) error {
	if err := scenario.ForEach(ctx, proxies, gatewayenv.SettleTimeout, func(ctx context.Context, n int) error {
		_, err := s.Create(ctx, n, s.Spec(s.drain))
		return err
	}); err != nil {
		return err
	}
	if err := s.WaitServing(ctx, proxies); err != nil {
		return err
	}
	if err := s.StartSiteFaults(ctx); err != nil {
		return err
	}
	return s.StartTraffic(ctx, "namespace-"+scenario.Namespace, minRequests/(otherPhases+s.outage).Seconds())
}

// victim returns a proxy on which a slow response has just started.
func (s *suite) victim(ctx context.Context) (v1.Proxy, error) {
	all, err := s.Fleet.List(ctx, scenario.Namespace)
	if err != nil {
		return v1.Proxy{}, err
	}
	return s.Victim(ctx, all)
}

func (s *suite) replaceAndDelete(ctx context.Context) error {
	for n := range deleted + replaced {
		p, err := s.victim(ctx)
		if err != nil {
			return err
		}
		kind, change := gatewayenv.Replaced, s.replaceProxy
		if n < deleted {
			kind, change = gatewayenv.Deleted, s.deleteProxy
		}
		s.Record(kind, p)
		if err := scenario.ForEach(ctx, 1, gatewayenv.SettleTimeout, func(ctx context.Context, _ int) error {
			return change(ctx, p)
		}); err != nil {
			return err
		}
	}
	return s.WaitServing(ctx, proxies-deleted)
}

func (s *suite) killAndFreeze(ctx context.Context) error {
	p, err := s.victim(ctx)
	if err != nil {
		return err
	}
	if err := s.Kill(p); err != nil {
		return err
	}
	if p, err = s.victim(ctx); err != nil {
		return err
	}
	if err := s.Freeze(ctx, p); err != nil {
		return err
	}
	return s.WaitServing(ctx, proxies-deleted)
}

// stopTemporal also kills a proxy, which the gateway must then avoid without the fleet's help.
func (s *suite) stopTemporal(ctx context.Context) error {
	p, err := s.victim(ctx)
	if err != nil {
		return err
	}
	s.Logf("killing Temporal for %s", s.outage)
	before := s.Sent()
	if err := errors.Join(s.Server.Stop(os.Kill), s.Kill(p), sleep.For(ctx, s.outage)); err != nil {
		return err
	}
	if err := s.WaitFor(ctx, "gateway ready with a stale view", func() error {
		stale, err := s.Gateway.Metrics(ctx, "egressfleet_gateway_view_stale")
		if err == nil && stale[0] != 1 {
			return errors.New("the view is not reported as stale")
		}
		return errors.Join(err, s.Gateway.Ready(ctx))
	}); err != nil {
		return err
	}
	s.Logf("restarting Temporal after %d requests", s.Sent()-before)
	if err := s.Server.Start(ctx); err != nil {
		return err
	}
	return s.WaitServing(ctx, proxies-deleted)
}

func (s *suite) deleteAll(ctx context.Context) error {
	if err := s.WaitFor(ctx, "enough requests sent", func() error {
		if sent := s.Sent(); sent < minRequests {
			return fmt.Errorf("%d of %d", sent, minRequests)
		}
		return nil
	}); err != nil {
		return err
	}
	s.StopTraffic()
	all, err := s.Fleet.List(ctx, scenario.Namespace)
	if err != nil {
		return err
	}
	return scenario.ForEach(ctx, len(all), gatewayenv.SettleTimeout, func(ctx context.Context, n int) error {
		return s.deleteProxy(ctx, all[n])
	})
}

func (s *suite) replaceProxy(ctx context.Context, p v1.Proxy) error {
	request := fleet.Request{ID: fmt.Sprint("replace-", p.Status.Replacements)}
	_, err := s.Fleet.Replace(ctx, scenario.Namespace, p.Metadata.Name, "chaos", request)
	return err
}

func (s *suite) deleteProxy(ctx context.Context, p v1.Proxy) error {
	_, err := s.Fleet.Delete(ctx, scenario.Namespace, p.Metadata.Name, "chaos", fleet.Request{})
	if errors.Is(err, fleet.ErrNotFound) {
		return nil // an earlier attempt succeeded
	}
	return err
}
