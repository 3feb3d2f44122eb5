package worker

import (
	"context"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
)

// reportStatus begins to pass the status to the metrics, and to "egressfleet up", which announces its problems.
func reportStatus(ctx context.Context, s shared, r roles) {
	reporter := bestReporter(s, r)
	metrics := new(problems.Metrics)
	s.metrics.MustRegister(metrics)
	isFolder := s.life.Instructions().ProblemsSocket != ""

	s.life.Go(ctx, lifecycle.UntilHandOver, func(ctx context.Context) {
		ticker := time.NewTicker(supervision.StatusInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			case <-s.life.StatusChanged():
			}

			current := reporter.Status(ctx)
			if ctx.Err() != nil {
				return
			}
			metrics.Set(current)
			if isFolder && r.api != nil {
				report := supervision.Report{Problems: current.Problems, Stale: current.Stale}
				s.life.Tell(supervision.Message{Kind: supervision.Status, Report: report})
			}
		}
	})
}

// bestReporter returns the part of the process that knows the most. Each includes what the later ones know.
func bestReporter(s shared, r roles) status.Reporter {
	switch {
	case r.api != nil:
		return r.api.Reporter()
	case r.gateway != nil:
		return r.gateway.Reporter()
	default:
		return s.problems
	}
}
