// Package proxy implements the Proxy workflow, which creates an instance, watches it, replaces
// it when needed, and closes once it is deleted.
//
// The workflow is a loop of rounds. Each round observes the backend, picks a plan with the pure
// function decide, executes it, publishes the status and waits.
package proxy

import (
	"cmp"
	"time"

	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/admission"
	"github.com/egressfleet/egressfleet/workflows/internal/patch"
	"github.com/egressfleet/egressfleet/workflows/internal/startcheck"
)

// Workflow implements the Proxy workflow type.
type Workflow struct{ Timing Timing }

// entity is the in-memory state of one run. Only its state field survives continue-as-new.
type entity struct {
	uid, namespace, name string
	timing               *Timing
	version              workflow.Version
	state                State
	signals              signals
	waiting              *activeWait  // nil between waits
	observed             *observation // result of the last wait, if any
	woken                bool         // a message requested a round
	dirty                bool         // there are unpublished changes
	fresh                bool         // the last round took no action, so state.Known is current
	renew                bool         // a message requested continue-as-new
	changed              time.Time    // time of this run's last publish
	upgrades             int          // version checks made by upgradeFor
	memberSecrets        patch.Patch  // see leavesSecretsToPool
	promptVerdicts       patch.Patch  // see takeVerdicts
}

// Run manages one Proxy until it is deleted. It fails on invalid input, but never on a provider
// error.
func (w *Workflow) Run(ctx workflow.Context, in *Input) (Result, error) {
	e, err := w.begin(ctx, in)
	if err != nil {
		return Result{}, err
	}
	// A cancel request means delete, so it must not cancel the activities.
	ctx, _ = workflow.NewDisconnectedContext(ctx)
	e.publish(ctx) // the UID is visible before the first provider call
	for {
		if finished, err := e.advance(ctx); finished {
			return e.result(), err
		}
		e.await(ctx)
	}
}

// begin creates the entity and registers its handlers.
func (w *Workflow) begin(ctx workflow.Context, in *Input) (*entity, error) {
	version := pinVersion(ctx)
	e, err := newEntity(ctx, &w.Timing, in)
	if err != nil {
		return nil, temporal.NewNonRetryableApplicationError(err.Error(), ErrInvalidInput, nil)
	}
	e.version = version
	e.state.setVersion(version)
	return e, e.register(ctx)
}

// newEntity restores the previous run's state, or initialises it from the spec.
func newEntity(ctx workflow.Context, t *Timing, in *Input) (*entity, error) {
	if in == nil {
		in = &Input{}
	}
	info := workflow.GetInfo(ctx)
	namespace, name, err := NamesOf(info.WorkflowExecution.ID)
	if err == nil {
		err = in.validate()
	}
	if err == nil && in.State == nil {
		err = cmp.Or(in.Spec.ValidateIn(namespace), validatePool(in.Pool, name))
	}
	if err == nil && in.isSubmitted() {
		err = startcheck.Refuse(ctx, admission.ProxySpec(in.Spec, namespace))
	}
	if err != nil {
		return nil, err
	}
	e := &entity{
		// The SDK's test environment has no first run ID.
		uid:       cmp.Or(in.UID, info.FirstRunID, info.WorkflowExecution.RunID),
		namespace: namespace, name: name, timing: t, signals: newSignals(ctx),
	}
	if in.State != nil {
		e.state = *in.State
		return e, nil
	}
	e.state = State{
		Spec: in.Spec, Labels: in.Labels, Generation: 1,
		CreatedAt: info.WorkflowStartTime, BornOf: in.RequestID, Pool: in.Pool,
	}
	e.state.Status.Phase, e.state.Status.Since = v1.PhasePending, info.WorkflowStartTime
	e.state.Wanted = info.WorkflowStartTime
	switch {
	case in.Adopt != nil:
		e.state.adopt(*in.Adopt, info.WorkflowStartTime)
		e.state.Wanted = time.Time{} // do not measure its time to running
		e.addEvent(ctx, v1.ReasonFromMarks, "", "adopted instance "+in.Adopt.ID)
	case in.UID != "": // treat it as a Create of unknown outcome, so that a delete finds the instance
		e.state.Creating, e.state.Attempt, e.state.Began = true, 1, info.WorkflowStartTime
		e.state.MadeFrom, e.state.Wanted = SpecHash(in.Spec, e.state.userData()), time.Time{}
	}
	return e, nil
}

// advance ends the current wait, runs a round and starts the next wait. If finished is true, the
// run returns err.
func (e *entity) advance(ctx workflow.Context) (finished bool, err error) {
	if e.waiting != nil {
		ended := e.waiting.plan
		e.endWait(ctx)
		if e.shouldContinueAsNew(ctx) {
			e.flush(ctx)
			return true, workflow.NewContinueAsNewError(ctx, WorkflowType, e.nextInput())
		}
		if e.firstProbeDone(ended) && !e.woken { // no need to call the provider again
			e.publish(ctx)
			e.startWait(ctx, watch(intervalSteady))
			return false, nil
		}
	}
	next, resumed := e.resume()
	if !resumed {
		next = e.round(ctx).Next
	}
	if next.kind == kindDone {
		e.recordTimeToGone(ctx)
		e.flush(ctx)
		return true, nil
	}
	e.startWait(ctx, next)
	return false, nil
}

// resume returns the timer that the previous run left unfinished, if any.
func (e *entity) resume() (next wait, ok bool) {
	if e.state.Wait == nil {
		return wait{}, false
	}
	return after(e.state.Wait.Pace), true
}

// round observes, decides and executes once. A failed action is passed to decide again.
func (e *entity) round(ctx workflow.Context) plan {
	e.woken = false
	o := e.observe(ctx)
	e.state = e.state.apply(o)
	// Older versions keep the provisioning timeout running after the instance has started.
	e.state.Ran = e.state.Ran && e.version >= versionDeadlines
	p, spec, generation := decide(e.state, o), e.state.Spec, e.state.Generation
	e.fresh = p.Action == actionNone
	e.syncDrain(ctx, p)
	if f := e.execute(ctx, p); f != nil {
		o = observation{Failure: f, At: workflow.Now(ctx)}
		p = decide(e.state, o)
	}
	if p.Action == actionCreate && e.state.Lacking != "" {
		p.Next = prepare()
	}
	if !e.state.beforeV9 && spec == e.state.Spec {
		generation = e.state.Generation // only the labels changed during the call, if anything
	}
	e.state.Status.ObservedGeneration = generation
	e.updateStatus(ctx, p, o)
	return p
}

// shouldContinueAsNew reports whether to start a new run. It is checked only between rounds,
// when no Create or Delete is in flight.
func (e *entity) shouldContinueAsNew(ctx workflow.Context) bool {
	info := workflow.GetInfo(ctx)
	return e.renew || info.GetContinueAsNewSuggested() ||
		workflow.Now(ctx).Sub(info.WorkflowStartTime) > MaxRunAge
}

// flush handles the remaining signals, waits for update handlers and publishes their changes.
// Nothing blocks afterwards, so no signal is lost.
func (e *entity) flush(ctx workflow.Context) {
	_ = workflow.Await(ctx, func() bool {
		e.handleSignals()
		return workflow.AllHandlersFinished(ctx)
	})
	if e.dirty {
		e.publish(ctx)
	}
}

// nextInput returns the input of the next run. It includes the UID, because an adopted UID
// differs from the first run ID.
func (e *entity) nextInput() Input {
	return Input{UID: e.uid, State: &e.state}
}
