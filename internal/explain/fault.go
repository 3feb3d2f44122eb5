package explain

import (
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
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
func ProxyFaults(p v1.Proxy) (faults []Fault) {
	add := func(kind string) {
		c, _ := p.Status.Condition(kind)
		text, _ := lookupReason(kind, c.Reason)
		fix := strings.NewReplacer(
			retryCommand, memberCommand(`"egressfleet retry %s%s"`, p),
			"NAME", p.Metadata.Name+NamespaceFlag(p.Metadata),
		).Replace(text.help)
		faults = append(faults, Fault{
			Condition: c, Cause: causeOf(c, text), Fix: fix, SuggestsRetry: strings.Contains(text.help, retryCommand),
		})
	}

	provisioned, _ := p.Status.Condition(v1.ConditionProvisioned)
	health, _ := p.Status.Condition(v1.ConditionHealthy)
	open, _ := p.Status.Condition(v1.ConditionOpenProxy)
	switch {
	case isUndeletable(p):
		add(v1.ConditionDeleting)
	case p.Status.Phase == v1.PhaseDeleting:
	case p.Status.Phase == v1.PhaseBlocked, isProvisioningError(provisioned):
		add(v1.ConditionProvisioned)
	case !p.Status.Serving():
	case p.Status.ReplacementStopped():
		add(v1.ConditionReplacementStopped)
	case isDown(p) && health.Status != v1.ConditionTrue, isMisconfigured(p):
		add(v1.ConditionHealthy)
	}

	if open.Status == v1.ConditionTrue && p.Status.Serving() {
		add(v1.ConditionOpenProxy)
	}
	return faults
}

// isProvisioningError excludes the loss of an instance, which the proxy repairs by itself.
func isProvisioningError(c v1.Condition) bool {
	return c.Status != v1.ConditionTrue && provisioned()[c.Reason].help != ""
}

// PoolFaults returns what is wrong with p, the most urgent first. It leaves out the number of ready members, and what
// the faults of the members and their bans say better.
func PoolFaults(p v1.Pool, members []v1.Proxy, now time.Time) (faults []Fault) {
	x := poolExplainer{p, members, explainer{now: now}}
	routine := []string{v1.ConditionAvailable, v1.ConditionProgressing, v1.ConditionIdle, v1.ConditionDeleting}
	// A shared exit is how some providers work, and no step changes it.
	minor := []string{v1.ReasonEntryDown, v1.ReasonMostExitsBanned, v1.ReasonSharedExit}
	for _, c := range x.conditions() {
		if slices.Contains(routine, c.Type) || slices.Contains(minor, c.Reason) {
			continue
		}
		text, known := lookupPoolReason(c.Type, c.Reason)
		if !known {
			text = reasonText{}
		}
		faults = append(faults, Fault{Condition: c, Cause: causeOf(c, text), Fix: x.withName(x.advice(c, text.help))})
	}
	return faults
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
