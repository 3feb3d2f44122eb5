package proxy

import (
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// OpenProxyReport is the payload of the openProxy signal.
type OpenProxyReport struct {
	Status  v1.ConditionStatus `json:"status"` // True: it serves unauthorised clients
	Reason  string             `json:"reason"`
	Message string             `json:"message,omitempty"`
	IP      string             `json:"ip,omitempty"` // the probed address
}

// onOpenProxy sets the OpenProxy condition, which does not affect discovery.
func (e *entity) onOpenProxy(r OpenProxyReport) {
	s := &e.state.Status
	aboutAnotherAddress := r.IP != "" && r.IP != s.IP
	if s.ProviderID == "" || aboutAnotherAddress {
		return
	}
	c := v1.Condition{
		Type: v1.ConditionOpenProxy, Status: v1.ConditionUnknown,
		Reason: plaintext.Truncate(r.Reason, maxReasonLen), Message: plaintext.Truncate(r.Message, maxMessageLen),
	}
	if r.Status == v1.ConditionTrue || r.Status == v1.ConditionFalse {
		c.Status = r.Status
	}
	previous, _ := s.Condition(v1.ConditionOpenProxy)
	s.SetCondition(workflow.Now(e.signals.ctx), c)
	e.dirty = true
	if previous.Reason != c.Reason {
		e.addEvent(e.signals.ctx, c.Reason, "", c.Message)
	}
}
