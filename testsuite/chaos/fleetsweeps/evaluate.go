package fleetsweeps

import (
	"fmt"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

// reasonReplace is the timeline reason for a requested replacement.
const reasonReplace = "ReplaceRequested"

// proxyRecord is the history of one proxy.
type proxyRecord struct {
	Name, UID  string
	Terminated time.Time // zero unless the workflow was terminated
	Proxy      v1.Proxy  // final state
	Timeline   []v1.Event
}

func (p proxyRecord) wasTerminated() bool { return !p.Terminated.IsZero() }

// refusal is a period in which an instance denied every request. A zero To means that the
// instance never recovered.
type refusal struct {
	UID, IP string
	span
}

// span is a time interval. The zero span is empty.
type span struct{ From, To time.Time }

// contains reports whether at is in the span. It excludes the first decisionDelay, in which
// earlier decisions still take effect.
func (s span) contains(at time.Time) bool {
	return !s.From.IsZero() && at.After(s.From.Add(decisionDelay)) && (s.To.IsZero() || at.Before(s.To))
}

// decisionDelay is the time allowed between a probe and the replacement that it causes.
const decisionDelay = 2 * time.Second

// observations are the input of evaluate.
type observations struct {
	Bounds    limits
	End       time.Time
	Proxies   []proxyRecord
	Log       []event              // backend events in order
	Instances []providers.Instance // final contents of the backend
	Refusals  []refusal

	// Periods in which all provider calls failed, the probe target was down, and most proxies
	// refused requests.
	ProviderOutage, TargetDown, MassFailure span
	FailedLists                             int64
	GCSweeps                                []gcSweep
	DriftSweeps                             []driftSweep
	Rounds                                  []round
}

// result counts violations by kind and has one message for each.
type result struct {
	FalseDeletes, FalseReplacements, OrphansLeft int
	Undetected                                   int // losses and refusals that the proxy never reported
	FalseUnhealthy                               int // working proxies marked unhealthy while the target was down
	NotServing                                   int // proxies that are not running and healthy at the end
	DriftP95, HealthP95                          time.Duration
	Violations                                   scenario.Violations
}

// passed ignores DriftP95 and HealthP95, which depend on the machine and are only reported.
func (res result) passed() bool {
	return res.FalseDeletes == 0 && res.FalseReplacements == 0 && res.OrphansLeft == 0 && res.Undetected == 0 &&
		res.FalseUnhealthy == 0 && res.NotServing == 0
}

func newReport(o observations) scenario.Report {
	const precision = 10 * time.Millisecond
	res := evaluate(o)
	return scenario.Report{
		InvariantsHold: res.passed(), Violations: res.Violations, Gaps: coverageGaps(o),
		Summary: fmt.Sprintf(
			"fleet: proxies=%d false_deletes=%d false_replacements=%d drift_p95=%s health_p95=%s orphans_left=%d",
			len(o.Proxies), res.FalseDeletes, res.FalseReplacements,
			res.DriftP95.Round(precision), res.HealthP95.Round(precision), res.OrphansLeft),
	}
}

// evaluate checks the scenario's invariants.
func evaluate(o observations) (res result) {
	for _, p := range o.Proxies {
		o.checkDeletes(&res, p)
		o.checkReplacements(&res, p)
		o.checkHealthReasons(&res, p)
		o.checkFinalState(&res, p)
	}
	for _, r := range o.Rounds {
		if r.Breaker && r.Replaced > 0 {
			res.Violations.Addf(&res.FalseReplacements, "false replacement: %d by a round whose breaker was open", r.Replaced)
		}
	}
	o.checkOrphans(&res)
	res.DriftP95 = p95(o.driftLatencies(&res))
	res.HealthP95 = p95(o.healthLatencies(&res))
	return res
}

// checkDeletes counts instances of an active proxy that were deleted without a replace request.
func (o observations) checkDeletes(res *result, p proxyRecord) {
	requests := p.times(reasonReplace)
	for _, ev := range o.events(p.UID, deleted) {
		switch {
		case !p.Terminated.IsZero() && ev.At.After(p.Terminated):
		case len(requests) > 0 && !requests[0].After(ev.At):
			requests = requests[1:]
		default:
			res.Violations.Addf(&res.FalseDeletes,
				"false delete: %s of %s, which was active and had no replace request", ev.IP, p.Name)
		}
	}
}

// checkReplacements counts replacements of working proxies, replacements while they must be
// suspended, and creates without a preceding delete or loss.
func (o observations) checkReplacements(res *result, p proxyRecord) {
	requests := p.times(reasonReplace)
	for _, at := range requests {
		switch {
		case o.TargetDown.contains(at):
			res.Violations.Addf(&res.FalseReplacements, "false replacement: of %s while the target was down", p.Name)
		case o.MassFailure.contains(at):
			res.Violations.Addf(&res.FalseReplacements, "false replacement: of %s while most proxies failed", p.Name)
		case !o.wasFailing(p.UID, at):
			res.Violations.Addf(&res.FalseReplacements, "false replacement: of %s, which was working", p.Name)
		}
	}
	creates, reasons := len(o.events(p.UID, created)), 1+len(o.events(p.UID, deleted))+len(o.events(p.UID, lost))
	for range creates - reasons {
		res.Violations.Addf(&res.FalseReplacements, "false replacement: %s created an extra instance", p.Name)
	}
}

// wasFailing reports whether a proxy's instance was refusing or missing at the given time.
func (o observations) wasFailing(uid string, at time.Time) bool {
	ip := ""
	for _, ev := range o.Log {
		if ev.UID != uid || ev.At.After(at) {
			continue
		}
		if ip = ""; ev.Kind == created {
			ip = ev.IP
		}
	}
	return ip == "" || slices.ContainsFunc(o.Refusals, func(r refusal) bool {
		return r.IP == ip && !r.From.After(at) && (r.To.IsZero() || !r.To.Add(decisionDelay).Before(at))
	})
}

// checkHealthReasons counts working proxies that were marked unhealthy during the target outage.
func (o observations) checkHealthReasons(res *result, p proxyRecord) {
	for _, reason := range []string{
		v1.ReasonUnreachable, v1.ReasonNoEgress, v1.ReasonBadResponse, v1.ReasonTLSIntercepted,
	} {
		for _, at := range p.times(reason) {
			if o.TargetDown.contains(at) && !o.wasFailing(p.UID, at) {
				res.Violations.Addf(&res.FalseUnhealthy,
					"falsely unhealthy: %s was marked %s while the target was down", p.Name, reason)
			}
		}
	}
}

// checkFinalState counts an active proxy that is not running and healthy at the end.
func (o observations) checkFinalState(res *result, p proxyRecord) {
	s := p.Proxy.Status
	if p.Terminated.IsZero() && (s.Phase != v1.PhaseRunning || s.Healthy == nil || !*s.Healthy) {
		res.Violations.Addf(&res.NotServing, "not serving at the end: %s is %s (%v)", p.Name, s.Phase, s.Conditions)
	}
}

// maxOrphanSweeps is how many sweeps an orphan may survive once it is old enough.
const maxOrphanSweeps = 2

// checkOrphans counts unowned instances at the end, and orphans that survived too many sweeps.
func (o observations) checkOrphans(res *result) {
	instanceByUID := map[string]string{}
	for _, p := range o.Proxies {
		if p.Terminated.IsZero() {
			instanceByUID[p.UID] = p.Proxy.Status.ProviderID
			continue
		}
		for _, ev := range o.events(p.UID, deleted) {
			due := p.Terminated.Add(minAge)
			survived := count(o.GCSweeps, func(s gcSweep) bool { return s.At.After(due) && s.At.Before(ev.At) })
			if survived > maxOrphanSweeps {
				res.Violations.Addf(&res.OrphansLeft, "orphan deleted late: %s of %s survived %d sweeps", ev.IP, p.Name, survived)
			}
		}
	}
	for _, i := range o.Instances {
		if id, ok := instanceByUID[i.UID]; !ok || id != i.ID {
			res.Violations.Addf(&res.OrphansLeft, "orphan remains: %s with UID %s", i.ID, i.UID)
		}
	}
}
