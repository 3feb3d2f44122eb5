package worker

import (
	"context"

	"github.com/egressfleet/egressfleet/internal/gateway/budget"
)

func (p *process) openLedger(context.Context) error {
	p.ledger = budget.NewLedger(budget.Options{
		Writer: p.gatewayID, InTemporal: !p.cfg.Standalone(), Logger: p.log, Metrics: p.registry,
	})
	return nil
}
