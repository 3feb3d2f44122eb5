package main

import (
	"fmt"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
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
	Violations                                   []string
}

// passed ignores DriftP95 and HealthP95, which depend on the machine and are only reported.
func (v result) passed() bool {
	return v.FalseDeletes == 0 && v.FalseReplacements == 0 && v.OrphansLeft == 0 && v.Undetected == 0 &&
		v.FalseUnhealthy == 0 && v.NotServing == 0
}

func (v *result) note(count *int, format string, args ...any) {
	*count++
	v.Violations = append(v.Violations, fmt.Sprintf(format, args...))
}

// evaluate checks the scenario's invariants.
func evaluate(e observations) (v result) {
	for _, l := range e.Proxies {
		e.checkDeletes(&v, l)
		e.checkReplacements(&v, l)
		e.checkHealthReasons(&v, l)
		e.checkFinalState(&v, l)
	}
	for _, r := range e.Rounds {
		if r.Breaker && r.Replaced > 0 {
			v.note(&v.FalseReplacements, "false replacement: %d by a round whose breaker was open", r.Replaced)
		}
	}
	e.checkOrphans(&v)
	v.DriftP95 = p95(e.driftLatencies(&v))
	v.HealthP95 = p95(e.healthLatencies(&v))
	return v
}

// checkDeletes counts instances of an active proxy that were deleted without a replace request.
func (e observations) checkDeletes(v *result, l proxyRecord) {
	requests := l.times(reasonReplace)
	for _, h := range e.events(l.UID, deleted) {
		switch {
		case !l.Terminated.IsZero() && h.At.After(l.Terminated):
		case len(requests) > 0 && !requests[0].After(h.At):
			requests = requests[1:]
		default:
			v.note(&v.FalseDeletes, "false delete: %s of %s, which was active and had no replace request", h.IP, l.Name)
		}
	}
}

// checkReplacements counts replacements of working proxies, replacements while they must be
// suspended, and creates without a preceding delete or loss.
func (e observations) checkReplacements(v *result, l proxyRecord) {
	requests := l.times(reasonReplace)
	for _, at := range requests {
		switch {
		case e.TargetDown.contains(at):
			v.note(&v.FalseReplacements, "false replacement: of %s while the target was down", l.Name)
		case e.MassFailure.contains(at):
			v.note(&v.FalseReplacements, "false replacement: of %s while most proxies failed", l.Name)
		case !e.wasFailing(l.UID, at):
			v.note(&v.FalseReplacements, "false replacement: of %s, which was working", l.Name)
		}
	}
	creates, reasons := len(e.events(l.UID, created)), 1+len(e.events(l.UID, deleted))+len(e.events(l.UID, lost))
	for range creates - reasons {
		v.note(&v.FalseReplacements, "false replacement: %s created an extra instance", l.Name)
	}
}

// wasFailing reports whether a proxy's instance was refusing or missing at the given time.
func (e observations) wasFailing(uid string, at time.Time) bool {
	ip := ""
	for _, h := range e.Log {
		if h.UID != uid || h.At.After(at) {
			continue
		}
		if ip = ""; h.Kind == created {
			ip = h.IP
		}
	}
	return ip == "" || slices.ContainsFunc(e.Refusals, func(r refusal) bool {
		return r.IP == ip && !r.From.After(at) && (r.To.IsZero() || !r.To.Add(decisionDelay).Before(at))
	})
}

// checkHealthReasons counts working proxies that were marked unhealthy during the target outage.
func (e observations) checkHealthReasons(v *result, l proxyRecord) {
	for _, reason := range []string{
		v1.ReasonUnreachable, v1.ReasonNoEgress, v1.ReasonBadResponse, v1.ReasonTLSIntercepted,
	} {
		for _, at := range l.times(reason) {
			if e.TargetDown.contains(at) && !e.wasFailing(l.UID, at) {
				v.note(&v.FalseUnhealthy, "falsely unhealthy: %s was marked %s while the target was down", l.Name, reason)
			}
		}
	}
}

// checkFinalState counts an active proxy that is not running and healthy at the end.
func (e observations) checkFinalState(v *result, l proxyRecord) {
	s := l.Proxy.Status
	if l.Terminated.IsZero() && (s.Phase != v1.PhaseRunning || s.Healthy == nil || !*s.Healthy) {
		v.note(&v.NotServing, "not serving at the end: %s is %s (%v)", l.Name, s.Phase, s.Conditions)
	}
}

// maxOrphanSweeps is how many sweeps an orphan may survive once it is old enough.
const maxOrphanSweeps = 2

// checkOrphans counts unowned instances at the end, and orphans that survived too many sweeps.
func (e observations) checkOrphans(v *result) {
	instanceByUID := map[string]string{}
	for _, l := range e.Proxies {
		if l.Terminated.IsZero() {
			instanceByUID[l.UID] = l.Proxy.Status.ProviderID
			continue
		}
		for _, h := range e.events(l.UID, deleted) {
			due := l.Terminated.Add(minAge)
			survived := count(e.GCSweeps, func(s gcSweep) bool { return s.At.After(due) && s.At.Before(h.At) })
			if survived > maxOrphanSweeps {
				v.note(&v.OrphansLeft, "orphan deleted late: %s of %s survived %d sweeps", h.IP, l.Name, survived)
			}
		}
	}
	for _, i := range e.Instances {
		if id, ok := instanceByUID[i.UID]; !ok || id != i.ID {
			v.note(&v.OrphansLeft, "orphan remains: %s with UID %s", i.ID, i.UID)
		}
	}
}
