package up

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/backend/audit"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// problems returns those that only "egressfleet up" can know, for the status.
func (f *Fleet) problems(ctx context.Context, auditor *audit.Auditor) []v1.FleetProblem {
	now := time.Now()
	workerLog := f.state.Path(statedir.LogDir, statedir.WorkerLog)
	temporalLog := f.state.Path(statedir.LogDir, statedir.ServerLog)
	temporalDown := status.TemporalDown("", time.Time{}, "")
	return slices.Concat(
		f.storageProblems(),
		processProblems(f.processes.WorkerHistory(), "The worker", workerLog, status.WorkerDown("", ""), now),
		processProblems(f.processes.TemporalHistory(), "Temporal", temporalLog, temporalDown, now),
		auditor.Problems(),
		f.keptTrialProblems(),
		f.poolFile.problems(ctx, f.current.Load().temporal),
		f.poolFile.leftInFleet(ctx, f.current.Load().temporal),
		f.notifier.Problems(),
	)
}

func (f *Fleet) keptTrialProblems() (problems []v1.FleetProblem) {
	trials, _ := trial.Load(f.state) // the auditor reports the error
	for _, t := range trials {
		if t.Kept {
			p := status.Unowned(1, `"doctor --keep" has left `+t.String()+", and a cloud bills for it.",
				`Once you have read its log, delete it with "egressfleet doctor".`)
			p.Provider = t.Entry.Name
			p.Key = status.Key(p.Kind, t.UID)
			problems = append(problems, p)
		}
	}
	return problems
}

func (f *Fleet) storageProblems() (problems []v1.FleetProblem) {
	if full := disk.Check(f.state.Root()); full != nil {
		problems = append(problems, v1.FleetProblem{
			Severity: v1.SeverityCritical, Kind: v1.ProblemStorage,
			Key:     status.Key(v1.ProblemStorage, "disk"),
			Summary: "The disk is full, so the fleet cannot save changes or repair proxies", Cause: full.Error(),
			Next: "Free some space, but do not delete the " + statedir.DatabaseFile + " files. No restart is needed.",
		})
	}
	if f.hasLostDatabase.Load() || !f.state.Has(statedir.DatabaseFile) {
		problems = append(problems, v1.FleetProblem{
			Severity: v1.SeverityCritical, Kind: v1.ProblemStorage, Summary: "The database is gone",
			Key: status.Key(v1.ProblemStorage, "database"),
			Cause: f.state.Path(statedir.DatabaseFile) + " was removed or replaced. The fleet goes on, " +
				`but the next start will not have it, and "egressfleet restart" may not work.`,
			Next: `Stop "egressfleet up". Then run "egressfleet restore FILE" with a backup, ` +
				"or start again and follow the advice.",
		})
	}
	return problems
}

// processProblems describes a process that is down, by completing the problem down, or one that has been restarted.
func processProblems(h supervisor.History, name, log string, down v1.FleetProblem, now time.Time) []v1.FleetProblem {
	switch {
	case !h.DownSince.IsZero():
		down.Since = h.DownSince
		down.Cause = "It " + explain.Clean(h.Latest) + "."
		down.Next = fmt.Sprintf(`"egressfleet up" keeps restarting it. If this lasts, fix what the cause or %s names.`, log)
		return []v1.FleetProblem{down}
	case len(h.Failures) > 0:
		latest := h.Failures[len(h.Failures)-1]
		return []v1.FleetProblem{{
			Severity: v1.SeverityWarning, Kind: v1.ProblemProcessRestarted,
			Key:     status.Key(v1.ProblemProcessRestarted, down.Kind),
			Summary: fmt.Sprintf("%s was restarted %s in the last hour", name, explain.Plural(len(h.Failures), "time")),
			Cause:   fmt.Sprintf("It %s, %s ago.", explain.Clean(h.Latest), explain.Duration(now.Sub(latest))),
			Next:    "It runs again, and this notice ends after an hour. If it repeats, read " + log + ".",
		}}
	default:
		return nil
	}
}
