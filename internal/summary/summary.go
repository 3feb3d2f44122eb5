// Package summary derives the values that one-line listings show for a proxy or a Pool.
package summary

import (
	"fmt"
	"net"
	"strconv"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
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
	cause, ok := Cause(p.Status)
	isProvisioned := cause.Type == v1.ConditionProvisioned && cause.Status == v1.ConditionTrue
	if ok && !isProvisioned {
		return cause.Reason
	}

	health, _ := p.Status.Condition(v1.ConditionHealthy)
	_, stopped := p.Status.Condition(v1.ConditionReplacementStopped)
	_, pending := p.Status.Condition(v1.ConditionReplacementPending)
	_, retiring := p.Status.Condition(v1.ConditionRetiring)
	switch {
	case stopped:
		return v1.ReasonNeverHealthy
	case health.Status == v1.ConditionFalse:
		return health.Reason
	case pending:
		return v1.ConditionReplacementPending
	case retiring:
		return v1.ConditionRetiring
	case p.Status.Held:
		return v1.ConditionHeld
	case p.Status.AwaitingProbe:
		return "AwaitingProbe"
	case p.Status.Unverified():
		return health.Reason
	default:
		return ""
	}
}

// PoolReason returns the most important reason why p is not simply ready, or "". A reason
// about bans is followed by the site.
func PoolReason(p v1.Pool) string {
	for _, kind := range []string{
		v1.ConditionDeleting, v1.ConditionStalled, v1.ConditionMembersUnverified, v1.ConditionExitsBanned,
		v1.ConditionSpreadDegraded, v1.ConditionMembersStranded, v1.ConditionMaxAgeExceeded, v1.ConditionProgressing,
		v1.ConditionCertificateExpiring, v1.ConditionIdle, v1.ConditionExitsReused,
	} {
		if c, ok := p.Status.Condition(kind); ok && c.Status == v1.ConditionTrue {
			if site := p.Status.BanningSite; kind == v1.ConditionExitsBanned && site != "" {
				return c.Reason + "(" + site + ")" // without a space, so that it stays one column
			}
			return PoolCause(p.Status, c).Reason
		}
	}
	if c, ok := p.Status.Condition(v1.ConditionAvailable); ok && c.Status == v1.ConditionFalse {
		return c.Reason
	}
	return ""
}

// PoolProgress returns the member counts of p, such as "3 of 5 ready, 1 outdated".
func PoolProgress(p v1.Pool) string {
	s := p.Status
	if s.Phase == v1.PoolDeleting {
		return fmt.Sprintf("members left: %d", s.Replicas+s.DeletingReplicas) + stranded(s)
	}
	text := ReadyCount(s.ReadyReplicas, s.DesiredReplicas)
	if outdated := s.Replicas - s.UpdatedReplicas; outdated > 0 {
		text += fmt.Sprintf(", %d outdated", outdated)
	}
	if s.DeletingReplicas > 0 {
		text += fmt.Sprintf(", %d being deleted", s.DeletingReplicas)
	}
	return text + stranded(s)
}

// ReadyCount returns a text such as "3 of 5 ready". A Pool that shrinks or rolls out has more members than it wants,
// and "3 of 2" would read as a mistake.
func ReadyCount(ready, wanted int) string {
	if ready > wanted {
		return fmt.Sprintf("%d ready (%d wanted)", ready, wanted)
	}
	return fmt.Sprintf("%d of %d ready", ready, wanted)
}

func stranded(s v1.PoolStatus) string {
	if s.StrandedReplicas == 0 {
		return ""
	}
	return fmt.Sprintf(", %d stranded", s.StrandedReplicas)
}

// Stall returns why p's current spec cannot take effect, or "". A stall under an earlier spec
// does not count.
func Stall(p v1.Pool) string {
	if p.Status.Phase != v1.PoolStalled || p.Status.ObservedGeneration < p.Metadata.Generation {
		return ""
	}
	c, _ := p.Status.Condition(v1.ConditionStalled)
	return plaintext.CollapseSpace(PoolCause(p.Status, c).Reason + ": " + c.Message)
}

// PoolLine describes how far a Pool has got.
func PoolLine(p v1.Pool) string {
	m := p.Metadata
	line := fmt.Sprintf("pool %s/%s: %s, %s", m.Namespace, m.Name, p.Status.Phase, PoolProgress(p))
	if stall := Stall(p); stall != "" {
		line += " (" + stall + ")"
	}
	for _, kind := range []string{v1.ConditionMembersUnverified, v1.ConditionCertificateExpiring} {
		if c, ok := p.Status.Condition(kind); ok {
			line += "; warning: " + c.Message
		}
	}
	return line
}
