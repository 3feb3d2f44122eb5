package proxy

import (
	"errors"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
)

var instances *instance.Activities // nil: only its method names are used

// runActivity runs an activity and returns when it completes or skipCleanup is requested. The
// returned function cancels the activity.
//
// A provider call can be retried for minutes, so the workflow does not simply block on it. Meanwhile
// it takes deletes and health verdicts, and publishes what they and any updates changed. Other
// signals stay in their channels until the next wait.
func (e *entity) runActivity(ctx workflow.Context, activity, arg any) (workflow.Future, workflow.CancelFunc) {
	ctx, cancel := workflow.WithCancel(ctx)
	f := workflow.ExecuteActivity(ctx, activity, arg)
	deferred := 0
	over := func() bool { return f.IsReady() || e.state.SkipCleanup != "" }
	hasNewVerdict := func() bool { return e.signals.health.Len() > deferred }
	for {
		_ = workflow.Await(ctx, func() bool {
			receiveAll(e, e.signals.delete, e.onDelete) // skipCleanup can arrive as a signal
			return over() || e.dirty || hasNewVerdict()
		})
		if !over() && hasNewVerdict() {
			deferred = e.takeVerdicts(ctx)
		}
		switch {
		case e.dirty: // publishing at once lets the sender read its own write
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
		receiveAll(e, e.signals.health, e.onHealth)
	}
	return e.signals.health.Len()
}

var errAbandoned = errors.New("call abandoned because of skipCleanup")

// runActivityInto is like runActivity, but decodes the result into out.
func (e *entity) runActivityInto(ctx workflow.Context, activity, arg, out any) error {
	f, cancel := e.runActivity(ctx, activity, arg)
	defer cancel()
	if !f.IsReady() {
		return errAbandoned
	}
	return f.Get(ctx, out)
}

func (e *entity) callContext(ctx workflow.Context, summary string, priority int) workflow.Context {
	return activities.WithCall(ctx, activities.Call{
		Limits: e.timing.Call, Summary: summary, Priority: priority,
	})
}

func (e *entity) ref() instance.Ref {
	ref := instance.Ref{Provider: e.state.Spec.Provider, ID: e.state.Status.ProviderID}
	if !e.state.version8 {
		ref.UID = e.uid
		ref.Deleting = e.state.Deleting
	}
	return ref
}
