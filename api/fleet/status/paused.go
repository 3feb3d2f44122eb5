package status

import (
	"fmt"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/explain"
)

// Paused describes an activity that an operator has paused in Temporal or, without an activityID, a whole workflow.
func Paused(workflowID, activityID, activityType string) v1.FleetProblem {
	workflowID = explain.Clean(workflowID)
	p := v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemWorkflowPaused,
		Key:     Key(v1.ProblemWorkflowPaused, workflowID, activityID),
		Summary: "The workflow " + workflowID + " is paused",
	}
	command := shellquote.Join("workflow", "unpause", "--workflow-id", workflowID)
	if activityID != "" {
		p.Summary = fmt.Sprintf("The activity %s of the workflow %s is paused", explain.Clean(activityType), workflowID)
		command = shellquote.Join(
			"activity", "unpause", "--workflow-id", workflowID, "--activity-id", explain.Clean(activityID))
	}
	effect := "its work is not done"
	switch kind, name, _ := strings.Cut(workflowID, "/"); kind {
	case "pool":
		p.Pool = name
		effect = "the Pool replaces no member, and its phase and counts are out of date"
	case "proxy":
		p.Proxy = name
		effect = "the proxy may not be repaired or deleted"
		if activityID == "" {
			effect = "the gateway, the lists and the cost leave the proxy out, although its instance is still billed"
		}
	}
	p.Cause = "It was paused by hand in Temporal. Until it is unpaused, " + effect + "."
	p.Next = `Unpause it in Temporal's Web UI, or run "temporal ` + command + `".`
	return p
}
