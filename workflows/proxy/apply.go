package proxy

import (
	"errors"
	"fmt"
	"maps"
	"reflect"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

func (e *entity) validateApply(in ApplyInput) error {
	if err := e.rejectIfDeleting(); err != nil {
		return err
	}
	spec, err := in.Spec.Restored(e.state.Spec)
	if err == nil {
		err = errors.Join(e.validateSpec(spec, in.Precondition), e.validateLabels(in.Labels, in.Precondition))
	}
	if err != nil {
		return rejectInvalid(err)
	}
	if current := e.state.Spec.Provider; in.Spec.Provider != current {
		return reject(ErrConflict, Rejection{
			"spec.provider", in.Spec.Provider,
			fmt.Sprintf("differs from %q and cannot change; delete the proxy and create a new one", current),
		})
	}
	return e.requireCloudInit(ErrInvalid, spec, false)
}

// validateSpec applies the checks for a submitted spec. They can get stricter without a workflow
// version, because a replay skips validators. A Pool, which always names its member's UID, gets only
// the basic checks: its template was accepted earlier, and must keep working.
func (e *entity) validateSpec(spec v1.ProxySpec, pre Precondition) error {
	if e.isFromPool(pre) {
		return spec.ValidateIn(e.namespace)
	}
	return speccheck.ProxySpec(spec, e.namespace)
}

// validateLabels is validateSpec for the labels.
func (e *entity) validateLabels(labels map[string]string, pre Precondition) error {
	if !e.isFromPool(pre) {
		if err := speccheck.LabelCount(labels); err != nil {
			return err
		}
	}
	return v1.ValidateLabels(labels)
}

func (e *entity) isFromPool(pre Precondition) bool { return e.state.isMember() && pre.IfUID != "" }

// handleApply stores the spec and labels. Whether the instance has to be replaced is left to the
// next round.
func (e *entity) handleApply(ctx workflow.Context, in ApplyInput) {
	s := &e.state
	spec, err := in.Spec.Restored(s.Spec)
	if err != nil {
		return // the validator rejects this
	}
	if spec.TLS != nil && e.droppedTLS(ctx) {
		spec.TLS = nil
	}
	spec = e.upgradeFor(ctx, spec)

	e.clearAdopted(spec)
	if usesSecrets(spec) && !e.leavesSecretsToPool(ctx) {
		s.SecretStale = true
	}

	relabelled := !maps.Equal(in.Labels, s.Labels)
	if relabelled {
		s.Labels = in.Labels
		e.dirty = true
	}
	if !reflect.DeepEqual(spec, s.Spec) {
		s.setSpec(spec)
		s.Generation++
		s.resetBackoff()
		e.wake(ctx, v1.ReasonSpecChanged, fmt.Sprintf("generation %d", s.Generation))
		return
	}

	if relabelled {
		s.countLabelEdit()
	}
	// An unchanged spec re-reads the secrets, but does not end a backoff: a deployment tool may apply
	// it every few seconds.
	if s.SecretStale && !s.InBackoff {
		e.woken = true
	}
}

// countLabelEdit starts a new generation, so that If-Match covers labels. Labels need no
// round, so a status that was up to date remains so.
func (s *State) countLabelEdit() {
	if s.version8 {
		return
	}
	if s.Status.ObservedGeneration == s.Generation {
		s.Status.ObservedGeneration++
	}
	s.Generation++
}

// setSpec changes the spec. The published port, placement, authRef and tls remain the instance's, or
// clients would be sent to a port that nothing listens on until the replacement is done.
func (s *State) setSpec(spec v1.ProxySpec) {
	instance := v1.Proxy{Spec: s.Spec, Status: s.Status}.InstanceSpec()
	s.Spec = spec
	if s.hasFailure(v1.FailedCreate) { // the new spec may be its fix
		s.Status.Failure = nil
	}
	mayHaveInstance := s.Status.ProviderID != "" || s.Creating
	if !s.version8 && mayHaveInstance {
		s.setInstanceSpec(instance)
	}
}

// setInstanceSpec publishes what the instance was created from, if that differs from the spec.
func (s *State) setInstanceSpec(instance v1.InstanceSpec) {
	s.Status.InstanceSpec = nil
	if instance != (v1.Proxy{Spec: s.Spec}).InstanceSpec() {
		s.Status.InstanceSpec = &instance
	}
}
