package proxy

import (
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// HealthReport is the payload of the health signal, sent when a probe verdict changes.
type HealthReport struct {
	Healthy  bool   `json:"healthy"`
	Reason   string `json:"reason"` // a verdict
	Message  string `json:"message,omitempty"`
	EgressIP string `json:"egressIP,omitempty"` // as the target saw it
	// IP and Of optionally identify the probed instance. A report about another is ignored.
	IP string           `json:"ip,omitempty"`
	Of InstanceIdentity `json:"of,omitzero"`
	// Undecided marks an inconclusive probe, which never overrides a verdict.
	Undecided bool `json:"undecided,omitempty"`
	// Initial marks a probe that started before the instance's first pass. Its failure is
	// obsolete once that pass has arrived.
	Initial bool `json:"initial,omitempty"`
	// PortOpen qualifies NoTarget: the port of a Pool member accepts connections.
	PortOpen bool `json:"portOpen,omitempty"`
}

// onHealth applies a verdict unless it is obsolete. It changes nothing at the backend.
func (e *entity) onHealth(r HealthReport) {
	s := &e.state
	if e.isObsolete(r) || s.awaitsPort(r) {
		return
	}
	// Without a target no probe could ever lift an unhealthy verdict.
	healthy := s.Status.Healthy != nil && *s.Status.Healthy
	if !s.version8 && r.Reason == v1.ReasonNoTarget && !healthy {
		s.clearVerdict()
	}
	if hasVerdict := s.Status.Healthy != nil; r.Undecided && hasVerdict {
		return
	}
	if r.Healthy {
		s.Status.AwaitingProbe = false
		s.Status.FailedInstances = 0
	}
	e.recordVerdict(r)
	s.setReplacementConditions(workflow.Now(e.signals.ctx))
}

// isObsolete reports whether a verdict has been overtaken since its probe began.
//
// A probe of a dying instance can time out after the successor is running, and a probe of a booting
// one can fail after another has passed. Either verdict would take a working proxy out of discovery.
func (e *entity) isObsolete(r HealthReport) bool {
	s := &e.state
	aboutAnotherInstance := !r.matches(e.uid, s.Status)
	if s.Status.ProviderID == "" || aboutAnotherInstance {
		return true
	}
	failedWhileBooting := r.Initial && !r.Healthy && s.EverHealthy
	return !s.version8 && (s.Spec.HealthCheck.Disabled || failedWhileBooting)
}

// clearVerdict returns the instance to unprobed when nothing will probe it again.
func (s *State) clearVerdict() {
	s.Status.Healthy = nil
	s.Status.AwaitingProbe = false
	s.Undecided = false
}

func (e *entity) recordVerdict(r HealthReport) {
	s := &e.state.Status
	r.Reason, r.EgressIP = plaintext.Truncate(r.Reason, maxReasonLen), plaintext.Truncate(r.EgressIP, maxReasonLen)
	r.Message = plaintext.Truncate(r.Message, maxMessageLen)
	c := r.condition()
	previous, _ := s.Condition(v1.ConditionHealthy)
	at := workflow.Now(e.signals.ctx)
	if previous.Status == c.Status { // a new reason alone does not restart replaceAfter
		at = previous.LastTransitionTime
	}
	s.SetCondition(at, c)
	e.dirty = true
	e.state.Undecided = r.Undecided
	if healthy := r.Healthy; !r.Undecided {
		s.Healthy = &healthy
	}
	e.state.EverHealthy = e.state.EverHealthy || r.Healthy
	if r.EgressIP != "" {
		s.EgressIP = r.EgressIP
	}
	undecidedForNewReason := r.Undecided && previous.Reason != r.Reason
	if previous.Status != c.Status || undecidedForNewReason {
		e.addEvent(e.signals.ctx, r.Reason, "", r.Message)
	}
}

func (r HealthReport) condition() v1.Condition {
	c := v1.Condition{Type: v1.ConditionHealthy, Status: v1.ConditionFalse, Reason: r.Reason, Message: r.Message}
	switch {
	case r.Healthy:
		c.Status = v1.ConditionTrue
	case r.Undecided:
		c.Status = v1.ConditionUnknown
	}
	return c
}

// matches reports whether the verdict concerns the current instance.
func (r HealthReport) matches(uid string, status v1.ProxyStatus) bool {
	return (r.IP == "" || r.IP == status.IP) && r.Of.matches(uid, status)
}
