// Package scale measures one large installation of the release binary on a server with Temporal's
// production Visibility limit: a worker, three gateways and two APIs, with five Pools rotating.
package scale

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	// maxViewAge is the least age at which a view counts as stale, and maxDrainDelay the time in which
	// a drain must reach every gateway. Both are in seconds.
	maxViewAge, maxDrainDelay = 10, 10

	// restFor includes a health round.
	restFor, shortRestFor = time.Minute, 5 * time.Second
)

// The phases whose load is reported.
const (
	atRest   = "at rest"
	rotating = "rotating"
)

// Part returns the benchmark. Its size is the number of proxies.
func Part() runner.Part {
	figures := []runner.Figure{
		{Name: "oldest view", Unit: "s", Limit: runner.AtMost(maxViewAge)},
		{Name: "failed refreshes", Unit: "refreshes", Limit: runner.AtMost(0)},
		{Name: "drain to last use", Unit: "s", Limit: runner.AtMost(maxDrainDelay)},
		{Name: "Pools ready", Unit: "s"},
		{Name: "rotation", Unit: "s"},
		{Name: "cold start", Unit: "s"},
	}
	return runner.Part{
		Name: "scale", Description: "Visibility calls, view age and drain delay of 100 Pools, three gateways and two APIs",
		Size: 5000, ShortSize: 50, Runs: 1, Figures: append(figures, loadFigures()...),
		Open: func(_ context.Context, c runner.Config) (runner.Fixture, error) {
			return runner.Fixture{Run: func(ctx context.Context, _ int) (runner.Samples, error) { return run(ctx, c) }}, nil
		},
	}
}

func run(ctx context.Context, c runner.Config) (_ runner.Samples, err error) {
	fx, err := open(ctx, c)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, fx.close()) }()
	ready, err := runner.Timed(func() error { return fx.createPools(ctx) })
	if err != nil {
		return nil, fmt.Errorf("creating the Pools: %w", err)
	}
	coldStart, err := runner.Timed(func() error { return fx.startViews(ctx) })
	if err != nil {
		return nil, fmt.Errorf("starting the gateways and APIs: %w", err)
	}
	out := runner.Samples{"Pools ready": {Value: ready}, "cold start": {Value: coldStart}}
	oldest, err := fx.oldestViewDuring(ctx, func(ctx context.Context) error {
		if err := fx.measureRest(ctx, out); err != nil {
			return err
		}
		return fx.measureRotation(ctx, out)
	})
	if err != nil {
		return nil, err
	}
	failed, err := fx.failedRefreshes()
	out["oldest view"], out["failed refreshes"] = runner.Sample{Value: oldest}, runner.Sample{Value: float64(failed)}
	return out, err
}

// measureRest measures the installation without clients.
func (fx *fixture) measureRest(ctx context.Context, out runner.Samples) error {
	duration := restFor
	if fx.Short {
		duration = shortRestFor
	}
	return fx.measureLoad(ctx, atRest, out, func() error { return sleep.For(ctx, duration) })
}

// measureRotation measures it while every gateway and API has clients, and so polls at its fastest.
func (fx *fixture) measureRotation(ctx context.Context, out runner.Samples) error {
	old, err := fx.rotatingMembers(ctx)
	if err != nil {
		return err
	}
	err = fx.withClients(ctx, func(ctx context.Context) error {
		return fx.measureLoad(ctx, rotating, out, func() error {
			seconds, err := runner.Timed(func() error { return fx.rotatePools(ctx) })
			out["rotation"] = runner.Sample{Value: seconds}
			return err
		})
	})
	if err != nil {
		return fmt.Errorf("rotating: %w", err)
	}
	delay, err := fx.longestDrainDelay(ctx, old)
	out["drain to last use"] = runner.Sample{Value: delay.Seconds()}
	return err
}
