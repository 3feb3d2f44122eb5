package temporalrole

import (
	"context"
	"log/slog"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// endedPoolsInterval is short, because the members are billed meanwhile, and "status" calls their Pool missing.
const endedPoolsInterval = 10 * time.Second

// clearEndedPools deletes the members of the Pools that have ended with their jobs. Unlike the drift sweep, which does
// that for a single proxy, it needs no answer from a provider.
func (r *Role) clearEndedPools(ctx context.Context) {
	timing.Every(ctx, endedPoolsInterval, repairStep(ctx, r.Log, "ended Pools", r.deleteMembersOfEndedPools))
}

func (r *Role) deleteMembersOfEndedPools(ctx context.Context) error {
	ended, err := fleet.MembersOf(r.fleet).DeleteMembersOfEndedPools(ctx)
	for _, p := range ended {
		r.Log.Info("a Pool has "+p.How+"; deleting its members",
			slog.String("workflow", p.WorkflowID), slog.Int("members", p.Members))
	}
	return err
}
