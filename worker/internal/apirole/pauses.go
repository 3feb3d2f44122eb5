package apirole

import (
	"context"
	"log/slog"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/status"
)

const pausePollInterval = 20 * time.Second

// pauseWatch reports what an operator has paused in Temporal. Nothing else would show it: a Pool whose watch is paused
// keeps its last status for ever.
type pauseWatch struct {
	fleet *fleet.Client
	log   *slog.Logger

	wasFailing bool // only poll uses it

	mu     sync.Mutex
	pauses []fleet.Pause
}

func (w *pauseWatch) run(ctx context.Context) {
	w.poll(ctx)
	timing.Every(ctx, pausePollInterval, func() { w.poll(ctx) })
}

// poll keeps the known pauses after an error. The status says by itself that Temporal is down, but a server may refuse
// only this query, so the first of each series of failures is logged.
func (w *pauseWatch) poll(ctx context.Context) {
	pollCtx, cancel := context.WithTimeout(ctx, pausePollInterval)
	defer cancel()
	pauses, err := fleet.Pauses(pollCtx, w.fleet)
	isFailing := err != nil && ctx.Err() == nil
	if isFailing && !w.wasFailing {
		w.log.Warn("cannot list the paused workflows, so the status may omit them", slog.String("error", err.Error()))
	}
	w.wasFailing = isFailing
	if err != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pauses = pauses
}

// Problems implements problems.Source.
func (w *pauseWatch) Problems() (problems []v1.FleetProblem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.pauses {
		problems = append(problems, status.Paused(p.WorkflowID, p.ActivityID, p.ActivityType))
	}
	return problems
}
