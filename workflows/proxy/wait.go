package proxy

import (
	"time"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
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
	w.future = e.startFuture(e.waitContext(ctx), plan)
	w.watched = e.watchedDeadline(ctx, plan)
}

// waitContext returns the context for the wait's future. The steady watch gets its own, so that
// a delete can leave it running: cancelling it would cost another workflow task.
func (e *entity) waitContext(ctx workflow.Context) workflow.Context {
	w := e.waiting
	if w.plan != watch(intervalSteady) {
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
		e.state.Wait = nil // otherwise continue-as-new ended the wait, and the next run finishes it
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

// startFuture starts the activity or timer of w.
func (e *entity) startFuture(ctx workflow.Context, w wait) workflow.Future {
	if w.hasTimer() {
		options := workflow.TimerOptions{Summary: e.state.withCause(w.interval.summary(e.state.Status))}
		return workflow.NewTimerWithOptions(ctx, e.remaining(ctx, w), options)
	}
	e.state.Wait = nil
	switch w.kind {
	case kindPrepare:
		return e.startPrepare(ctx)
	case kindFirstProbe:
		return e.startFirstProbe(ctx)
	default:
		return e.startWatch(ctx, w)
	}
}

// startWatch starts the activity that returns when the instance differs from what is known of it.
func (e *entity) startWatch(ctx workflow.Context, w wait) workflow.Future {
	interval := e.timing.of(w.interval)
	ctx = activities.WithWatch(ctx, activities.Call{
		Limits: e.timing.watchLimits(interval), Attempts: e.timing.MaxWatchAttempts,
		Summary: e.state.withCause(w.interval.summary(e.state.Status)),
	})
	return workflow.ExecuteActivity(ctx, instances.AwaitChange, instance.WatchInput{
		Ref: e.ref(), Known: e.state.LastObserved, Fresh: e.knownIsCurrent,
		Poll: interval.Poll, MaxPoll: interval.Max, Lease: interval.Lease, TolerateErrorsFor: e.timing.TolerateErrorsFor,
		Within: e.untilDeadline(workflow.Now(ctx)),
	})
}

// startPrepare starts the Prepare activity, which is cancelled when the wait ends.
func (e *entity) startPrepare(ctx workflow.Context) workflow.Future {
	ctx = activities.WithCall(ctx, activities.Call{
		Limits: e.timing.Prepare, Summary: "prepare " + e.state.Spec.Provider + " for the instance",
		Priority: activities.PriorityCreate,
	})
	spec := e.state.Spec
	return workflow.ExecuteActivity(ctx, instances.PrepareInstance, instance.PrepareInput{
		Provider: spec.Provider, UID: e.uid, Attempt: e.state.Attempt,
		Owner: providers.Owner(e.namespace, e.name), Placement: providers.Placement(spec.Placement), Port: spec.Port,
	})
}

// prepareFailure returns the failure of a completed Prepare, or nil.
func prepareFailure(ctx workflow.Context, f workflow.Future) *observation {
	if err := f.Get(ctx, nil); err != nil {
		return &observation{Failure: &failure{Fault: providererr.Decode(err), Operation: v1.FailedCreate}}
	}
	return nil
}

// remaining returns the duration of w's timer, and stores its end for the next run. A timer that the
// previous run stored keeps its end. The result is never zero: such a timer records no event, so
// whether there is one would depend on Timing, which workers need not agree on.
func (e *entity) remaining(ctx workflow.Context, w wait) time.Duration {
	now := workflow.Now(ctx)
	if e.state.Wait == nil {
		e.state.Wait = &pendingTimer{Pace: w.interval, Until: now.Add(e.backoff(w.interval))}
	}
	return max(e.state.Wait.Until.Sub(now), time.Second)
}

// backoff returns the current delay for an interval.
func (e *entity) backoff(p interval) time.Duration {
	if p == intervalRecreate {
		return e.timing.backoff(p, e.state.RecentCreates-1)
	}
	return e.timing.backoff(p, e.state.Failures)
}
