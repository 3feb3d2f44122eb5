package worker

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// ensureSchedules leaves the schedules to a background task if Temporal is not ready for them. Its scheduler can start
// long after the rest of the server, and proxies need no schedule to work.
func (p *process) ensureSchedules(ctx context.Context, ensure func(context.Context) error) error {
	err := ensure(ctx)
	if !isTemporary(err) {
		return err
	}
	p.log.Warn("cannot set up the schedules yet; retrying", slog.String("error", err.Error()))
	p.onStop(p.untilReplaced(p.background(ctx, "schedules", func(ctx context.Context) error {
		p.retrySchedules(ctx, ensure)
		<-ctx.Done()
		return nil
	})))
	return nil
}

func (p *process) retrySchedules(ctx context.Context, ensure func(context.Context) error) {
	sometimes := rate.Sometimes{Interval: time.Minute}
	for {
		if err := sleep.For(ctx, dialRetryInterval); err != nil {
			return
		}
		err := ensure(ctx)
		if err == nil {
			p.log.Info("the schedules are set up")
			return
		}
		sometimes.Do(func() { p.log.Warn("cannot set up the schedules; retrying", slog.String("error", err.Error())) })
	}
}
