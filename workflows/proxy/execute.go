package proxy

import (
	"errors"
	"time"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

var instances *instance.Activities // nil: only its method names are used

// call runs an activity and returns when it completes or skipCleanup is requested. The returned
// function cancels the activity.
func (e *entity) call(ctx workflow.Context, activity, arg any) (workflow.Future, workflow.CancelFunc) {
	ctx, cancel := workflow.WithCancel(ctx)
	f := workflow.ExecuteActivity(ctx, activity, arg)
	for deferred := 0; ; {
		over := func() bool { return f.IsReady() || e.state.SkipCleanup != "" }
		_ = workflow.Await(ctx, func() bool {
			if e.version >= versionDeadlines {
				e.state.Messages += receiveAll(e.signals.delete, e.onDelete) // skipCleanup can arrive as a signal
			}
			return over() || e.needsPublish() || e.signals.health.Len() > deferred
		})
		if !over() && e.signals.health.Len() > deferred {
			deferred = e.takeVerdicts(ctx)
		}
		switch {
		case e.needsPublish():
			e.publish(ctx)
		case over():
			return f, cancel
		}
	}
}

// takeVerdicts applies the health signals that arrive during a provider call. When a provider goes
// down with its proxies, the call is retried for minutes, and the dead proxy must leave discovery
// meanwhile. It returns how many signals stay until the call ends, as they did on an older worker.
func (e *entity) takeVerdicts(ctx workflow.Context) (deferred int) {
	if e.promptVerdicts.Applies(ctx, "prompt-verdicts") {
		e.state.Messages += receiveAll(e.signals.health, e.onHealth)
	}
	return e.signals.health.Len()
}

// needsPublish reports whether a message changed the proxy during a call. Publishing at once
// lets the sender read its own write.
func (e *entity) needsPublish() bool { return e.dirty && e.version >= versionEagerPublish }

var errAbandoned = errors.New("call abandoned because of skipCleanup")

// callResult is like call, but decodes the result into out.
func (e *entity) callResult(ctx workflow.Context, activity, arg, out any) error {
	f, cancel := e.call(ctx, activity, arg)
	defer cancel()
	if !f.IsReady() {
		return errAbandoned
	}
	return f.Get(ctx, out)
}

// execute performs the plan's action and returns its failure, if any.
func (e *entity) execute(ctx workflow.Context, p plan) *failure {
	switch p.Action {
	case actionCreate:
		e.withdraw(ctx, v1.PhasePending)
		return e.create(ctx)
	case actionDelete:
		e.withdraw(ctx, v1.PhaseReplacing)
		return e.remove(ctx)
	case actionForget:
		e.state.forget()
	case actionNone:
	}
	return nil
}

// create calls Create. It records the attempt first, because even a failed call may leave an
// instance.
func (e *entity) create(ctx workflow.Context) *failure {
	before := e.state
	e.state.beginCreate(workflow.Now(ctx))
	ctx = activities.WithCall(ctx, activities.Call{
		Limits: e.timing.Create, Summary: "create the instance on " + e.state.Spec.Provider,
		Priority: activities.PriorityCreate,
	})
	var created instance.CreateResult
	if err := e.callResult(ctx, instances.CreateInstance, e.createInput(), &created); err != nil {
		f := &failure{Fault: providererr.Decode(err)}
		e.state.SecretStale = true
		switch {
		case f.Reason == v1.ReasonProviderNotConfigured: // the backend was not called
			e.state.Creating, e.state.AnswerAt = before.Creating, before.AnswerAt
			if e.version >= versionDeadlines && !before.Ran && !before.Began.IsZero() {
				e.state.Began, e.state.Overdue = before.Began, before.Overdue // the deadline keeps running
			}
		case f.Reason == v1.ReasonNotPrepared && e.version >= versionPrepare: // nothing was created
			e.state.Creating, e.state.AnswerAt, e.state.Lacking = before.Creating, before.AnswerAt, f.Text
			return nil
		case f.Class == providers.ErrTransient: // the outcome is unknown
			e.state.AnswerAt = workflow.Now(ctx)
		}
		return f
	}
	e.state.Status.ProviderID, e.state.Creating, e.state.AnswerAt = created.ID, false, workflow.Now(ctx)
	return nil
}

// remove calls Delete. Later rounds confirm that the instance is gone.
func (e *entity) remove(ctx workflow.Context) *failure {
	ctx = e.callContext(ctx, "delete the instance", activities.PriorityDelete)
	if err := e.callResult(ctx, instances.DeleteInstance, e.ref(), nil); err != nil {
		f := &failure{Fault: providererr.Decode(err)}
		e.state.MaybeDeleted = !e.state.beforeV9 && f.Class == providers.ErrTransient
		return f
	}
	e.state.Removing, e.state.AskedAt = true, workflow.Now(ctx)
	return nil
}

// start starts the activity or timer of w.
func (e *entity) start(ctx workflow.Context, w wait) workflow.Future {
	if w.kind == kindPrepare {
		e.state.Wait = nil
		return e.prepare(ctx)
	}
	if w.kind == kindFirstProbe {
		e.state.Wait = nil
		return e.startFirstProbe(ctx)
	}
	if w.kind != kindWatch {
		return workflow.NewTimerWithOptions(ctx, e.remaining(ctx, w), workflow.TimerOptions{Summary: w.interval.summary()})
	}
	e.state.Wait = nil
	interval := e.timing.of(w.interval)
	ctx = activities.WithWatch(ctx, activities.Call{
		Limits: e.timing.watchLimits(interval), Summary: w.interval.summary(), Attempts: e.timing.Looks,
	})
	return workflow.ExecuteActivity(ctx, instances.AwaitChange, instance.WatchInput{
		Ref: e.ref(), Known: e.state.Known, Fresh: e.fresh,
		Poll: interval.Poll, MaxPoll: interval.Max, Lease: interval.Lease, Outlast: e.timing.Outlast,
		Within: e.untilDeadline(workflow.Now(ctx)),
	})
}

// prepare starts the Prepare activity, which is cancelled when the wait ends.
func (e *entity) prepare(ctx workflow.Context) workflow.Future {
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
		return &observation{Failure: &failure{Fault: providererr.Decode(err)}}
	}
	return nil
}

