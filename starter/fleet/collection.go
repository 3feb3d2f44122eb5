package fleet

import (
	"context"
	"errors"
	"time"

	"go.temporal.io/sdk/temporal"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// LastCollection returns the outcome of the latest scheduled orphan collection. Providers is
// empty until a run has succeeded or been refused. Errors: ErrNoSchedule, ErrUnavailable.
func (c *Client) LastCollection(ctx context.Context) (v1.Collection, error) {
	state, err := c.ScheduleState(ctx, gc.Schedule)
	if err != nil {
		return v1.Collection{}, err
	}
	last := v1.Collection{BeganAt: state.LastRun, NextAt: state.NextRun, Paused: state.Paused}
	var r gc.Result
	closedAt, err := c.LastResult(ctx, gc.Schedule, &r)
	switch {
	case err == nil:
		last.EndedAt, last.Providers = closedAt, summarizeGC(r)
	case !errors.Is(err, ErrNoRun):
		return v1.Collection{}, err
	}
	if !last.BeganAt.After(last.EndedAt) {
		return last, nil
	}
	at, failure, err := c.LastFailure(ctx, gc.Schedule)
	if err != nil || !at.After(last.EndedAt) {
		return last, err
	}
	return withFailure(last, at, failure), nil
}

// LastFailure returns the close time and error of a schedule's latest failed run, or the zero
// time if Temporal retains none. Errors: ErrUnavailable.
func (c *Client) LastFailure(ctx context.Context, schedule string) (at time.Time, failure, _ error) {
	info, err := c.lastRun(ctx, schedule, statusFailed)
	if info == nil {
		return at, nil, err
	}
	run := c.temporal.GetWorkflow(ctx, info.GetExecution().GetWorkflowId(), info.GetExecution().GetRunId())
	return info.GetCloseTime().AsTime(), run.Get(ctx, nil), nil
}

// withFailure adds a failed run to a collection. A refused run carries its result in the error
// details.
func withFailure(last v1.Collection, at time.Time, failure error) v1.Collection {
	last.FailedAt, last.Failure = at, "the run's error is unavailable"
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
	}
	return last
}

func summarizeGC(r gc.Result) (all []v1.Collected) {
	for _, s := range r.Sweeps {
		c := v1.Collected{
			Provider: s.Provider, Listed: s.Listed, Living: s.Living, Young: s.Young,
			Doubts: s.Doubts, Orphans: s.Convicts, Deleted: s.Deleted, Note: s.Refused,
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
