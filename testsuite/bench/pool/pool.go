// Package pool measures one large Pool: its start against direct applies, its Temporal actions at
// rest, and the size of its history through a rotation. The server has Temporal's production
// Visibility limit.
package pool

import (
	"context"
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/cost"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	maxSlowdown     = 1.25 // relative to direct applies
	maxAddedActions = 0.1  // relative to the members' actions

	// Temporal logs a warning beyond these sizes.
	maxPayload, maxRunEvents, maxRunBytes = 512 << 10, 10 << 10, 10 << 20
)

// Part returns the benchmark of a Pool.
func Part() runner.Part {
	const size, perDay = v1.MaxReplicas, "per day"
	return runner.Part{
		Name: "pool", Description: "a Pool's time to ready, steady Temporal actions and history sizes",
		Size: size, ShortSize: 10, Runs: 1,
		Open: func(_ context.Context, c runner.Config) (runner.Fixture, error) {
			return runner.Fixture{Run: func(ctx context.Context, iteration int) (runner.Samples, error) {
				return run(ctx, c.Size, iteration)
			}}, nil
		},
		Figures: []runner.Figure{
			// Baseline of both: the time until as many directly applied proxies are ready.
			{Name: "members ready", Unit: "s", Limit: runner.RatioAtMost(maxSlowdown)},
			{Name: "settled", Unit: "s"},
			// Baselines: the members' actions with and without the fleet's schedules.
			{Name: "actions", Unit: perDay, Limit: runner.RatioAtMost(maxAddedActions)},
			{Name: "actions, without schedules", Unit: perDay},
			{Name: "rotation", Unit: "s"},
			// Baselines: the sizes before the rotation.
			{Name: "largest payload", Unit: "B", Limit: runner.AtMost(maxPayload)},
			{Name: "largest run, events", Unit: "events", Limit: runner.AtMost(maxRunEvents)},
			{Name: "largest run, bytes", Unit: "B", Limit: runner.AtMost(maxRunBytes)},
		},
	}
}

// measurements are the results of one run. Times are in seconds.
type measurements struct {
	direct, ready, settled, rotation float64
	actions                          cost.PoolActions
	started, rotated                 sizes
}

// run gives each side a new server, so that neither works on a larger database.
func run(ctx context.Context, size, iteration int) (runner.Samples, error) {
	var m measurements
	err := runner.Alternate(iteration,
		func() error { return withFixture(ctx, size, m.measureDirect) },
		func() error { return withFixture(ctx, size, m.measurePool) })
	return m.samples(), err
}

func (m *measurements) measureDirect(ctx context.Context, fx *fixture) (err error) {
	if m.direct, err = fx.applyProxies(ctx); err != nil {
		return fmt.Errorf("direct applies: %w", err)
	}
	return fx.checkProbed(ctx)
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
	if m.actions, err = cost.CountPool(ctx, fx.Fleet, fx.metricsPort, fx.pool); err != nil {
		return fmt.Errorf("counting actions: %w", err)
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
		"members ready":              {Value: m.ready, Baseline: m.direct},
		"settled":                    {Value: m.settled, Baseline: m.direct},
		"actions":                    {Value: m.actions.Pool, Baseline: m.actions.Members + m.actions.Schedules},
		"actions, without schedules": {Value: m.actions.Pool, Baseline: m.actions.Members},
		"rotation":                   {Value: m.rotation},
		"largest payload":            size(m.rotated.payload, m.started.payload),
		"largest run, events":        size(m.rotated.events, m.started.events),
		"largest run, bytes":         size(m.rotated.bytes, m.started.bytes),
	}
}
