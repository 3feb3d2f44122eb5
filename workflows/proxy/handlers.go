package proxy

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/admission"
)

// Only is the precondition of an update.
type Only struct {
	// IfGeneration is the required generation; 0 matches any.
	IfGeneration int64 `json:"ifGeneration,omitempty"`
	// IfUID is the required UID; empty matches any. A delete signal honours it too.
	IfUID string `json:"ifUID,omitempty"`
}

// Check returns the rejection of an update whose precondition does not hold, or nil.
func (o Only) Check(uid string, generation int64) error {
	switch {
	case o.IfUID != "" && o.IfUID != uid:
		return reject(ErrConflict, Refusal{"metadata.uid", uid, "does not match the expected UID"})
	case o.IfGeneration != 0 && o.IfGeneration != generation:
		return reject(ErrConflict, Refusal{
			FieldGeneration, strconv.FormatInt(generation, 10),
			fmt.Sprintf("does not match the expected generation %d", o.IfGeneration),
		})
	default:
		return nil
	}
}

// ApplyInput is the input of apply. It replaces the spec and the labels.
type ApplyInput struct {
	Only
	Spec   v1.ProxySpec      `json:"spec"`
	Labels map[string]string `json:"labels,omitempty"`
}

// unsupportedByRun explains the rejection of an option that is newer than the run's version.
const unsupportedByRun = "is not supported by a run that an older release started; send the signal hint with " +
	`{"renew": true} and retry`

// ReplaceInput is the input of replace. If Of is set, only that instance is replaced.
type ReplaceInput struct {
	Only
	Reason string  `json:"reason,omitempty"`
	Of     Subject `json:"of,omitzero"`
	Force  bool    `json:"force,omitempty"` // skip or end the drain
}

// Subject identifies one instance of a proxy. The zero value matches any instance.
type Subject struct {
	UID       string    `json:"uid,omitempty"`
	CreatedAt time.Time `json:"createdAt,omitzero"` // status.instanceCreatedAt
}

// SubjectOf returns the Subject of p's current instance.
func SubjectOf(p v1.Proxy) Subject { return Subject{p.Metadata.UID, p.Status.InstanceCreatedAt} }

func (s Subject) matches(uid string, status v1.ProxyStatus) bool {
	return s == Subject{} || s.UID == uid && s.CreatedAt.Equal(status.InstanceCreatedAt)
}

// Why is the input of retry and resume. Its reason appears in the timeline.
type Why struct {
	Only
	Reason string `json:"reason,omitempty"`
}

// DeleteInput is the input of the update and of the signal delete. SkipCleanup, which
// needs a reason, closes the workflow without waiting for the backend.
type DeleteInput struct {
	Only
	Reason      string `json:"reason,omitempty"`
	SkipCleanup bool   `json:"skipCleanup,omitempty"`
	Force       bool   `json:"force,omitempty"` // skip or end the drain
}

// HoldInput is the input of hold. Without For, the hold lasts until resume.
type HoldInput struct {
	Only
	Reason string      `json:"reason,omitempty"`
	For    v1.Duration `json:"for,omitempty"`
}

// Receipt is the result of every update. Its user-data is redacted.
type Receipt struct {
	Proxy v1.Proxy `json:"proxy"`
	// BornOf is the ID of the request that created the proxy.
	BornOf string `json:"bornOf,omitempty"`
}

// register installs the update and query handlers. It must run before the workflow first blocks.
func (e *entity) register(ctx workflow.Context) error {
	return errors.Join(
		update(ctx, e, updateInfo{UpdateApply, "set the spec and labels"}, e.validateApply, e.handleApply),
		update(ctx, e, updateInfo{UpdateDelete, "delete the proxy and its instance"}, e.validateDelete, e.handleDelete),
		update(ctx, e, updateInfo{UpdateReplace, "replace the instance"}, e.validateReplace, e.handleReplace),
		update(ctx, e, updateInfo{UpdateRetry, "retry a failed operation now"}, e.validateRetry, e.handleRetry),
		update(ctx, e, updateInfo{UpdateHold, "take the proxy out of discovery"}, e.validateHold, e.handleHold),
		update(ctx, e, updateInfo{UpdateResume, "end a hold"}, e.validateResume, e.handleResume),
		workflow.SetQueryHandler(ctx, QueryStatus, func() (v1.ProxyStatus, error) { return e.state.Status, nil }),
		workflow.SetQueryHandler(ctx, QueryTimeline, func() ([]v1.Event, error) { return e.state.Timeline, nil }),
		workflow.SetQueryHandler(ctx, QueryMessages, func() (int64, error) { return e.state.Messages, nil }),
	)
}

type updateInfo struct{ name, description string }

// update registers an update handler. Updates that its validator rejects add no history.
func update[T interface{ Check(string, int64) error }](
	ctx workflow.Context, e *entity, u updateInfo,
	validate func(T) error, handle func(workflow.Context, T) (Receipt, error),
) error {
	return workflow.SetUpdateHandlerWithOptions(ctx, u.name, handle, workflow.UpdateHandlerOptions{
		Description: u.description,
		Validator: func(ctx workflow.Context, in T) error {
			// The retry of an update that was already applied passes its precondition.
			repeated := slices.Contains(e.state.Handled, workflow.GetCurrentUpdateInfo(ctx).ID)
			if err := in.Check(e.uid, e.state.Generation); err != nil && !repeated {
				return err
			}
			return validate(in)
		},
	})
}

