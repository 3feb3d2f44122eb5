package up

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/starter/internal/audit"
	"github.com/egressfleet/egressfleet/starter/internal/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	listTimeout = 30 * time.Second
	// startListTimeout is how long a backend that hangs may delay the start of an existing fleet.
	startListTimeout = 10 * time.Second
)

// listExisting lists the backends before the start. A new database needs the answer of every provider, or it could
// create a second set of instances beside those of a lost one. The providers are not recorded yet, so a mistyped one
// never has to be verified.
func (f *Fleet) listExisting(ctx context.Context, cfg settings.Folder, hasFleet bool) (inventory.Listing, error) {
	record, rejected, err := f.record.Preview(cfg)
	if err != nil {
		return inventory.Listing{}, err
	}
	timeout := listTimeout
	if hasFleet {
		timeout = startListTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	f.logf("checking the providers …")
	existing := inventory.Query{Types: f.types, Installation: cfg.Installation, Backends: record.Backends()}.List(ctx)
	if err := cmp.Or(rejected, existing.CurrentErr()); err != nil && !hasFleet {
		return existing, fmt.Errorf("%w\nnothing was started; check %s and the credentials", err, cfg.ProvidersFile)
	}
	return existing, nil
}

// list lists every backend that the folder has used.
func (f *Fleet) list(ctx context.Context, quotes bool) inventory.Listing {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	installation := f.current.Load().folder.Installation
	query := inventory.Query{Types: f.types, Installation: installation, Backends: f.record.Backends(), Quotes: quotes}
	return query.List(ctx)
}

// auditedFleet is an audit.Database.
type auditedFleet struct {
	*fleet.Client
	fleet.Members
}

// newAuditor returns the auditor of the run, which follows restarts.
func (f *Fleet) newAuditor() *audit.Auditor {
	return audit.New(audit.Options{
		Types:        f.types,
		Installation: f.current.Load().folder.Installation,
		List:         f.list,
		Connect: func(ctx context.Context, use func(audit.Database) error) error {
			return f.current.Load().temporal.WithFleet(ctx, func(client *fleet.Client) error {
				return use(auditedFleet{client, fleet.MembersOf(client)})
			})
		},
		Interval:    func() time.Duration { return f.current.Load().folder.Intervals.GC },
		Logf:        f.logf,
		Command:     f.command,
		NewDatabase: !f.found.hasFleet,
		Restored:    f.state.Has(statedir.RestoredFile),
		EndRestore:  func() error { return os.RemoveAll(f.state.Path(statedir.RestoredFile)) },

		SecondCopy:       f.state.Has(statedir.SecondCopyFile),
		RecordSecondCopy: f.recordSecondCopy,
		Changed:          f.providersChanged,
	})
}

func (f *Fleet) recordSecondCopy(exists bool) error {
	path := f.state.Path(statedir.SecondCopyFile)
	if !exists {
		return os.RemoveAll(path)
	}
	return os.WriteFile(path, nil, statedir.FileMode)
}

// reportInstances runs after the worker has stopped, so the list is final. Ctrl-C cuts it short.
func (f *Fleet) reportInstances(ctx context.Context) {
	ctx, stop := supervisor.UntilNextSignal(ctx)
	defer stop()
	_, _ = io.WriteString(f.out, f.list(ctx, true).AfterStop(f.command))
}
