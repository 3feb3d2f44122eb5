package up

import (
	"context"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/audit"
	"github.com/egressfleet/egressfleet/starter/internal/notify"
)

const (
	// printDelay is a little less than the time between two reports, so a problem is printed if two in a row have it.
	printDelay = supervision.StatusInterval * 2 / 3
	// reportPatience is how long the worker may be silent before "up" goes by what it knows itself.
	reportPatience = supervision.StatusInterval + 5*time.Second
)

// announce prints each problem of the status when it begins and when it ends, and passes them to the notifier, until
// ctx is done.
func (f *Fleet) announce(ctx context.Context, auditor *audit.Auditor) {
	var printed notify.Tracker
	for {
		var problems []v1.FleetProblem
		complete := false
		select {
		case <-ctx.Done():
			return
		case report := <-f.processes.Reports():
			problems = report.Problems
			complete = !report.Stale
		case <-time.After(reportPatience):
			problems = f.problems(ctx, auditor)
		}
		for _, e := range printed.Update(problems, complete, time.Now(), notify.Delays{Begin: printDelay, End: printDelay}) {
			f.logf("%s", e)
		}
		f.notifier.Update(f.current.Load().folder.Config, problems, complete)
	}
}
