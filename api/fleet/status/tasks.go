package status

import (
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

// TaskFault is why the tasks of some workflows keep failing.
type TaskFault string

// The faults that have a step of their own, and all others.
const (
	NoSearchAttribute TaskFault = "searchAttribute"
	Nondeterminism    TaskFault = "nondeterminism"
	OtherTaskFault    TaskFault = "other"
)

// FailingTasks describes workflows whose next task keeps failing. There may be others, which have not been read.
func FailingTasks(fault TaskFault, workflowIDs []string) v1.FleetProblem {
	names := listOf(workflowIDs, explain.Clean)
	p := v1.FleetProblem{
		Severity: criticalIf(fault == NoSearchAttribute), Kind: v1.ProblemWorkflowFailing,
		Key:     Key(v1.ProblemWorkflowFailing, string(fault)),
		Summary: "The workflow " + names + " is stuck",
		Cause:   "Its next task keeps failing, so it creates, repairs and deletes nothing.",
	}
	if len(workflowIDs) > 1 {
		p.Summary = "At least " + explain.Plural(len(workflowIDs), "workflow") + " are stuck"
		p.Cause = "The next tasks of " + names + " keep failing, so they create, repair and delete nothing."
	}

	switch fault {
	case NoSearchAttribute:
		p.Cause += " Temporal lacks a search attribute of the fleet."
		p.Next = "Wait a few minutes: a worker registers it again. If the worker is not allowed to, its log has the " +
			"command for Temporal's administrator."
	case Nondeterminism:
		p.Cause += " A worker's release cannot replay the history."
		p.Next = `Switch every worker to a release that can. "egressfleet-worker replay" tests a release.`
	case OtherTaskFault:
		p.Next = "Search the workers' logs for " + explain.Clean(workflowIDs[0]) + ". A worker may lack an encryption key, " +
			"or the CPU time for the task."
	}
	return p
}
