package explain

import (
	"fmt"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func (x explainer) next() string {
	if x.Status.Draining() {
		return x.afterDrain()
	}
	return strings.Join(nonEmpty(x.nextAction(), x.help()), " ")
}

func (x explainer) afterDrain() string {
	command, then := "replace", "a new one is created"
	if x.Status.Phase == v1.PhaseDeleting {
		command, then = "delete", "the proxy is removed"
	}
	end := x.Status.DrainUntil
	when := x.due(end)
	if x.DrainExtended() {
		when = " once no response flows through it, and at the latest" + x.due(x.Status.Since.Add(v1.MaxExtendedDrain))
	}
	return fmt.Sprintf("The instance is deleted%s; then %s. \"egressfleet %s %s -n %s --force\" ends the wait.%s",
		when, then, command, x.Metadata.Name, x.Metadata.Namespace, x.overdue(end))
}

// nextAction describes what the workflow will do without intervention.
func (x explainer) nextAction() string {
	s := x.Status
	c, _ := x.primaryCondition()
	switch {
	case c.Type == v1.ConditionDeleting && c.Reason == v1.ReasonLeftBehind:
		return "Its workflow is about to complete."
	case c.Reason == v1.ReasonNotPrepared:
		return "The instance is created once preparation finishes."
	case s.Phase == v1.PhaseBlocked && c.Reason == v1.ReasonNeverHealthy:
		return "It tries one more instance" + x.due(s.NextAttemptAt) + "."
	case s.Phase == v1.PhaseBlocked:
		return "It stays blocked until the spec or the provider's configuration changes, a worker starts, " +
			"a sweep finds that the error may be over, or you run \"egressfleet retry " +
			x.Metadata.Name + "\". It also rechecks automatically" + x.due(s.NextAttemptAt) + "."
	case !s.NextAttemptAt.IsZero():
		return x.attempt() + x.due(s.NextAttemptAt) + "." + x.overdue(s.NextAttemptAt)
	case s.Serving() && s.AwaitingProbe:
		return "It is probed until it passes, and then enters discovery."
	case s.Phase == v1.PhaseRunning && !x.Spec.HealthCheck.Disabled:
		return "It is probed once a minute. " + nextActionByPhase()[s.Phase]
	default:
		return nextActionByPhase()[s.Phase]
	}
}

// nextActionByPhase applies to proxies that have no retry scheduled.
func nextActionByPhase() map[v1.Phase]string {
	const untilGone = "The backend is polled every few seconds until the instance is gone; "
	return map[v1.Phase]string{
		"":              "A worker should pick it up shortly. If not, check that one is running.",
		v1.PhasePending: "Its workflow creates an instance next.",
		v1.PhaseProvisioning: "The backend is polled every few seconds. " +
			"The proxy becomes Running once the instance is up and has an address.",
		v1.PhaseRunning:   "If its instance is lost or stopped, the next drift sweep detects that and a new one is created.",
		v1.PhaseReplacing: untilGone + "then a new one is created.",
		v1.PhaseDeleting:  untilGone + "then the proxy is removed.",
		v1.PhaseBlocked:   "", // handled in nextAction
	}
}

// attempt names the operation that will be retried.
func (x explainer) attempt() string {
	switch x.Status.Phase {
	case v1.PhaseDeleting:
		return "It retries the deletion"
	case v1.PhaseReplacing:
		return "It retries deleting the old instance"
	case v1.PhaseRunning:
		return "It polls the backend again"
	default:
		return "It tries again"
	}
}

// due formats the time of the next step.
func (x explainer) due(at time.Time) string {
	switch {
	case at.IsZero():
		return ""
	case at.After(x.now):
		return fmt.Sprintf(" in %s, at %s UTC", Duration(at.Sub(x.now)), at.UTC().Format(time.DateTime))
	default:
		return fmt.Sprintf(" (due since %s UTC)", at.UTC().Format(time.DateTime))
	}
}

// lateAfter is how overdue an attempt must be to suggest that no worker is running. The status
// changes only once an attempt has finished.
const lateAfter = 2 * time.Minute

func (x explainer) overdue(at time.Time) string {
	if x.now.Sub(at) < lateAfter {
		return ""
	}
	return " Check that a worker is running."
}

func (x explainer) help() string {
	var all []string
	editsSpec := false
	if c, ok := x.primaryCondition(); ok {
		text, _ := lookupCause(x.Status, c)
		all, editsSpec = append(all, text.help), text.editsSpec
	}
	for _, kind := range []string{
		v1.ConditionHealthy, v1.ConditionReplacementStopped, v1.ConditionOpenProxy, v1.ConditionAdopted,
		v1.ConditionRetiring,
	} {
		c, ok := x.Status.Condition(kind)
		if ok && x.Status.Serving() {
			text, _ := lookupReason(kind, c.Reason)
			if kind == v1.ConditionAdopted && x.Metadata.Pool != "" {
				text.help = "Apply its pool again; an unchanged template keeps the instance."
			}
			all, editsSpec = append(all, text.help), editsSpec || text.editsSpec
		}
	}
	if editsSpec && x.Metadata.Pool != "" && x.Status.Phase != v1.PhaseDeleting {
		all = append(all, "Change its spec in its pool's spec.template or spec.spread; the pool reverts changes to a member.")
	}
	return strings.Join(nonEmpty(all...), " ")
}

// healthOutlook describes whether and when an unhealthy proxy will be replaced.
func (x explainer) healthOutlook() string {
	c, _ := x.Status.Condition(v1.ConditionHealthy)
	if !x.Status.Serving() || c.Status != v1.ConditionFalse || x.Spec.HealthCheck.Disabled {
		return ""
	}
	_, retiring := x.Status.Condition(v1.ConditionRetiring)
	switch at := x.ReplaceAt(); {
	case retiring:
		return ""
	case x.Status.ReplacementStopped():
		return "It is no longer replaced for bad health; it returns to discovery if it passes a probe."
	case at.IsZero():
		return "It is not replaced for bad health, since spec.healthCheck.replaceAfter is not set; " +
			"it returns to discovery once it passes a probe."
	case at.After(x.now):
		return fmt.Sprintf("Unless it recovers, it may be replaced in %s, at %s UTC.",
			Duration(at.Sub(x.now)), at.UTC().Format(time.DateTime))
	case x.Metadata.Pool != "":
		return "Its replacement is due. It may still recover until its pool has a ready replacement."
	default:
		return "Its replacement is due and is waiting for the provider's disruption budget."
	}
}
