package worker

import (
	"context"
	"log/slog"

	"github.com/egressfleet/egressfleet/internal/fleet"
)

// renewPools makes every Pool continue as new, in the background.
//
// A Pool's watch sends no heartbeats, so Temporal notices that its worker has died only when the
// attempt times out, more than a minute later. A new run starts a new watch at once. It also moves a
// Pool of an older release to the newest workflow version.
func (p *process) renewPools(ctx context.Context) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		renewWithRetry(ctx, p.log, fleet.MembersOf(p.fleet).RenewPools)
	}()
	p.onStop(func() error { cancel(); <-done; return nil })
	return nil
}

// renewWithRetry may give up, because each watch times out by itself.
func renewWithRetry(ctx context.Context, log *slog.Logger, renew func(context.Context) error) {
	const attempts = 6
	if err := retry(ctx, attempts, renew); err != nil && ctx.Err() == nil {
		log.Warn("could not signal every pool; the rest find this worker within 90 seconds",
			slog.String("error", err.Error()))
	}
}
