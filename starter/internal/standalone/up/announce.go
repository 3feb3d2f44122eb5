package up

import (
	"context"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/backend/audit"
	"github.com/egressfleet/egressfleet/starter/internal/notify"
)

const (
	// printDelay is a little less than the time between two reports, so a problem is printed if two in a row have it.
	printDelay = supervision.StatusInterval * 2 / 3
	// ownInterval is how often "up" looks for its own problems. It is short, so that an edit of the Pool file is seen to
	// be applied before another command changes its object.
	ownInterval = 2 * time.Second
	// reportPatience is how long the worker may be silent before "up" goes by what it knows itself.
	reportPatience = supervision.StatusInterval + 5*time.Second
)

// announce prints each problem of the status when it begins and when it ends, and passes them to the notifier, until
// ctx is done.
func (f *Fleet) announce(ctx context.Context, auditor *audit.Auditor) {
	lastReport := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case report := <-f.processes.Reports():
			lastReport = time.Now()
			// The report repeats this process's problems, unless the worker has got no answer.
			problems := f.adviseOwner(slices.Concat(report.Problems, f.problems(ctx, auditor)))
			f.print(problems, !report.Stale, true)
			f.notifier.Update(f.current.Load().folder.Config, problems, !report.Stale)
		case <-time.After(ownInterval):
			problems := f.adviseOwner(f.problems(ctx, auditor))
			f.print(problems, false, false)
			if time.Since(lastReport) > reportPatience {
				f.notifier.Update(f.current.Load().folder.Config, problems, false)
			}
		}
	}
}

// announceFaultsAtStart precedes announce. A run may be over before the first report, and long before notify.after.
func (f *Fleet) announceFaultsAtStart(ctx context.Context) {
	current := f.current.Load()
	cfg := current.folder
	faults := slices.Concat(f.processes.FaultsAtStart(), f.poolFile.problems(ctx, current.temporal))
	faults = slices.DeleteFunc(faults, func(p v1.FleetProblem) bool { return !status.IsAboutFile(p) })
	faults = f.adviseOwner(faults)
	f.print(faults, false, true)
	if f.owner == ownedByRuns {
		cfg.Notify.After = 0
		f.notifier.Update(cfg.Config, faults, false)
	}
}

func (f *Fleet) print(problems []v1.FleetProblem, complete, filesAtOnce bool) {
	delays := notify.Delays{Begin: printDelay, End: printDelay, FilesAtOnce: filesAtOnce}
	for _, e := range f.printed.Update(problems, complete, time.Now(), delays) {
		if !isPrintedInFull(e) {
			f.logf("%s", e)
		}
	}
}

// isPrintedInFull reports whether e sums up what has been printed as it happened: the keeper prints each restart, and
// the auditor lists each instance. Neither knows when that leaves the gateway without an exit.
func isPrintedInFull(e notify.Event) bool {
	isFromAuditor := e.Provider != "" && (e.Kind == v1.ProblemUnownedInstances || e.Kind == v1.ProblemSecondCopy)
	isWorse := e.Severity == v1.SeverityCritical && !e.Ended
	return (isFromAuditor || e.Kind == v1.ProblemProcessRestarted) && !isWorse
}
