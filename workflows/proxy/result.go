package proxy

import (
	"cmp"
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Result is the result of the Proxy workflow. It is serialised.
type Result struct {
	// Left describes any resources that were not deleted.
	Left string `json:"left,omitempty"`
	// Reason explains why they were left behind.
	Reason string `json:"reason,omitempty"`
}

// decideSkipCleanup closes the workflow without calling the provider.
func decideSkipCleanup(s State) plan {
	p := plan{actionNone, v1.PhaseDeleting, v1.ReasonLeftBehind, done()}
	if s.leftover() == "" {
		p.Action, p.Reason = actionForget, v1.ReasonInProgress
	}
	return p
}

// leftover describes the resources that may still exist, or returns "".
func (s State) leftover() string {
	switch {
	case s.Status.ProviderID != "":
		return fmt.Sprintf("instance %s on provider %s", s.Status.ProviderID, s.Spec.Provider)
	case s.Creating:
		return fmt.Sprintf("any instance from a create with unknown outcome on provider %s", s.Spec.Provider)
	default:
		return ""
	}
}

func (e *entity) result() Result {
	c, _ := e.state.Status.Condition(v1.ConditionDeleting)
	if c.Reason != v1.ReasonLeftBehind {
		return Result{}
	}
	return Result{Left: e.state.leftover(), Reason: cmp.Or(e.state.SkipCleanup, c.Message)}
}
