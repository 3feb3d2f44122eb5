package temporalrole

import (
	"context"
	"log/slog"

	"github.com/egressfleet/egressfleet/api/fleet"
)

// renewPools makes every Pool continue as new.
//
// A Pool's watch sends no heartbeats, so Temporal notices that its worker has died only when the
// attempt times out, more than a minute later. A new run starts a new watch at once. It also moves a
// Pool of an older release to the newest workflow version.
func (r *Role) renewPools(ctx context.Context) {
	renewWithRetry(ctx, r.Log, fleet.MembersOf(r.fleet).RenewPools)
}

// renewWithRetry may give up, because each watch times out by itself.
func renewWithRetry(ctx context.Context, log *slog.Logger, renew func(context.Context) error) {
	const attempts = 6
	if err := retry(ctx, attempts, renew); err != nil && ctx.Err() == nil {
		log.Warn("could not signal every pool; the rest find this worker within 90 seconds",
			slog.String("error", err.Error()))
	}
}
