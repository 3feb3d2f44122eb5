package proxy

import (
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/providers"
)

// observe reads the instance, unless the last wait did. It reads the secret afterwards, because
// a message may change the spec in the meantime.
func (e *entity) observe(ctx workflow.Context) observation {
	o := e.observed
	e.observed = nil
	if e.state.SkipCleanup != "" {
		o = &observation{} // no further provider calls
	}
	if o == nil {
		o = e.readInstance(ctx)
	}
	e.observeSecret(ctx, o)
	// The secret, or a message that arrived while it was read, may have made an unfinished
	// Create obsolete. Its instance has to be found before anything else happens.
	if !e.state.beforeV9 && o.empty() && e.state.unresolved() && e.state.SkipCleanup == "" {
		o = e.readInstance(ctx)
		e.observeSecret(ctx, o)
	}
	o.At = workflow.Now(ctx)
	o.DeleteDue = o.At.Sub(e.state.AskedAt) >= deleteInterval
	o.CreateDue = e.state.createDue(o.At)
	return e.state.interpret(*o, e.uid)
}

// observeSecret reads the secrets' digests if they are unknown or stale, and always before a
// replacement.
func (e *entity) observeSecret(ctx workflow.Context, o *observation) {
	s := &e.state
	if !s.beforeV9 && s.mayReplace(*o) {
		s.SecretStale = true
	}
	for o.Secret == nil && s.needsDigest() {
		o.Secret = e.refreshDigests(ctx)
	}
}

// mayReplace reports whether o may lead to deleting the instance or creating its successor.
func (s State) mayReplace(o observation) bool {
	if o.Instance == nil {
		return o.Gone && (s.Removing || s.Misses > 0)
	}
	otherLogin := !s.beforeV11 && o.Mark != nil && o.Mark.LoginDigest != s.Status.LoginDigest
	return otherLogin || o.Mark != nil && o.Mark.SpecHash != s.MadeFrom || s.pendingReplacement() != ""
}

// readInstance gets the instance by ID, or finds it by UID after an obsolete Create of unknown
// outcome.
func (e *entity) readInstance(ctx workflow.Context) *observation {
	ctx = e.callContext(ctx, "get the instance", activities.PriorityRead)
	switch {
	case e.state.Status.ProviderID != "":
		return e.read(ctx, instances.GetInstance, e.ref())
	case e.state.unresolved():
		ref := instance.FindInput{Provider: e.state.Spec.Provider, UID: e.uid}
		return e.read(ctx, instances.FindInstance, ref)
	default:
		return &observation{}
	}
}

// read runs a read activity. It returns an empty observation if the call is abandoned.
func (e *entity) read(ctx workflow.Context, activity, arg any) *observation {
	f, cancel := e.call(ctx, activity, arg)
	defer cancel()
	if !f.IsReady() {
		return &observation{}
	}
	return observationOf(ctx, f)
}

// refreshDigests reads the digests of the spec's secrets. A refresh requested during the
// reads stays pending.
func (e *entity) refreshDigests(ctx workflow.Context) *failure {
	e.state.SecretStale = false
	err := e.readCloudInitDigest(ctx)
	if err == nil {
		err = e.readLoginDigest(ctx)
	}
	if err != nil {
		e.state.SecretStale = true
		return &failure{Fault: providererr.Decode(err), Read: true}
	}
	return nil
}

// readCloudInitDigest reads the digest of the spec's secretRef, if it has one.
func (e *entity) readCloudInitDigest(ctx workflow.Context) error {
	ref := e.state.Spec.CloudInit.SecretRef
	if ref == nil {
		return nil
	}
	ctx = e.callContext(ctx, "read the digest of the cloud-init secret", activities.PriorityRead)
	in := instance.DigestInput{Provider: e.state.Spec.Provider, Ref: *ref, RefuseBlank: e.state.MadeFrom != ""}
	if e.state.Secret != nil {
		in.Known = e.state.Secret.SHA256
	}
	var digest instance.SecretDigest
	if err := e.callResult(ctx, instances.DigestCloudInit, in, &digest); err != nil {
		return err
	}
	if !e.state.beforeV9 && digest.SHA256 != in.Known {
		e.state.resetBackoff()
	}
	e.state.Secret = &digest
	return nil
}

// observationOf converts a read activity's result to an observation.
func observationOf(ctx workflow.Context, f workflow.Future) *observation {
	var a instance.Observation
	if err := f.Get(ctx, &a); err != nil {
		return &observation{Failure: &failure{Fault: providererr.Decode(err), Read: true}}
	}
	switch {
	case a.CreateFailed != nil:
		return &observation{CreateFailed: &failure{Fault: *a.CreateFailed, Read: true}}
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
