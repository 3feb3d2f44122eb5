// Package healthrule decides which proxies a health round asks to have replaced. It is pure.
package healthrule

import (
	"time"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Undecided reports whether a probe says nothing about the proxy.
func Undecided(r probe.Ruling) bool {
	return r.Verdict.Reason == v1.ReasonInconclusive || r.Verdict.Reason == v1.ReasonNoTarget
}

// OverdueSince returns when a proxy became unhealthy, and whether it is due for replacement. It
// must still be failing while its target is up; otherwise a new instance could not be verified.
func OverdueSince(p v1.Proxy, r probe.Ruling, now time.Time) (since time.Time, overdue bool) {
	due := p.ReplaceAt()
	if due.IsZero() || Undecided(r) || r.TargetDown || r.Health != probe.HealthUnhealthy || p.Status.Held {
		return time.Time{}, false
	}
	current, _ := p.Status.Condition(v1.ConditionHealthy)
	return current.LastTransitionTime, !now.Before(due)
}

// Replaceable reports whether a health round may request a replacement. A request in every
// round would retry a Blocked proxy, and use up the slot of a proxy that can act. A Pool
// handles members that have never been ready on its own.
func Replaceable(p v1.Proxy) bool {
	_, pending := p.Status.Condition(v1.ConditionReplacementPending)
	if p.Metadata.Pool != "" {
		_, retiring := p.Status.Condition(v1.ConditionRetiring)
		return !pending && !retiring && !p.Status.AwaitingProbe
	}
	return p.Status.Phase != v1.PhaseBlocked && !pending
}
