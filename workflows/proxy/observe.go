package proxy

import (
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/providers"
)

// observe looks at the backend, unless the wait has just done so, and then reads what
// the spec's secret holds: a message may have changed the spec during the look.
func (e *entity) observe(ctx workflow.Context) observation {
	o := e.seen
	e.seen = nil
	if e.state.SkipCleanup != "" {
		o = &observation{} // the backend is not asked any more
	}
	if o == nil {
		o = e.look(ctx)
	}
	e.observeSecret(ctx, o)
	// The secret, or a message that arrived while it was read, may have made an unfinished
	// Create obsolete. Its instance has to be found before anything else happens.
	if !e.state.beforeV9 && o.empty() && e.state.unresolved() && e.state.SkipCleanup == "" {
		o = e.look(ctx)
		e.observeSecret(ctx, o)
	}
	o.At = workflow.Now(ctx)
	o.DeleteDue = o.At.Sub(e.state.AskedAt) >= deleteEvery
	o.CreateDue = e.state.createDue(o.At)
	return e.state.settle(*o, e.uid)
}

// observeSecret reads the secret's digest if it is unknown or stale, and always before a
// replacement.
func (e *entity) observeSecret(ctx workflow.Context, o *observation) {
	s := &e.state
	if !s.beforeV9 && s.mayReplace(*o) {
		s.SecretStale = true
	}
	for o.Secret == nil && s.needsDigest() {
		o.Secret = e.refreshDigest(ctx)
	}
}

// mayReplace reports whether o may lead to deleting the instance or creating its successor.
func (s State) mayReplace(o observation) bool {
	if o.Instance == nil {
		return o.Gone && (s.Removing || s.Misses > 0)
	}
	return o.Mark != nil && o.Mark.SpecHash != s.MadeFrom || s.pendingReplacement() != ""
}

// look asks the provider. An instance whose ID is unknown is looked for by UID, but
// only where that matters.
func (e *entity) look(ctx workflow.Context) *observation {
	ctx = e.calling(ctx, "look at the instance", activities.PriorityRead)
	switch {
	case e.state.Status.ProviderID != "":
		return e.answer(ctx, instances.GetInstance, e.ref())
	case e.state.unresolved():
		own := activities.OwnRef{Provider: e.state.Spec.Provider, UID: e.uid}
		return e.answer(ctx, instances.FindInstance, own)
	default:
		return &observation{}
	}
}

// answer runs a read activity. It returns an empty observation if the call is abandoned.
func (e *entity) answer(ctx workflow.Context, activity, arg any) *observation {
	f, end := e.call(ctx, activity, arg)
	defer end()
	if !f.IsReady() {
		return &observation{}
	}
	return answerOf(ctx, f)
}

// refreshDigest reads the digest of the cloud-init secret. A refresh requested during the
// read stays pending.
func (e *entity) refreshDigest(ctx workflow.Context) *failure {
	ref := *e.state.Spec.CloudInit.SecretRef
	e.state.SecretStale = false
	ctx = e.calling(ctx, "read the digest of the cloud-init secret", activities.PriorityRead)
	in := activities.DigestInput{Provider: e.state.Spec.Provider, Ref: ref, RefuseBlank: e.state.MadeFrom != ""}
	if e.state.Secret != nil {
		in.Known = e.state.Secret.SHA256
	}
	var digest activities.SecretDigest
	if err := e.get(ctx, instances.DigestCloudInit, in, &digest); err != nil {
		e.state.SecretStale = true
		return &failure{Fault: activities.FaultOf(err), Look: true}
	}
	if !e.state.beforeV9 && digest.SHA256 != in.Known {
		e.state.resetBackoff()
	}
	e.state.Secret = &digest
	return nil
}

// answerOf converts a read activity's result to an observation.
func answerOf(ctx workflow.Context, f workflow.Future) *observation {
	var a activities.Answer
	if err := f.Get(ctx, &a); err != nil {
		return &observation{Failure: &failure{Fault: activities.FaultOf(err), Look: true}}
	}
	switch {
	case a.CreateFailed != nil:
		return &observation{CreateFailed: &failure{Fault: *a.CreateFailed, Look: true}}
	case a.Instance != nil || a.Gone:
		return &observation{
			Instance: a.Instance, Mark: a.Mark, HasProbeTarget: a.HasProbeTarget,
			Gone: a.Gone, StillListed: a.StillListed, Unconfirmed: a.Gone && !a.Unlisted,
		}
	default:
		return &observation{Failure: &failure{Look: true, Fault: activities.Fault{
			Class: providers.ErrTransient, Text: "the look had an answer that this version does not know",
		}}}
	}
}

// newsOf returns a watch's observation, or nil if the watch failed without a provider
// error, as when no worker started it in time.
func newsOf(ctx workflow.Context, f workflow.Future) *observation {
	if err := f.Get(ctx, nil); err != nil && !activities.Classified(err) {
		return nil
	}
	return answerOf(ctx, f)
}
