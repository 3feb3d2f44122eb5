package proxy

import (
	"time"

	"go.temporal.io/sdk/workflow"
)

// activeWait is a wait in progress.
type activeWait struct {
	plan        wait
	future      workflow.Future     // the activity or timer
	cancelWatch workflow.CancelFunc // cancels the steady watch
	ctx         workflow.Context    // for everything else; created lazily
	cancel      workflow.CancelFunc // cancels ctx
	hold        alarm
	deadline    alarm
	drain       alarm
	// watched is the deadline by which the activity returns on its own.
	watched time.Time
}

// startWait starts the activity or timer of a wait.
func (e *entity) startWait(ctx workflow.Context, plan wait) {
	w := &activeWait{plan: plan}
	e.waiting = w
	w.future = e.start(e.waitContext(ctx), plan)
	w.watched = e.watchedDeadline(ctx, plan)
}

// waitContext returns the context for the wait's future. The steady watch gets its own, so that
// a delete can leave it running: cancelling it would cost another workflow task.
func (e *entity) waitContext(ctx workflow.Context) workflow.Context {
	w := e.waiting
	if e.version < versionKeepWatch || w.plan != watch(intervalSteady) {
		return w.context(ctx)
	}
	ctx, w.cancelWatch = workflow.WithCancel(ctx)
	return ctx
}

func (w *activeWait) context(ctx workflow.Context) workflow.Context {
	if w.ctx == nil {
		w.ctx, w.cancel = workflow.WithCancel(ctx)
	}
	return w.ctx
}

// waitOver reports whether the current wait should end.
func (e *entity) waitOver(ctx workflow.Context) bool {
	return e.woken || e.waiting.future.IsReady() || e.firstProbeDone(e.waiting.plan) || e.shouldContinueAsNew(ctx)
}

// await blocks until the current wait is over. Meanwhile it handles alarms and publishes
// changes that need no round.
func (e *entity) await(ctx workflow.Context) {
	w := e.waiting
	for !e.waitOver(ctx) {
		w.setAlarm(ctx, &w.hold, "hold expiry", e.state.HoldUntil)
		w.setAlarm(ctx, &w.deadline, "deadline", e.unwatchedDeadline(ctx, w.watched))
		w.setAlarm(ctx, &w.drain, "drain", e.state.Status.DrainUntil)
		_ = workflow.Await(ctx, func() bool {
			e.handleSignals()
			return e.dirty || w.hold.fired() || w.deadline.fired() || w.drain.fired() || e.waitOver(ctx)
		})
		e.woken = e.woken || w.drain.fired()
		if w.hold.firedFor(e.state.HoldUntil) {
			e.endHold(ctx, "the hold expired")
		}
		if w.deadline.fired() {
			e.onDeadline(ctx)
		}
		if e.dirty {
			e.publish(ctx)
		}
	}
}

func (w *activeWait) setAlarm(ctx workflow.Context, a *alarm, summary string, until time.Time) {
	if !a.until.Equal(until) {
		a.set(w.context(ctx), summary, until)
	}
}

// endWait stores the wait's result and cancels its activity and timers.
func (e *entity) endWait(ctx workflow.Context) {
	w := e.waiting
	if e.woken || w.future.IsReady() {
		e.state.Wait = nil
	}
	e.observed = e.waitResult(ctx)
	if w.plan.kind == kindFirstProbe && w.future.IsReady() {
		e.takeFirstProbe(ctx, w.future)
	}
	if w.cancelWatch != nil && !e.state.Deleting {
		w.cancelWatch()
	}
	if w.cancel != nil {
		w.cancel()
	}
	e.waiting = nil
}

// waitResult returns the wait's observation, or nil. A message may have made a failed Prepare
// obsolete.
func (e *entity) waitResult(ctx workflow.Context) *observation {
	w := e.waiting
	switch {
	case !w.future.IsReady():
	case w.plan.kind == kindWatch:
		return watchResult(ctx, w.future)
	case w.plan.kind == kindPrepare && !e.woken:
		return prepareFailure(ctx, w.future)
	}
	return nil
}
