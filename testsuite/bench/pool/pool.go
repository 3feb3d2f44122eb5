// Package pool measures how long one large Pool takes to start and to rotate, the size of its history,
// and a Pool's Temporal actions at rest. The server has Temporal's production Visibility limit.
package pool

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/cost"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	fullSize, smallSize = v1.MaxReplicas, 10

	// maxActions limits the Temporal actions of the Pool workflow per day. It is a tenth of the cost
	// benchmark's limit for 1,000 proxies.
	maxActions = 2500

	// Temporal logs a warning beyond these sizes.
	maxPayload, maxRunEvents, maxRunBytes = 512 << 10, 10 << 10, 10 << 20
)

// Part returns the benchmark of a Pool.
func Part() runner.Part {
	return runner.Part{
		Name: "pool", Description: "a Pool's time to ready, steady Temporal actions and history sizes",
		Size: fullSize, ShortSize: smallSize, Runs: 1,
		Open: func(_ context.Context, c runner.Config) (runner.Fixture, error) {
			return runner.Fixture{Run: func(ctx context.Context, _ int) (runner.Samples, error) { return run(ctx, c) }}, nil
		},
		Figures: []runner.Figure{
			{Name: "members ready", Unit: "s"},
			{Name: "settled", Unit: "s"},
			{Name: "actions", Unit: "per day", Limit: runner.AtMost(maxActions)},
			{Name: "rotation", Unit: "s"},
			// Baselines: the sizes before the rotation.
			{Name: "largest payload", Unit: "B", Limit: runner.AtMost(maxPayload), Always: true},
			{Name: "largest run, events", Unit: "events", Limit: runner.AtMost(maxRunEvents), Always: true},
			{Name: "largest run, bytes", Unit: "B", Limit: runner.AtMost(maxRunBytes), Always: true},
		},
	}
}

// measurements are the results of one run. Times are in seconds.
type measurements struct {
	ready, settled, rotation float64
	actions                  float64
	started, rotated         sizes
}

// run measures the large Pool while a small one rests on a server of its own. A Pool's actions do not
// depend on its size, and counting them takes minutes but almost no CPU.
func run(ctx context.Context, c runner.Config) (runner.Samples, error) {
	var m measurements
	err := withFixture(ctx, smallSize, func(ctx context.Context, small *fixture) error {
		if _, _, err := small.applyPool(ctx); err != nil {
			return fmt.Errorf("starting the small Pool: %w", err)
		}
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() (err error) {
			if m.actions, err = cost.CountPool(ctx, small.Fleet, small.metricsPort, small.pool, c.Short); err != nil {
				return fmt.Errorf("counting actions: %w", err)
			}
			return nil
		})
		group.Go(func() error { return withFixture(ctx, c.Size, m.measurePool) })
		return group.Wait()
	})
	return m.samples(), err
}

func (m *measurements) measurePool(ctx context.Context, fx *fixture) (err error) {
	if m.ready, m.settled, err = fx.applyPool(ctx); err != nil {
		return fmt.Errorf("starting the Pool: %w", err)
	}
	if err := fx.checkProbed(ctx); err != nil {
		return err
	}
	if m.started, err = fx.historySizes(ctx); err != nil {
		return err
	}
	if m.rotation, err = fx.rotate(ctx); err != nil {
		return fmt.Errorf("rotating the Pool: %w", err)
	}
	if err := fx.renew(ctx); err != nil {
		return fmt.Errorf("continuing as new: %w", err)
	}
	m.rotated, err = fx.historySizes(ctx)
	return err
}

func (m *measurements) samples() runner.Samples {
	size := func(rotated, started int) runner.Sample {
		return runner.Sample{Value: float64(rotated), Baseline: float64(started)}
	}
	return runner.Samples{
		"members ready":       {Value: m.ready},
		"settled":             {Value: m.settled},
		"actions":             {Value: m.actions},
		"rotation":            {Value: m.rotation},
		"largest payload":     size(m.rotated.payload, m.started.payload),
		"largest run, events": size(m.rotated.events, m.started.events),
		"largest run, bytes":  size(m.rotated.bytes, m.started.bytes),
	}
}
