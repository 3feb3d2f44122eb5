package health

import (
	"hash/fnv"
	"time"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// reportFor returns the report for a probe result, and whether it would change the proxy's
// status. An inconclusive result is sent only to a proxy whose health is unknown.
func reportFor(p v1.Proxy, r probe.Ruling, now time.Time) (Report, bool) {
	current, _ := p.Status.Condition(v1.ConditionHealthy)
	report := Report{
		Healthy: r.Health == probe.HealthHealthy, Reason: r.Verdict.Reason,
		Message: r.Verdict.Text, EgressIP: r.Verdict.EgressIP,
	}
	if undecided(r) {
		report.Healthy, report.Undecided = false, true
		// Removing the target clears an unhealthy status, which no probe could clear any more.
		clears := report.Reason == v1.ReasonNoTarget && healthOf(p) == probe.HealthUnhealthy
		return report, clears || p.Status.Healthy == nil && current.Reason != report.Reason
	}
	if r.Health == probe.HealthHealthy {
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

func undecided(r probe.Ruling) bool {
	return r.Verdict.Reason == v1.ReasonInconclusive || r.Verdict.Reason == v1.ReasonNoTarget
}

// overdueSince returns when a proxy became unhealthy, and whether it is due for replacement. It
// must still be failing while its target is up; otherwise a new instance could not be verified.
func overdueSince(p v1.Proxy, r probe.Ruling, now time.Time) (since time.Time, overdue bool) {
	due := p.ReplaceAt()
	if due.IsZero() || undecided(r) || r.TargetDown || r.Health != probe.HealthUnhealthy || p.Status.Held {
		return time.Time{}, false
	}
	current, _ := p.Status.Condition(v1.ConditionHealthy)
	return current.LastTransitionTime, !now.Before(due)
}
