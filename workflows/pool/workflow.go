// Package pool implements the Pool workflow, which keeps a number of Proxy workflows ready.
//
// The workflow is a loop of rounds. Each waits for a change in the members, plans with the pure
// function planner.Next, records the plan, carries it out in one activity and publishes the status.
package pool

import (
	"cmp"
	"fmt"
	"time"

	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities/members"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/internal/planner/version1"
	"github.com/egressfleet/egressfleet/workflows/internal/patch"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// entity is the in-memory state of one run. Only its state field survives continue-as-new.
type entity struct {
	uid, namespace, name string
	version              workflow.Version
	upgrade              patch.Patch // see requestUpgrade
	state                State
	root                 workflow.Context // cancelled by a cancel request
	deletes              workflow.ReceiveChannel
	// woken is true if a message has changed the target since the current watch started.
	woken bool
	renew bool // a message requested continue-as-new
	// request is the reason of the latest retarget since the last plan. Only the next plan's summary uses it.
	request string
}

// Run manages one Pool until it is deleted. It fails only on invalid input.
func Run(ctx workflow.Context, in *Input) error {
	version := workflow.GetVersion(ctx, changeID, versionFirst, versionNewest)
	e, err := newEntity(ctx, in)
	if err != nil {
		return temporal.NewNonRetryableApplicationError(err.Error(), proxy.ErrInvalidInput, nil)
	}
	e.setVersion(version)
	if err := e.register(ctx); err != nil {
		return err
	}

	// A cancel request means delete, so it must not cancel the activities.
	ctx, _ = workflow.NewDisconnectedContext(ctx)
	e.publish(ctx)
	for within := time.Duration(0); ; {
		seen, ok := e.watch(ctx, within)
		if e.requestUpgrade(ctx) {
			ok = false // the next run plans
		}
		if ok && e.deleted(seen) {
			e.flush(ctx)
			return nil
		}

		within = 0
		if ok {
			within = e.round(ctx, seen)
		}

		e.sendDeletes(ctx)
		e.publish(ctx)
		if e.shouldContinueAsNew(ctx) {
			e.flush(ctx)
			return workflow.NewContinueAsNewError(ctx, WorkflowType, Input{State: &e.state})
		}
	}
}

func newEntity(ctx workflow.Context, in *Input) (*entity, error) {
	in = cmp.Or(in, &Input{})
	info := workflow.GetInfo(ctx)
	namespace, name, err := NamesOf(info.WorkflowExecution.ID)
	if err == nil {
		err = in.validate(ctx, namespace, name)
	}
	if err != nil {
		return nil, err
	}
	// The SDK's test environment has no first run ID.
	e := &entity{uid: cmp.Or(info.FirstRunID, info.WorkflowExecution.RunID), namespace: namespace, name: name, root: ctx}
	if in.State != nil {
		e.state = *in.State
		return e, nil
	}
	e.state = State{
		Spec: in.Spec, Labels: in.Labels, Generation: 1, CreatedAt: info.WorkflowStartTime, CreatedBy: in.RequestID,
	}
	e.retarget(ctx, eventCreated, "")
	return e, nil
}

// deleted reports whether a Pool that is being deleted has no members left, recorded or not.
func (e *entity) deleted(seen members.WatchResult) bool {
	noneUnrecorded := len(seen.Reports) == 0 && !seen.ListingDown
	return e.state.Deletion != nil && noneUnrecorded && len(seen.Gone) == len(e.state.Planner.Members)
}

// round plans and executes once. It returns how long the next watch may wait for a change.
func (e *entity) round(ctx workflow.Context, seen members.WatchResult) time.Duration {
	s, now := &e.state, workflow.Now(ctx)
	news := planSummary(s, e.request, seen)
	e.request = ""
	s.Secrets = seen.Secrets
	s.FallbackSecrets = seen.FallbackSecrets
	s.ListingDown = seen.ListingDown

	idleCheck, fellAsleep := s.checkIdle(now)
	if fellAsleep {
		s.Planner.Retarget()
		e.addEvent(ctx, v1.ConditionIdle, "unused for "+string(s.Spec.Idle.After))
		news = "plan: the Pool is idle"
	}

	plan := e.plan(ctx, seen.Changes, news)
	if plan.Proven {
		s.keepAsFallback()
	}
	for _, event := range plan.Events {
		e.addEvent(ctx, event.Reason, event.Detail)
	}
	if !seen.Incomplete {
		e.setStatus(ctx, plan.Status, seen.Places)
	}

	e.execute(ctx, plan)
	if plan.More {
		return 0
	}

	within := watchLease
	for _, at := range []time.Time{plan.WakeAt, idleCheck} {
		if !at.IsZero() {
			within = max(0, min(within, at.Sub(workflow.Now(ctx))))
		}
	}
	return within
}

// plan runs the planner and updates its state. The outcome is recorded in the history, and a replay
// takes it from there. So does this run, so that both see the same values.
func (e *entity) plan(ctx workflow.Context, changes planner.Changes, news string) (plan planner.Plan) {
	s, now := &e.state, workflow.Now(ctx)
	if e.version < versionRecorded {
		s.Planner, plan = version1.Next(s.Planner, s.target(e.name, e.uid), changes, now)
		return plan
	}
	var record planner.Record
	err := workflow.SideEffectWithOptions(ctx, workflow.SideEffectOptions{Summary: news}, func(workflow.Context) any {
		after, plan := planner.Next(s.Planner, s.target(e.name, e.uid), changes, now)
		return planner.NewRecord(s.Planner, after, plan)
	}).Get(&record)
	if err != nil { // fail the workflow task, which is retried, rather than forget the members
		panic(fmt.Errorf("reading the recorded plan: %w", err))
	}
	s.Planner = record.Apply(s.Planner)
	return record.Plan
}

func (e *entity) shouldContinueAsNew(ctx workflow.Context) bool {
	info := workflow.GetInfo(ctx)
	return e.renew || info.GetContinueAsNewSuggested() || workflow.Now(ctx).Sub(info.WorkflowStartTime) > proxy.MaxRunAge
}

// flush handles the remaining signals and waits for update handlers. Nothing blocks afterwards,
// so no signal is lost.
func (e *entity) flush(ctx workflow.Context) {
	_ = workflow.Await(ctx, func() bool {
		e.handleSignals()
		return workflow.AllHandlersFinished(ctx)
	})
}
