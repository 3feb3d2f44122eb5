package schedules

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"go.temporal.io/sdk/temporal"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// LastCollection returns the outcome of the latest scheduled orphan collection. Providers is
// empty until a run has succeeded or been refused. Errors: ErrNoSchedule, ErrUnavailable.
func (m *Manager) LastCollection(ctx context.Context) (v1.Collection, error) {
	last, err := m.lastCollection(ctx)
	if err != nil {
		return last, err
	}
	// A drift sweep counts the unowned instances too, more often and at any age. Without one, the collection's count
	// stands.
	var sweep drift.Result
	if sweptAt, err := m.LastResult(ctx, drift.Schedule, &sweep); err == nil {
		last.Unowned = latestUnowned(last, sweep, sweptAt)
	}
	return last, nil
}

// latestUnowned prefers the counts of a drift sweep. That holds also for a sweep shortly before the collection, which
// passes over young instances, or the problem would end and begin again at each collection.
func latestUnowned(last v1.Collection, sweep drift.Result, sweptAt time.Time) []v1.UnownedInstances {
	if isOutdated := last.BeganAt.Sub(sweptAt) > drift.Within; isOutdated {
		return last.Unowned
	}
	all := slices.Clone(last.Unowned)
	for _, s := range sweep.Sweeps {
		if s.Unowned != nil {
			all = slices.DeleteFunc(all, func(u v1.UnownedInstances) bool { return u.Provider == s.Provider })
			all = append(all, unownedOn(s.Provider, s.Unowned)...)
		}
	}
	return all
}

func (m *Manager) lastCollection(ctx context.Context) (v1.Collection, error) {
	state, err := m.ScheduleState(ctx, gc.Schedule)
	if err != nil {
		return v1.Collection{}, err
	}
	last := v1.Collection{BeganAt: state.LastRun, NextAt: state.NextRun, Paused: state.Paused}
	var r gc.Result
	closedAt, err := m.LastResult(ctx, gc.Schedule, &r)
	switch {
	case err == nil:
		last.EndedAt = closedAt
		last.Providers = summarizeGC(r)
		last.Unowned = unownedInstances(r)
	case !errors.Is(err, fleeterr.ErrNoRun):
		return v1.Collection{}, err
	}
	if !last.BeganAt.After(last.EndedAt) {
		return last, nil
	}
	at, failure, err := m.LastFailure(ctx, gc.Schedule)
	if err != nil || !at.After(last.EndedAt) {
		return last, err
	}
	return withFailure(last, at, failure), nil
}

// withFailure adds a failed run to a collection. A refused run carries its result in the error
// details.
func withFailure(last v1.Collection, at time.Time, failure error) v1.Collection {
	last.FailedAt = at
	last.Failure = "the run's error is unavailable"
	if failure != nil {
		last.Failure = failure.Error()
	}
	app, ok := errors.AsType[*temporal.ApplicationError](failure)
	if !ok {
		return last
	}
	last.Failure, last.Refused = app.Message(), app.Type() == gc.ErrRefused
	var r gc.Result
	if last.Refused && app.Details(&r) == nil {
		last.Providers = summarizeGC(r)
		last.Unowned = unownedInstances(r)
	}
	return last
}

func unownedInstances(r gc.Result) (all []v1.UnownedInstances) {
	for _, s := range r.Sweeps {
		all = append(all, unownedOn(s.Provider, s.Unowned)...)
	}
	return all
}

func unownedOn(provider string, counts map[string]int) (all []v1.UnownedInstances) {
	for _, machineType := range slices.Sorted(maps.Keys(counts)) {
		all = append(all, v1.UnownedInstances{Provider: provider, MachineType: machineType, Count: counts[machineType]})
	}
	return all
}

func summarizeGC(r gc.Result) (all []v1.Collected) {
	for _, s := range r.Sweeps {
		c := v1.Collected{
			Provider: s.Provider, Listed: s.Listed, Owned: s.Owned, TooNew: s.TooNew,
			Uncertain: s.Uncertain, Orphans: s.Orphans, Deleted: s.Deleted, Note: s.Refused,
		}
		for _, f := range s.Findings {
			if f.Error != "" {
				c.Failed++
			}
		}
		if s.Fault != nil {
			c.Note = s.Fault.Text
		}
		all = append(all, c)
	}
	return all
}
