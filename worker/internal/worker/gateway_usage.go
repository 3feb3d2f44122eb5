package worker

import (
	"context"

	"github.com/egressfleet/egressfleet/internal/fleet/usagesync"
)

// syncUsage must follow openClient. Its last call then comes after the gateway has drained, and before the connection
// to Temporal closes.
func (p *process) syncUsage(ctx context.Context) error {
	p.onStop(p.background(ctx, "usage of budgets", func(ctx context.Context) error {
		usagesync.Run(ctx, p.fleet, p.ledger, p.log)
		return nil
	}))
	return nil
}
