package explain

import (
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

// Fault is a condition that needs the user's attention. It is the part of an Explanation that package status shows.
type Fault struct {
	v1.Condition
	Cause string // one or two sentences
	Fix   string // empty if nothing is known to help
	// SuggestsRetry is set if Fix has the command that retries the proxy.
	SuggestsRetry bool
}

// retryCommand is the placeholder in a reason's help for that command.
const retryCommand = `"egressfleet retry"`

// ProxyFaults returns what is wrong with p. Work that is under way is no fault, and neither is a hold.
func ProxyFaults(p v1.Proxy, now time.Time) (faults []Fault) {
	add := func(c v1.Condition) {
		text, _ := lookupCause(p.Status, c)
		fix := strings.NewReplacer(
			retryCommand, memberCommand(`"egressfleet retry %s%s"`, p),
			"NAME", p.Metadata.Name+NamespaceFlag(p.Metadata),
		).Replace(text.help)
		faults = append(faults, Fault{
			Condition: c, Cause: causeOf(c, text), Fix: fix, SuggestsRetry: strings.Contains(text.help, retryCommand),
		})
	}

	cause, _ := summary.Cause(p.Status)
	stopped, _ := p.Status.Condition(v1.ConditionReplacementStopped)
	health, _ := p.Status.Condition(v1.ConditionHealthy)
	open, _ := p.Status.Condition(v1.ConditionOpenProxy)
	switch {
	case isUndeletable(p):
		add(cause)
	case p.Status.Phase == v1.PhaseDeleting:
	case p.Status.Phase == v1.PhaseBlocked, isProvisioningError(cause):
		add(cause)
	// The workflow applies these deadlines neither to an instance that has run before, nor to a replacement.
	case hasOutlasted(p.Status, v1.PhaseProvisioning, p.Spec.Deadlines.Provisioning.Or(v1.DefaultProvisioning), now):
		cause.Reason = v1.ReasonProvisioningTimeout
		add(cause)
	case hasOutlasted(p.Status, v1.PhaseReplacing, p.Spec.Deadlines.Delete.Or(v1.DefaultDelete), now):
		cause.Reason = v1.ReasonStuckDeleting
		faults = append(faults, Fault{
			Condition: cause, Cause: causeOf(cause, deleting()[cause.Reason]), Fix: "Check the old instance at the backend.",
		})
	case !p.Status.Serving():
	case p.Status.ReplacementStopped():
		add(stopped)
	case isDown(p) && health.Status != v1.ConditionTrue, isMisconfigured(p):
		add(health)
	}

	if open.Status == v1.ConditionTrue && p.Status.Serving() {
		add(open)
	}
	return faults
}

// hasOutlasted reports whether a proxy has been in a phase for longer than limit, apart from a drain.
func hasOutlasted(s v1.ProxyStatus, phase v1.Phase, limit time.Duration, now time.Time) bool {
	return s.Phase == phase && !s.Draining() && !s.Since.IsZero() && now.Sub(s.Since) > limit
}

// CannotDeleteOldInstance reports whether a replacement is held up by a delete that fails.
func CannotDeleteOldInstance(s v1.ProxyStatus) bool {
	return s.Phase != v1.PhaseDeleting && s.Failure != nil && s.Failure.Operation == v1.FailedDelete
}

// isProvisioningError excludes the loss of an instance, which the proxy repairs by itself.
func isProvisioningError(c v1.Condition) bool {
	return c.Status != v1.ConditionTrue && provisioned()[c.Reason].help != ""
}

// PoolFaults returns what is wrong with p, the most urgent first. It leaves out the number of ready members, and what
// the faults of the members and their bans say better.
func PoolFaults(p v1.Pool, members []v1.Proxy, now time.Time) (faults []Fault) {
	x := newPoolExplainer(p, members, now)
	x.showsListedCount = true
	routine := []string{v1.ConditionAvailable, v1.ConditionProgressing, v1.ConditionIdle, v1.ConditionDeleting}
	// A shared exit is how some providers work, and no step changes it.
	minor := []string{v1.ReasonEntryDown, v1.ReasonMostExitsBanned, v1.ReasonSharedExit, v1.ReasonWaitingForResponses}
	for _, c := range x.conditions() {
		if slices.Contains(routine, c.Type) || slices.Contains(minor, c.Reason) {
			continue
		}
		text, known := lookupPoolReason(c.Type, c.Reason)
		if !known {
			text = reasonText{}
		}
		cause := causeOf(c, text)
		if c.Reason == v1.ReasonDeletesFailing {
			cause += quoteFailedDelete(members)
		}
		faults = append(faults, Fault{Condition: c, Cause: cause, Fix: x.withName(x.advice(c, text.help))})
	}
	return faults
}

// quoteFailedDelete returns the backend's error for a member that cannot be deleted. The Pool keeps only its class.
func quoteFailedDelete(members []v1.Proxy) string {
	i := slices.IndexFunc(members, isUndeletable)
	if i < 0 {
		return ""
	}
	cause, _ := summary.Cause(members[i].Status)
	return Quoted("Member "+members[i].Metadata.Name, cause.Message)
}

// causeOf falls back to the condition's own words for a reason of a newer release.
func causeOf(c v1.Condition, text reasonText) string {
	switch {
	case text.why == "":
		return c.Reason + "." + Quoted("Details", c.Message)
	case text.quoteMessage:
		return text.why + "." + Quoted("Details", c.Message)
	default:
		return text.why + "."
	}
}
