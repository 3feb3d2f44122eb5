package health

import (
	"hash/fnv"
	"time"

	"github.com/egressfleet/egressfleet/activities/healthrule"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// reportFor returns the report for a probe result, and whether it would change the proxy's
// status. An inconclusive result never takes a proxy out of discovery.
func reportFor(p v1.Proxy, r probe.RoundResult, now time.Time) (Report, bool) {
	current, _ := p.Status.Condition(v1.ConditionHealthy)
	report := Report{
		Healthy: r.Health == probe.HealthHealthy, Reason: r.Verdict.Reason,
		Message: r.Verdict.Text, EgressIP: r.Verdict.EgressIP,
	}
	if healthrule.Undecided(r) {
		if reason, usable := healthrule.UsableUnverified(p, r.Verdict); usable {
			report.Healthy = true
			report.Reason = reason
			return report, current.Reason != reason
		}
		report.Healthy = false
		report.Undecided = true
		// Without a target, an unhealthy status lasts only while a ping confirms it. The worker may have no route.
		clears := report.Reason == v1.ReasonNoTarget && healthOf(p) == probe.HealthUnhealthy
		newReason := p.Status.Healthy == nil && current.Reason != report.Reason
		return report, clears || newReason
	}
	if r.Health == probe.HealthHealthy && !r.Verdict.Passed() {
		report.Reason = v1.ReasonHealthy // even if one attempt failed
	}
	newEgressIP := report.EgressIP != "" && report.EgressIP != p.Status.EgressIP &&
		(p.Status.EgressIP == "" || egressIPDue(p.Metadata.UID, now))
	return report, r.Changed || current.Reason != report.Reason || newEgressIP
}

// egressIPDue limits egress IP updates to one minute per hour, chosen by UID. Behind a NAT pool
// the address can change in every round.
func egressIPDue(uid string, now time.Time) bool {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(uid))
	return int(hash.Sum32()%60) == now.Minute()
}
