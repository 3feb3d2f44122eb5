// Package explain describes in sentences why a proxy or a Pool is in its phase and what happens
// next. It does no I/O: the result depends only on the arguments.
package explain

import (
	"fmt"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/internal/summary"
)

// Explanation describes a proxy or a Pool in entries of one or two sentences. It contains no user data.
type Explanation struct {
	// Now describes the current state.
	Now []string `json:"now"`
	// Why gives the causes, including backend errors.
	Why []string `json:"why"`
	// Next describes upcoming actions and suggests fixes.
	Next []string `json:"next"`
}

// Of explains p. The timeline may be empty, for example if no worker is available.
func Of(p v1.Proxy, timeline []v1.Event, now time.Time) Explanation {
	x := explainer{p, timeline, now}
	return Explanation{
		Now: nonEmpty(x.phase(), x.discovery(), x.held(), x.pool(), x.spec()),
		Why: nonEmpty(x.cause(), x.health(), x.openProxy(), x.certificate(), x.condition(v1.ConditionReplacementPending),
			x.condition(v1.ConditionReplacementStopped), x.condition(v1.ConditionRetiring), x.condition(v1.ConditionAdopted),
			x.lastRequest(), x.pastFailures()),
		Next: nonEmpty(x.next(), x.healthOutlook()),
	}
}

// explainer builds the sentences of an Explanation. Its methods return "" if they do not apply.
type explainer struct {
	v1.Proxy
	timeline []v1.Event
	now      time.Time
}

func nonEmpty(sentences ...string) []string {
	all := []string{}
	for _, s := range sentences {
		if s != "" {
			all = append(all, s)
		}
	}
	return all
}

func (x explainer) phase() string {
	name, s := x.Metadata.Namespace+"/"+x.Metadata.Name, x.Status
	if s.Phase == "" {
		return name + " has been submitted, but no worker has processed it yet."
	}
	duration := ""
	if !s.Since.IsZero() {
		duration = " (for " + Duration(x.now.Sub(s.Since)) + ")"
	}
	meaning, known := phaseMeanings()[s.Phase]
	if !known {
		meaning = "this CLI does not know the phase and may be older than the workers"
	}
	if s.Phase == v1.PhaseBlocked && s.Serving() {
		meaning = "calls to its provider have stopped, but its instance was running when last seen"
	}
	if s.Draining() {
		meaning = "its instance keeps running so that open connections can finish"
	}
	return fmt.Sprintf("%s is %s%s: %s.", name, s.Phase, duration, meaning)
}

func phaseMeanings() map[v1.Phase]string {
	return map[v1.Phase]string{
		v1.PhasePending:      "it has no instance yet",
		v1.PhaseProvisioning: "its instance has been requested but is not yet running with an address",
		v1.PhaseRunning:      "its instance is running and has an address",
		v1.PhaseReplacing:    "its instance is being deleted before a new one is created",
		v1.PhaseBlocked:      "it has stopped retrying because of a permanent error",
		v1.PhaseDeleting:     "its instance is being deleted",
	}
}

func (x explainer) discovery() string {
	e, reachable := v1.ReachableOf(x.Proxy)
	switch {
	case e.Healthy && e.Unprobed:
		return "It is listed in discovery as " + e.URL + ", although it has not passed a probe yet."
	case e.Healthy:
		return "It is listed in discovery as " + e.URL + "."
	case reachable && x.Status.AwaitingProbe:
		return "It is not listed in discovery until its new instance passes a probe."
	case reachable:
		return "It is not listed in discovery because it failed its probes."
	default:
		return "It is not listed in discovery."
	}
}

func (x explainer) certificate() string {
	if warning := certpin.Warning(x.Status.Certificate, x.now); warning != "" {
		return "Warning: " + warning + "."
	}
	return ""
}

func (x explainer) held() string {
	c, _ := x.Status.Condition(v1.ConditionHeld)
	if !x.Status.Held {
		return ""
	}
	why := strings.Join(nonEmpty(c.Reason, Clean(c.Message)), ", ")
	if why != "" {
		why = " (" + why + ")"
	}
	return "It has been held out of discovery" + x.since(c) + why + "; its instance is not affected."
}

func (x explainer) pool() string {
	if x.Metadata.Pool == "" {
		return ""
	}
	return fmt.Sprintf("It is a member of pool %s; see \"egressfleet explain pool %[1]s%s\".",
		x.Metadata.Pool, NamespaceFlag(x.Metadata))
}