// remaining returns the duration of w's timer, continuing one from the previous run. It is never
// zero, which would record no event.
func (e *entity) remaining(ctx workflow.Context, w wait) time.Duration {
	now := workflow.Now(ctx)
	if e.state.Wait == nil {
		e.state.Wait = &pending{Pace: w.interval, Until: now.Add(e.backoff(w.interval))}
	}
	return max(e.state.Wait.Until.Sub(now), time.Second)
}

// backoff returns the current delay for an interval.
func (e *entity) backoff(p interval) time.Duration {
	if p == intervalRecreate {
		return e.timing.backoff(p, e.state.Makes-1)
	}
	return e.timing.backoff(p, e.state.Failures)
}

func (e *entity) callContext(ctx workflow.Context, summary string, priority int) workflow.Context {
	return activities.WithCall(ctx, activities.Call{
		Limits: e.timing.Call, Summary: summary, Priority: priority,
	})
}

func (e *entity) ref() instance.Ref {
	ref := instance.Ref{Provider: e.state.Spec.Provider, ID: e.state.Status.ProviderID}
	if !e.state.beforeV9 {
		ref.UID, ref.Deleting = e.uid, e.state.Deleting
	}
	return ref
}

func (e *entity) createInput() instance.CreateInput {
	spec := e.state.Spec
	mark := newSpecMark(spec, e.state.userData())
	mark.LoginDigest, mark.Pool = e.state.loginDigest(), e.state.Pool
	return instance.CreateInput{
		Provider: spec.Provider, UID: e.uid, Attempt: e.state.Attempt,
		Owner: providers.Owner(e.namespace, e.name), Labels: e.state.Labels,
		SpecMark:  mark.String(),
		Placement: providers.Placement(spec.Placement), CloudInit: spec.CloudInit,
		Digest: e.state.userData(), Port: spec.Port,
		AuthRef: spec.AuthRef, LoginDigest: e.state.loginDigest(),
	}
}
