package pool

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// setStatus takes the status of a plan and the places of the members. It adds a timeline event for each condition that
// starts or changes its reason.
func (e *entity) setStatus(ctx workflow.Context, planned v1.PoolStatus, places []v1.Place) {
	s, now := &e.state, workflow.Now(ctx)
	previous := s.Status
	s.Status = planned
	s.Status.ObservedGeneration = s.Generation
	s.setConditions(now, previous.Conditions, planned.Conditions)
	settled := s.Status.Phase == v1.PoolReady && s.Status.ReadyReplicas >= s.Status.DesiredReplicas
	s.Status.Places = planner.NextPlaces(previous.Places, places, settled)
	for _, c := range planned.Conditions {
		old, _ := previous.Condition(c.Type)
		switch {
		case old.Reason == c.Reason || s.Deletion != nil:
		case c.Type == v1.ConditionProgressing:
			if old.Reason != v1.ReasonRotating && c.Reason == v1.ReasonComplete {
				e.addEvent(ctx, c.Reason, fmt.Sprintf("%d members are ready", planned.ReadyReplicas))
			}
		case c.Type != v1.ConditionAvailable:
			e.addEvent(ctx, c.Reason, c.Message)
		}
	}
}

// showRequest updates the status for a request that no round has seen yet.
func (s *State) showRequest(now time.Time, version workflow.Version) {
	previous := s.Status.Conditions
	conditions := []v1.Condition{
		{Type: v1.ConditionAvailable, Status: v1.ConditionFalse, Reason: v1.ReasonTooFewReady},
		{Type: v1.ConditionProgressing, Status: v1.ConditionTrue, Reason: s.Planner.Change},
	}
	// An empty Pool is Available only until members are wanted.
	empty := version >= versionRecorded && s.Status.ReadyReplicas == 0 && s.replicas() > 0
	if available, ok := s.Status.Condition(v1.ConditionAvailable); ok && !empty {
		conditions[0] = available
	}
	kept := []string{v1.ConditionSpreadDegraded, v1.ConditionExitsReused}
	if version >= versionRecorded {
		kept = append(kept, v1.ConditionMembersStranded, v1.ConditionMaxAgeExceeded, v1.ConditionExitsBanned,
			v1.ConditionMembersUnverified)
	}
	for _, c := range previous { // Stalled is dropped, because the request may be its fix
		if slices.Contains(kept, c.Type) {
			conditions = append(conditions, c)
		}
	}
	s.Status.DesiredReplicas = s.replicas()
	s.setConditions(now, previous, conditions)
}

// setConditions replaces the conditions, adds those that the planner does not know, and derives
// the phase. A condition keeps its transition time from previous unless it has changed.
func (s *State) setConditions(now time.Time, previous, conditions []v1.Condition) {
	conditions = slices.Clone(conditions)
	if s.Asleep {
		conditions = append(conditions, v1.Condition{
			Type: v1.ConditionIdle, Status: v1.ConditionTrue, Reason: v1.ReasonUnused,
			Message: "unused for " + string(s.Spec.Idle.After) + "; the next request wakes the pool",
		})
	}
	if s.Secrets.Expiry != "" {
		conditions = append(conditions, v1.Condition{
			Type: v1.ConditionCertificateExpiring, Status: v1.ConditionTrue, Reason: v1.ReasonCertificateExpiring,
			Message: s.Secrets.Expiry,
		})
	}
	if s.Deletion != nil {
		conditions = append(conditions, v1.Condition{
			Type: v1.ConditionDeleting, Status: v1.ConditionTrue, Reason: v1.ReasonInProgress,
			Message: s.deletingMessage(),
		})
	}

	before := v1.PoolStatus{Conditions: previous}
	for i, c := range conditions {
		conditions[i].LastTransitionTime = now
		if old, _ := before.Condition(c.Type); old.Status == c.Status && old.Reason == c.Reason {
			conditions[i].LastTransitionTime = old.LastTransitionTime
		}
	}

	s.Status.Conditions = conditions
	s.Status.Phase = s.phase()
}

