package pool

import (
	"context"
	"errors"
	"strconv"

	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

// fixture is a fleet with production timing and an instant backend, whose instances pass probes.
type fixture struct {
	*livefleet.Fleet

	size        int
	backend     *fake.Provider
	metricsPort int
	pool        v1.Pool // set by applyPool
}

// withFixture calls measure with an empty fleet.
func withFixture(ctx context.Context, size int, measure func(context.Context, *fixture) error) (err error) {
	farm, err := proxyfarm.Open(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, farm.Close()) }()
	fx := &fixture{size: size, backend: fake.New(livefleet.Provider, fake.WithInstallation(livefleet.Installation))}
	if fx.metricsPort, err = ports.Take(); err != nil {
		return err
	}
	fx.Fleet, err = livefleet.Open(ctx, livefleet.Options{
		Backends: map[string]providers.Provider{livefleet.Provider: fx.backend},
		Timing:   livefleet.ProductionTiming(), Worker: livefleet.ProductionOptions(), FirstProbe: true,
		Health: &health.Activities{
			Prober:   &probe.Prober{Dial: farm.DialInstance},
			TargetOf: func(string) probe.Target { return farm.Target },
		},
		Server: []string{"--metrics-port", strconv.Itoa(fx.metricsPort)},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fx.Close()) }()
	return measure(ctx, fx)
}
