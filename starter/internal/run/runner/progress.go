package runner

import (
	"context"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

// progressInterval is how far the page and the status can lag behind the run.
const progressInterval = time.Second

// reportProgress keeps the workers told of what the command has got, until ctx is done.
func (a *attachment) reportProgress(ctx context.Context, run v1.Run, allowed runsummary.Allowance) {
	report := func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		run.ServedPages = a.ledger.ServedPages()
		run.MissingPages = a.ledger.MissingPages()
		run.Shortfall = a.ledger.Shortfall(allowed)
		if run == a.progress {
			return
		}
		a.progress = run
		for _, link := range a.links {
			link.Report(run)
		}
	}
	report()
	timing.Every(ctx, progressInterval, report)
}
