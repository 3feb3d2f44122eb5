package fleet

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/workflows/installation"
	"github.com/egressfleet/egressfleet/workflows/usagelog"
)

// RecordKeeper starts the Installation and Usage workflows again after an operator has ended them. While they are
// intact it only reads, which Temporal does not bill. It is not safe for concurrent use.
type RecordKeeper struct {
	c   *Client
	log *slog.Logger
	// usage is every count that has been read. Gateways restore a deleted record too, but none may be running, and one
	// without a disk then has nothing else to start from.
	usage usage.Record
}

// NewRecordKeeper returns a RecordKeeper that logs each repair.
func NewRecordKeeper(c *Client, log *slog.Logger) *RecordKeeper { return &RecordKeeper{c: c, log: log} }

// Repair checks both workflows once.
func (k *RecordKeeper) Repair(ctx context.Context) error {
	usageErr := k.repairUsage(ctx)
	return errors.Join(usageErr, k.repairInstallation(ctx))
}

// repairInstallation gives the installation a later date, which only makes orphan collection keep more.
func (k *RecordKeeper) repairInstallation(ctx context.Context) error {
	id := installation.WorkflowID(k.c.installation)
	if _, err := k.c.openRun(ctx, id); !errors.Is(err, ErrNotFound) {
		return err
	}
	k.log.Warn("the installation's record has ended; starting it again", slog.String("workflow", id))
	return k.c.EnsureInstallation(ctx)
}

func (k *RecordKeeper) repairUsage(ctx context.Context) error {
	stored, err := k.c.Usage(ctx)
	if err != nil {
		return err
	}
	k.usage = usagelog.Kept(usage.Merge(k.usage, stored), time.Now())
	id := usagelog.WorkflowID(k.c.installation)
	_, err = k.c.openRun(ctx, id)
	switch {
	case errors.Is(err, ErrNotFound): // Temporal deletes a closed run when its retention ends
		stored = nil
	case err != nil:
		return err
	}
	lost := k.usage.Beyond(stored)
	if len(lost) == 0 {
		return nil
	}
	k.log.Warn("the record of the budgets' usage has ended or lost counts; restoring it", slog.String("workflow", id))
	return k.c.StoreUsage(ctx, lost)
}