func (e *entity) validateApply(in ApplyInput) error {
	if err := e.rejectIfDeleting(); err != nil {
		return err
	}
	spec, err := in.Spec.Restored(e.state.Spec)
	if err == nil {
		err = errors.Join(e.validateSpec(spec, in.Only), v1.ValidateLabels(in.Labels))
	}
	if field, ok := errors.AsType[*v1.FieldError](err); ok {
		return reject(ErrInvalid, Refusal{field.Field, field.Value, field.Problem})
	}
	if current := e.state.Spec.Provider; in.Spec.Provider != current {
		return reject(ErrConflict, Refusal{
			"spec.provider", in.Spec.Provider,
			fmt.Sprintf("differs from %q and cannot change; delete the proxy and create a new one", current),
		})
	}
	return e.requireCloudInit(ErrInvalid, spec, false)
}

// validateSpec needs no workflow version, because a replay skips validators. A Pool, which always
// names its member's UID, applies a stored template.
func (e *entity) validateSpec(spec v1.ProxySpec, only Only) error {
	if e.state.isMember() && only.IfUID != "" {
		return spec.ValidateIn(e.namespace)
	}
	return admission.ProxySpec(spec, e.namespace)
}

func (e *entity) handleApply(ctx workflow.Context, in ApplyInput) (Receipt, error) {
	return e.once(ctx, func() {
		spec, err := in.Spec.Restored(e.state.Spec)
		if err != nil {
			return // the validator rejects this
		}
		spec = e.upgradeFor(ctx, spec)
		e.clearAdopted(spec)
		if usesSecrets(spec) && !e.leavesSecretsToPool(ctx) {
			e.state.SecretStale = true
		}
		relabelled := !maps.Equal(in.Labels, e.state.Labels)
		if relabelled {
			e.state.Labels, e.dirty = in.Labels, true
		}
		if reflect.DeepEqual(spec, e.state.Spec) {
			if relabelled {
				e.state.countLabelEdit()
			}
			// Re-read the secret, unless that would cut a backoff short.
			e.woken = e.woken || e.state.SecretStale && !e.state.Patient
			return
		}
		e.state.setSpec(spec)
		e.state.Generation++
		e.state.resetBackoff()
		e.wake(ctx, v1.ReasonSpecChanged, fmt.Sprintf("generation %d", e.state.Generation))
	}), nil
}

// countLabelEdit starts a new generation, so that If-Match covers labels. Labels need no
// round, so a status that was up to date remains so.
func (s *State) countLabelEdit() {
	if s.beforeV9 {
		return
	}
	if s.Status.ObservedGeneration == s.Generation {
		s.Status.ObservedGeneration++
	}
	s.Generation++
}

// validateDelete accepts repeated deletes.
func (e *entity) validateDelete(in DeleteInput) error {
	if in.SkipCleanup && strings.TrimSpace(in.Reason) == "" {
		return reject(ErrInvalid, Refusal{"reason", "", "is empty; skipCleanup needs a reason"})
	}
	if in.SkipCleanup && e.version < versionDeadlines {
		return reject(ErrConflict, Refusal{"skipCleanup", "true", unsupportedByRun})
	}
	return nil
}

func (e *entity) handleDelete(ctx workflow.Context, in DeleteInput) (Receipt, error) {
	return e.once(ctx, func() { e.requestDelete(ctx, in) }), nil
}

func (e *entity) validateRetry(Why) error { return nil }

func (e *entity) handleRetry(ctx workflow.Context, in Why) (Receipt, error) {
	return e.once(ctx, func() {
		e.state.SecretStale = true
		e.state.resetBackoff()
		e.wake(ctx, "RetryRequested", in.Reason)
	}), nil
}

// once applies an update at most once. Temporal deduplicates update IDs only within a run.
func (e *entity) once(ctx workflow.Context, effect func()) Receipt {
	if e.state.markHandled(workflow.GetCurrentUpdateInfo(ctx).ID) {
		effect()
		e.state.setReplacementConditions(workflow.Now(ctx))
	}
	return Receipt{Proxy: e.proxy(), BornOf: e.state.BornOf}
}

// wake ends the current wait, whatever its kind, and adds a timeline event.
func (e *entity) wake(ctx workflow.Context, reason, detail string) {
	e.woken, e.dirty = true, true
	e.state.Wait = nil // do not carry the timer across continue-as-new
	e.state.Status.NextAttemptAt = time.Time{}
	e.addEvent(ctx, reason, "", detail)
}

// rejectIfDeleting also checks for a pending delete signal, because updates in the same workflow
// task are handled before signals.
func (e *entity) rejectIfDeleting() error {
	if e.state.Deleting || e.signals.deletePending() {
		return reject(ErrConflict, Refusal{"status.phase", string(v1.PhaseDeleting), "is final: the proxy is being deleted"})
	}
	return nil
}

func reject(kind string, r Refusal) error { return r.As(kind) }
