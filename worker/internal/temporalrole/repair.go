package temporalrole

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/worker/internal/temporalconn"
)

// This file puts back what an operator has removed from Temporal. It is no workflow, because that could be removed too.

const (
	recordsInterval   = 10 * time.Second
	schedulesInterval = 30 * time.Second
)

func (r *Role) keepRecords(ctx context.Context) {
	keeper := fleet.NewRecordKeeper(r.fleet, r.Log)
	repair := repairStep(ctx, r.Log, "records", keeper.Repair)
	repair() // the keeper can restore only what it has read
	timing.Every(ctx, recordsInterval, repair)
}

// keepSearchAttributes registers them again, as after Temporal has come back empty. Without them, every task of a proxy
// fails.
func (r *Role) keepSearchAttributes(ctx context.Context) {
	timing.Every(ctx, recordsInterval, repairStep(ctx, r.Log, "search attributes", r.attributes.Repair))
}

// keepSchedules creates the schedules that have been deleted. It updates none, or workers with different settings would
// keep undoing each other's.
func keepSchedules(ctx context.Context, m *schedules.Manager, log *slog.Logger, all ...schedules.Schedule) {
	createMissing := func(ctx context.Context) error {
		missing, err := schedules.Missing(ctx, m, all)
		for _, s := range missing {
			log.Warn("a schedule is missing; creating it", slog.String("schedule", s.ID))
		}
		return errors.Join(err, m.EnsureSchedules(ctx, missing...))
	}
	timing.Every(ctx, schedulesInterval, repairStep(ctx, log, "schedules", createMissing))
}

// repairStep returns a function that calls repair with a timeout, and logs the first of each series of failures.
func repairStep(ctx context.Context, log *slog.Logger, subject string, repair func(context.Context) error) func() {
	wasFailing := false
	return func() {
		stepCtx, cancel := context.WithTimeout(ctx, temporalconn.StepTimeout)
		defer cancel()
		err := repair(stepCtx)
		isFailing := err != nil && ctx.Err() == nil
		if isFailing && !wasFailing {
			log.Warn("cannot check or repair the fleet's "+subject+" in Temporal", slog.String("error", err.Error()))
		}
		wasFailing = isFailing
	}
}
