package proxy

import (
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// observe reads the instance, unless the last wait did, and then the secrets.
//
// The secrets come last because an apply can change the spec during any read. If they came first,
// decide could meet a spec whose secrets have not been read.
func (e *entity) observe(ctx workflow.Context) observation {
	o := e.observed
	e.observed = nil
	if e.state.SkipCleanup != "" {
		o = &observation{} // no further provider calls
	}
	if o == nil {
		o = e.readInstance(ctx)
	}
	e.observeSecrets(ctx, o)
	// readInstance does not look for the instance of an unfinished Create that can be repeated. A
	// changed secret, or a message that arrived while it was read, may since have made that Create
	// obsolete. Going on with the empty observation would leak its instance.
	becameObsolete := o.empty() && e.state.hasObsoleteCreate()
	if !e.state.version8 && becameObsolete && e.state.SkipCleanup == "" {
		o = e.readInstance(ctx)
		e.observeSecrets(ctx, o)
	}
	o.At = workflow.Now(ctx)
	o.DeleteDue = o.At.Sub(e.state.DeleteAcceptedAt) >= deleteInterval
	o.CreateDue = e.state.createDue(o.At)
	return e.state.interpret(*o, e.uid)
}

// readInstance gets the instance by ID, or finds it by UID after an obsolete Create of unknown
// outcome.
func (e *entity) readInstance(ctx workflow.Context) *observation {
	ctx = e.callContext(ctx, "get the instance", activities.PriorityRead)
	switch {
	case e.state.Status.ProviderID != "":
		return e.read(ctx, instances.GetInstance, e.ref())
	case e.state.hasObsoleteCreate():
		ref := instance.FindInput{Provider: e.state.Spec.Provider, UID: e.uid}
		return e.read(ctx, instances.FindInstance, ref)
	default:
		return &observation{}
	}
}

// read runs a read activity. It returns an empty observation if the call is abandoned.
func (e *entity) read(ctx workflow.Context, activity, arg any) *observation {
	f, cancel := e.runActivity(ctx, activity, arg)
	defer cancel()
	if !f.IsReady() {
		return &observation{}
	}
	return observationOf(ctx, f)
}

// observationOf converts a read activity's result to an observation.
func observationOf(ctx workflow.Context, f workflow.Future) *observation {
	var a instance.Observation
	if err := f.Get(ctx, &a); err != nil {
		return &observation{Failure: &failure{Fault: providererr.Decode(err), Read: true}}
	}
	switch {
	case a.CreateFailed != nil:
		return &observation{CreateFailed: &failure{Fault: *a.CreateFailed, Read: true, Operation: v1.FailedCreate}}
	case a.Instance != nil || a.Gone:
		return &observation{
			Instance: a.Instance, Mark: a.Mark, HasProbeTarget: a.HasProbeTarget,
			Gone: a.Gone, StillListed: a.StillListed, Unconfirmed: a.Gone && !a.Unlisted,
		}
	default:
		// The text becomes a condition message, so rewording it needs a version.
		return &observation{Failure: &failure{Read: true, Fault: providererr.Fault{
			Class: providers.ErrTransient, Text: "the look had an answer that this version does not know",
		}}}
	}
}

// watchResult returns a watch's observation, or nil if the watch failed without a provider
// error, as when no worker started it in time.
func watchResult(ctx workflow.Context, f workflow.Future) *observation {
	if err := f.Get(ctx, nil); err != nil && !providererr.HasClass(err) {
		return nil
	}
	return observationOf(ctx, f)
}
