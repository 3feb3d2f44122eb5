package memory

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
	"github.com/egressfleet/egressfleet/workflows/health"
)

const (
	// probedSize is the fleet that must fit maxRSS with probes. The search for the largest one starts there.
	probedSize = 3000

	fullStep, shortStep = 1000, 10

	figureLargest    = "largest fleet that fits"
	figureLargestRSS = "peak RSS of that fleet"
	figureLastRSS    = "peak RSS of the last fleet tried"
)

// Probes returns the benchmark of Part with a probe of every proxy each minute. It also finds the largest fleet that
// fits the memory limit.
func Probes() runner.Part {
	part := Part()
	part.Name = "memory-probes"
	part.Description = "the worker's peak RSS and CPU use with proxies that it probes, and the largest fleet that fits"
	part.Size = probedSize
	part.Figures = append(part.Figures,
		runner.Figure{Name: figureLargest, Unit: "proxies"},
		runner.Figure{Name: figureLargestRSS, Unit: "MiB"},
		runner.Figure{Name: figureLastRSS, Unit: "MiB"},
	)
	part.Open = openProbed
	return part
}

func openProbed(ctx context.Context, c runner.Config) (runner.Fixture, error) {
	farm, err := proxyfarm.Open(ctx)
	if err != nil {
		return runner.Fixture{}, err
	}
	fx, err := open(ctx, c, farm)
	if err != nil {
		return runner.Fixture{}, err
	}
	step := fullStep
	maxSize := c.Size // a size that the user has chosen is measured alone
	switch {
	case c.Short:
		step = shortStep
		maxSize = c.Size + shortStep
	case c.Size == probedSize:
		maxSize = fullSize
	}
	run := func(ctx context.Context, _ int) (runner.Samples, error) {
		if fx.size != c.Size {
			return nil, errors.New("the fleet grows during a run, so it cannot be measured twice; use RUNS=1")
		}
		return fx.findLargest(ctx, step, maxSize)
	}
	return runner.Fixture{Run: run, Close: fx.close}, nil
}

// findLargest measures the fleet. It then adds step proxies and measures again, until the fleet no longer fits or has
// reached maxSize.
func (fx *fixture) findLargest(ctx context.Context, step, maxSize int) (runner.Samples, error) {
	samples, err := fx.run(ctx, 0)
	if err != nil {
		return nil, err
	}
	samples[figureLargest] = runner.Sample{}
	samples[figureLargestRSS] = runner.Sample{}
	peak := samples[figureRSS]
	for peak.Value <= maxRSS {
		samples[figureLargest] = runner.Sample{Value: float64(fx.size)}
		samples[figureLargestRSS] = peak
		if fx.size >= maxSize {
			break
		}
		if err := fx.grow(ctx, fx.size+step); err != nil {
			return nil, err
		}
		larger, err := fx.run(ctx, 0)
		if err != nil {
			return nil, err
		}
		peak = larger[figureRSS]
	}
	samples[figureLastRSS] = peak
	return samples, nil
}

// openProxies starts a proxy on loopback for each instance that a fleet of size adds.
func (fx *fixture) openProxies(size int) error {
	for n := fx.size; n < size; n++ {
		address := netip.AddrPortFrom(workerproc.InstanceIP(n), uint16(fx.spec.Port)) //nolint:gosec // a port
		if err := fx.farm.OpenInstance(address, func() {}); err != nil {
			return err
		}
	}
	return nil
}

// checkPassed returns an error if probes are on and a proxy did not pass. A probe that fails before its TLS
// handshake takes less memory, and would flatter the figure.
func (fx *fixture) checkPassed(round health.Result) error {
	passed := 0
	for _, p := range round.Providers {
		passed += p.Tally.Passed
	}
	if fx.farm != nil && passed != fx.size {
		return fmt.Errorf("%d of %d proxies passed their probe: %v", passed, fx.size, round.Reasons)
	}
	return nil
}
