package fleet

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/fleet/visibility"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/workflows/installation"
	"github.com/egressfleet/egressfleet/workflows/proxy"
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

// AttributeKeeper registers the search attributes again after they have been lost. It is not safe for concurrent use.
type AttributeKeeper struct {
	c         *Client
	namespace string
	log       *slog.Logger

	wereMissing bool // and the proxies have not been renewed since
}

// NewAttributeKeeper returns an AttributeKeeper that logs each repair.
func NewAttributeKeeper(c *Client, namespace string, log *slog.Logger) *AttributeKeeper {
	return &AttributeKeeper{c: c, namespace: namespace, log: log}
}

// Register is EnsureSearchAttributes for a worker's start. It leaves the renewal to Repair, and asks for none in a new
// namespace, whose first proxies have nothing to correct.
func (k *AttributeKeeper) Register(ctx context.Context) error {
	areMissing, err := k.c.addSearchAttributes(ctx, k.namespace)
	if areMissing {
		page, listErr := k.c.reader.ListPage(ctx, k.ownProxies(), 1, nil)
		k.wereMissing = listErr != nil || len(page.GetExecutions()) > 0
	}
	return err
}

func (k *AttributeKeeper) ownProxies() string {
	return visibility.OpenRuns("") + " AND " + k.c.onOwnQueue()
}

// Repair checks the attributes once.
//
// An SQL store may give an attribute another column than it had, so that queries by phase or provider miss the proxies.
// Each proxy is therefore renewed, which makes it publish all its attributes again.
func (k *AttributeKeeper) Repair(ctx context.Context) error {
	areMissing, err := k.c.addSearchAttributes(ctx, k.namespace)
	if areMissing && !k.wereMissing {
		k.log.Warn("a search attribute is missing; registering it")
		k.wereMissing = true
	}
	if err != nil || areMissing || !k.wereMissing {
		return err // the server takes some seconds to accept a new attribute, so renewing waits for the next check
	}
	err = k.renewProxies(ctx)
	k.wereMissing = err != nil
	return err
}

func (k *AttributeKeeper) renewProxies(ctx context.Context) error {
	ids := map[string]bool{} // list first, because each renewal adds a run
	for info, err := range k.c.reader.Scan(ctx, k.ownProxies()) {
		if err != nil {
			return err
		}
		ids[info.GetExecution().GetWorkflowId()] = true
	}

	var group errgroup.Group
	group.SetLimit(releaseConcurrency)
	for id := range ids {
		group.Go(func() error {
			err := k.c.hint(ctx, id, proxy.Hint{Renew: true, Reason: "the search attributes were registered again"})
			if errors.Is(err, ErrNotFound) {
				return nil
			}
			return err
		})
	}
	return group.Wait()
}