func (s *State) deletingMessage() string {
	text := fmt.Sprintf("members left: %d", len(s.Planner.Members))
	for _, m := range s.Planner.Members {
		if m.State == planner.Deleting && m.Problem != "" {
			return fmt.Sprintf("%s; %s %s (%s)", text, m.Name, plaintext.Undeletable, m.Problem)
		}
	}
	if s.ListingDown && len(s.Planner.Members) == 0 {
		return text + "; waiting for Temporal Visibility to confirm that"
	}
	return text
}

func (s *State) phase() v1.PoolPhase {
	_, stalled := s.Status.Condition(v1.ConditionStalled)
	available, _ := s.Status.Condition(v1.ConditionAvailable)
	switch {
	case s.Deletion != nil:
		return v1.PoolDeleting
	case stalled:
		return v1.PoolStalled
	case s.Planner.Change != "":
		return v1.PoolProgressing
	case available.Status != v1.ConditionTrue:
		return v1.PoolDegraded
	case s.Asleep:
		return v1.PoolIdle
	default:
		return v1.PoolReady
	}
}

// addEvent adds an event to the timeline and logs it.
func (e *entity) addEvent(ctx workflow.Context, reason, detail string) {
	e.state.addEvent(v1.PoolEvent{At: workflow.Now(ctx), Reason: reason, Detail: detail})
	workflow.GetLogger(ctx).Info("pool changed", "pool", e.namespace+"/"+e.name, "reason", reason, "detail", detail)
}

// pool returns the Pool with its user-data redacted.
func (e *entity) pool() v1.Pool {
	s := &e.state
	return v1.Pool{
		Kind: v1.KindPool, Spec: s.Spec.Redacted(), Status: s.Status,
		Metadata: v1.Metadata{
			Namespace: e.namespace, Name: e.name, UID: e.uid, Generation: s.Generation,
			Labels: s.Labels, CreatedAt: s.CreatedAt,
		},
	}
}

// publish writes the Pool to the memo if it has changed. Each upsert adds a history event, so
// rewording a condition needs a new version unless it changes at the same moments.
func (e *entity) publish(ctx workflow.Context) {
	p := e.pool()
	workflow.SetCurrentDetails(ctx, details(p))
	raw, err := json.Marshal(withoutLaterFields(p))
	if err != nil || v1.Digest(raw) == e.state.Published {
		return
	}
	e.state.Published = v1.Digest(raw)
	if err := workflow.UpsertMemo(ctx, map[string]any{MemoPool: p}); err != nil {
		workflow.GetLogger(ctx).Error("publishing the memo", "error", err)
	}
}

// withoutLaterFields returns p as a worker of 0.8.0 sees it. Workers of both releases thus publish at the same moments,
// and can replay each other's histories without a version. A cause changes only together with its entry's message.
// The places matter once the Pool is idle, and that changes its conditions.
func withoutLaterFields(p v1.Pool) v1.Pool {
	p.Status.Places = nil
	p.Status.Spread = slices.Clone(p.Status.Spread)
	for i := range p.Status.Spread {
		p.Status.Spread[i].Cause = ""
	}
	return p
}

// details returns the Markdown summary for the Temporal Web UI.
func details(p v1.Pool) string {
	var b strings.Builder
	s := p.Status
	fmt.Fprintf(&b, "**%s**: %d of %d ready, %d updated, %d being deleted\n\nMembers: `WorkflowId STARTS_WITH \"%s-\"`\n",
		s.Phase, s.ReadyReplicas, s.DesiredReplicas, s.UpdatedReplicas, s.DeletingReplicas,
		proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name))
	for _, c := range s.Conditions {
		fmt.Fprintf(&b, "\n- %s: **%s** (%s)", c.Type, c.Status, c.Reason)
		if c.Message != "" {
			fmt.Fprintf(&b, ": %s", plaintext.CodeSpan(c.Message))
		}
	}
	return b.String()
}
