// Package healthrule decides what a probe's result does to a proxy's status, and which proxies a
// health round asks to have replaced. It is pure.
package healthrule

import (
	"time"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Undecided reports whether a probe says nothing about the proxy.
func Undecided(r probe.RoundResult) bool {
	return !r.Verdict.Passed() && !r.Verdict.Failed()
}

// SpareUnreached takes back the failures that may only mean that the worker has no route to the proxies. The slices are
// parallel, and results is changed in place.
//
// A worker without a target needs no such route: the firewall may admit only the crawlers. It may then drop the
// worker's connections, or refuse them as a dead proxy would. So the failure of a proxy that has no target and no
// verdict yet counts only if another proxy of its provider has passed.
func SpareUnreached(proxies []*v1.Proxy, jobs []probe.Job, results []probe.RoundResult) {
	reached := map[string]bool{}
	for i, r := range results {
		if r.Verdict.Passed() {
			reached[proxies[i].Spec.Provider] = true
		}
	}

	for i, j := range jobs {
		r := &results[i]
		mayLackRoute := j.Target.IsZero() && j.Before == probe.HealthUnknown && !reached[proxies[i].Spec.Provider]
		if !mayLackRoute || r.Verdict.Reason != v1.ReasonUnreachable {
			continue
		}
		r.Health = probe.HealthUnknown
		r.Changed = false
		r.Verdict.Reason = v1.ReasonNoTarget
		r.Verdict.Text = "no proxy of its provider responds, so the worker may have no route to them: " + r.Verdict.Text
	}
}

// UsableUnverified reports whether p belongs in discovery after an undecided probe. If so, its Healthy
// condition becomes True with the returned reason. Otherwise its health stays as it is.
//
// A healthy proxy stays in discovery, but must not go on claiming that it passes. A new or unhealthy
// proxy enters if it responds, because no probe can pass before the target is back. Without that, a Pool
// could not replace the members that went down with the target, nor use them when they return.
func UsableUnverified(p v1.Proxy, v probe.Verdict) (reason string, usable bool) {
	healthy := p.Status.Healthy != nil && *p.Status.Healthy
	switch {
	case v.Responding:
		return v1.ReasonResponding, healthy || p.Status.Healthy == nil || responseDisprovesFailure(p)
	case v.Reason == v1.ReasonNoTarget:
		// No later probe would end the unverified state.
		return v1.ReasonNoTarget, healthy && p.Status.Unverified()
	case v.Cause == probe.CauseAuthRequired:
		// After an edit of its login, a demand for the old one is all that is expected of a proxy.
		return "", false
	default:
		return v1.ReasonInconclusive, healthy
	}
}

// responseDisprovesFailure reports whether p last failed at a step that a responding proxy has got
// past. The other failures concern the tunnel, and only a target can show that they are over.
func responseDisprovesFailure(p v1.Proxy) bool {
	current, _ := p.Status.Condition(v1.ConditionHealthy)
	switch current.Reason {
	case v1.ReasonUnreachable, v1.ReasonProxyTLSFailed, v1.ReasonAuthRequired, v1.ReasonRefused:
		return true
	default:
		return false
	}
}

// OverdueSince returns when a proxy became unhealthy, and whether it is due for replacement. It
// must still be failing while its target is up; otherwise a new instance could not be verified.
func OverdueSince(p v1.Proxy, r probe.RoundResult, now time.Time) (since time.Time, overdue bool) {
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
