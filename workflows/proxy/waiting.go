package proxy

import (
	"time"

	"go.temporal.io/sdk/workflow"
)

// waiting is what an entity waits with between two rounds.
type waiting struct {
	plan   wait
	future workflow.Future     // the watch or the timer of the plan
	leave  workflow.CancelFunc // ends a watch that has a context of its own
	within workflow.Context    // of what ends with the wait, whatever comes; nil as long as nothing does
	cancel workflow.CancelFunc // of within
	hold   clock
	late   clock
	// watched is the deadline that the watch ends in time for.
	watched time.Time
	// roused is the condition of its Await: a message or a clock has to be heeded, or it is over.
	roused func() bool
}

// wait begins to wait for the watch or the timer of a plan. A message that wants a round
// ends it.
func (e *entity) wait(ctx workflow.Context, plan wait) {
	w := &waiting{plan: plan}
	e.waiting = w
	w.future = e.start(e.watching(ctx), plan)
	w.watched = e.watchedDeadline(ctx, plan)
	w.roused = func() bool {
		e.takeMail()
		return e.dirty || w.hold.rang() || w.late.rang() || e.waited(ctx)
	}
}

// watching is the context of what is waited for. A delete leaves the slow watch of a
// running instance: to cancel it is one more workflow task, and it ends with the workflow.
func (e *entity) watching(ctx workflow.Context) workflow.Context {
	w := e.waiting
	if e.version < versionLetGo || w.plan != watch(paceSteady) {
		return w.inside(ctx)
	}
	ctx, w.leave = workflow.WithCancel(ctx)
	return ctx
}

// inside makes within where there is none: most waits of a proxy that runs need none, and
// it would be kept as long as they are.
func (w *waiting) inside(ctx workflow.Context) workflow.Context {
	if w.within == nil {
		w.within, w.cancel = workflow.WithCancel(ctx)
	}
	return w.within
}

// waited reports whether there is nothing more to wait for.
func (e *entity) waited(ctx workflow.Context) bool {
	return e.woken || e.waiting.future.IsReady() || e.firstProbeDone(e.waiting.plan) || e.outgrown(ctx)
}

// waits reports whether there is something to wait for, and sets the clocks of that.
func (e *entity) waits(ctx workflow.Context) bool {
	if e.waited(ctx) {
		return false
	}
	w := e.waiting
	w.set(ctx, &w.hold, "the hold ends by itself", e.state.HoldUntil)
	w.set(ctx, &w.late, "a deadline passes", e.unwatched(ctx, w.watched))
	lean(workflow.GetInfo(ctx))
	return true
}

// set makes a clock ring at a time; never for the zero one.
func (w *waiting) set(ctx workflow.Context, c *clock, summary string, until time.Time) {
	if !c.until.Equal(until) {
		c.set(w.inside(ctx), summary, until)
	}
}

// heed acts on the clocks that rang during a wait, and shows what messages changed.
func (e *entity) heed(ctx workflow.Context) {
	w := e.waiting
	if w.hold.over(e.state.HoldUntil) {
		e.resumeHeld(ctx, "the time that the hold was asked for is over")
	}
	if w.late.rang() {
		e.passWaiting(ctx)
	}
	if e.dirty {
		e.publish(ctx)
	}
}

// endWait takes over what was seen, and cancels what still runs.
func (e *entity) endWait(ctx workflow.Context) {
	w := e.waiting
	if e.woken || w.future.IsReady() {
		e.state.Wait = nil
	}
	e.seen = e.saw(ctx)
	if w.plan.kind == kindFirstProbe && w.future.IsReady() {
		e.takeFirstProbe(ctx, w.future)
	}
	if w.leave != nil && !e.state.Deleting {
		w.leave()
	}
	if w.cancel != nil {
		w.cancel()
	}
	e.waiting = nil
}

// saw is what a wait ended with; nil for nothing that the next round has to know. Who
// asked for something else meanwhile did not ask about a Prepare.
func (e *entity) saw(ctx workflow.Context) *observation {
	w := e.waiting
	switch {
	case !w.future.IsReady():
	case w.plan.kind == kindWatch:
		return newsOf(ctx, w.future)
	case w.plan.kind == kindPrepare && !e.woken:
		return prepared(ctx, w.future)
	}
	return nil
}