// spec reports a spec change that the workflow has not processed yet.
func (x explainer) spec() string {
	return unobservedSpec(x.Metadata.Generation, x.Status.ObservedGeneration)
}

func unobservedSpec(generation, observed int64) string {
	if observed >= generation {
		return ""
	}
	return fmt.Sprintf("Its spec is at generation %d, but only generation %d has been processed.", generation, observed)
}

// cause explains the reason of the primary condition.
func (x explainer) cause() string {
	c, ok := x.primaryCondition()
	if !ok {
		return ""
	}
	reason, known := lookupCause(x.Status, c)
	if x.DrainExtended() {
		reason.why = "The deletion is waiting for a response that still flows through the instance"
	}
	if !known {
		return fmt.Sprintf("The reason is %s%s; this CLI does not know it and may be older than the workers.%s",
			c.Reason, x.since(c), Quoted("Details", c.Message))
	}
	text := fmt.Sprintf("%s (%s%s).", reason.why, c.Reason, x.since(c))
	// The message of a boot is no error, but it has the backend's own reason, such as Unschedulable.
	if reason.quoteMessage || c.Reason == v1.ReasonProvisioning {
		text += Quoted("Details", c.Message)
	}
	return text
}

// primaryCondition returns the condition that determines the phase.
func (x explainer) primaryCondition() (v1.Condition, bool) { return summary.Cause(x.Status) }

func (x explainer) health() string {
	c, ok := x.Status.Condition(v1.ConditionHealthy)
	if !ok || !x.Status.Serving() {
		return "" // probe results are stale once the instance stops serving
	}
	if x.Spec.HealthCheck.Disabled {
		return "It is not probed because spec.healthCheck.disabled is set."
	}
	return x.probeResult(c)
}

func (x explainer) openProxy() string {
	c, ok := x.Status.Condition(v1.ConditionOpenProxy)
	if !ok || c.Status == v1.ConditionFalse || !x.Status.Serving() {
		return ""
	}
	return x.probeResult(c)
}

// condition explains a condition that is present only while it applies.
func (x explainer) condition(kind string) string {
	c, ok := x.Status.Condition(kind)
	if !ok || x.Status.Phase == v1.PhaseDeleting {
		return ""
	}
	reason, known := lookupReason(c.Type, c.Reason)
	if !known {
		return ""
	}
	return fmt.Sprintf("%s (%s%s).", reason.why, c.Reason, x.since(c))
}

func (x explainer) probeResult(c v1.Condition) string {
	reason, known := lookupReason(c.Type, c.Reason)
	if !known {
		reason = reasonText{why: "Unknown probe result; this CLI may be older than the workers", quoteMessage: true}
	}
	text := fmt.Sprintf("%s (%s%s).", reason.why, c.Reason, x.since(c))
	if reason.quoteMessage {
		text += Quoted("Probe result", c.Message)
	}
	return text
}

// lastRequest describes the latest request to the proxy: the newest event that is not an error,
// a condition change, a timeout or a step of a drain.
func (x explainer) lastRequest() string {
	for i := len(x.timeline) - 1; i >= 0; i-- {
		e := x.timeline[i]
		isAboutDrain := e.Reason == "DrainExtended" || e.Reason == "DrainEnded"
		if e.Class == "" && !isReason(e.Reason) && !strings.HasSuffix(e.Reason, "Timeout") && !isAboutDrain {
			return fmt.Sprintf("The last request was %s, %s ago.%s",
				e.Reason, Duration(x.now.Sub(e.At)), Quoted("Reason given", e.Detail))
		}
	}
	return ""
}

// pastFailures summarises the errors of a proxy that has since been provisioned.
func (x explainer) pastFailures() string {
	c, ok := x.primaryCondition()
	if !ok || c.Type != v1.ConditionProvisioned || c.Status != v1.ConditionTrue {
		return ""
	}
	failed, last := 0, v1.Event{}
	for _, e := range x.timeline {
		if e.Class != "" {
			failed, last = failed+1, e
		}
	}
	if failed == 0 {
		return ""
	}
	return fmt.Sprintf("Its timeline has %d events, of which %d failed, most recently %s ago with %s.",
		len(x.timeline), failed, Duration(x.now.Sub(last.At)), last.Reason)
}

func (x explainer) since(c v1.Condition) string {
	if c.LastTransitionTime.IsZero() {
		return ""
	}
	return ", " + Duration(x.now.Sub(c.LastTransitionTime)) + " ago"
}
