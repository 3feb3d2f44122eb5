// Package summary derives the values that one-line listings show for a proxy.
package summary

import (
	"net"
	"strconv"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Address returns the ip:port of p's instance, or "" if it has no IP yet.
func Address(p v1.Proxy) string {
	if p.Status.IP == "" {
		return ""
	}
	return net.JoinHostPort(p.Status.IP, strconv.Itoa(p.InstanceSpec().Port))
}

// Reason returns the most important reason why p is not operating normally, or "".
func Reason(p v1.Proxy) string {
	if c, ok := p.Status.Condition(v1.ConditionDeleting); ok && c.Status == v1.ConditionTrue {
		return c.Reason
	}
	if c, ok := p.Status.Condition(v1.ConditionProvisioned); ok && c.Status != v1.ConditionTrue {
		return c.Reason
	}
	health, _ := p.Status.Condition(v1.ConditionHealthy)
	_, stopped := p.Status.Condition(v1.ConditionReplacementStopped)
	_, pending := p.Status.Condition(v1.ConditionReplacementPending)
	switch {
	case stopped:
		return v1.ReasonNeverHealthy
	case health.Status == v1.ConditionFalse:
		return health.Reason
	case pending:
		return v1.ConditionReplacementPending
	case p.Status.Held:
		return v1.ConditionHeld
	case p.Status.AwaitingProbe:
		return "AwaitingProbe"
	default:
		return ""
	}
}
