package temporalrole

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/temporalconn"
)

const scheduleRetryInterval = 2 * time.Second

// ensureSchedules leaves the schedules to a background task if Temporal is not ready for them. Its scheduler can start
// long after the rest of the server, and proxies need no schedule to work. A stuck schedule must not stop the start
// either, because "egressfleet up" would then stop the Temporal in which it has to be deleted.
func ensureSchedules(
	ctx context.Context, life *lifecycle.Process, log *slog.Logger, ensure func(context.Context) error,
) error {
	err := ensure(ctx)
	if !temporalconn.IsTemporary(err) && !schedules.IsStuck(err) {
		return err
	}
	log.Warn("cannot set up the schedules yet; retrying", slog.String("error", err.Error()))
	life.Go(ctx, lifecycle.UntilHandOver, func(ctx context.Context) { retrySchedules(ctx, log, ensure) })
	return nil
}

func retrySchedules(ctx context.Context, log *slog.Logger, ensure func(context.Context) error) {
	sometimes := rate.Sometimes{Interval: time.Minute}
	for {
		if err := sleep.For(ctx, scheduleRetryInterval); err != nil {
			return
		}
		err := ensure(ctx)
		if err == nil {
			log.Info("the schedules are set up")
			return
		}
		sometimes.Do(func() { log.Warn("cannot set up the schedules; retrying", slog.String("error", err.Error())) })
	}
}
