package cleanup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// proxyDatabase lists the proxies of a dev directory. All dev directories share one installation
// name, so only the database identifies a directory's instances.
type proxyDatabase interface {
	List(ctx context.Context, namespace string) ([]v1.Proxy, error)
	Owner(ctx context.Context, owner, uid string) (ownership.State, error)
}

// databaseTimeout bounds the start of Temporal, and the listing of its proxies.
const databaseTimeout = 2 * time.Minute

// openDatabase runs a Temporal server on the directory's database until stop is called, which is
// needed after an error too. No worker runs, so no deleted instance is created again.
//
// Temporal can crash while it starts although its database is sound. So it gets a second try before the caller has to
// do without the database.
func openDatabase(
	ctx context.Context, state *statedir.Dir, keys codec.Options,
) (_ proxyDatabase, stop func(), _ error) {
	database, stop, err := tryOpenDatabase(ctx, state, keys)
	if _, crashed := errors.AsType[*child.ExitError](err); !crashed {
		return database, stop, err
	}
	stop()
	return tryOpenDatabase(ctx, state, keys)
}

func tryOpenDatabase(
	ctx context.Context, state *statedir.Dir, keys codec.Options,
) (_ proxyDatabase, stop func(), _ error) {
	stop = func() {}
	info, err := os.Stat(state.Path(statedir.DatabaseFile))
	empty := err == nil && info.Size() == 0
	if errors.Is(err, fs.ErrNotExist) || empty {
		return noDatabase{}, stop, nil
	}

	server := temporal.Server{State: state, Shielded: true} // the stop of a service must not cut a deletion short
	var errs [3]error
	server.Keys, errs[0] = codec.Open(keys)
	server.Program, errs[1] = companion.Temporal(ctx)
	server.Port, errs[2] = sockets.FreePort(ctx) // another directory's server may have the configured one
	if err := errors.Join(errs[:]...); err != nil {
		return nil, stop, err
	}

	migrateIfPossible(ctx, server)
	process, err := server.Start(ctx)
	if process != nil {
		stop = func() { process.Stop(context.WithoutCancel(ctx), temporal.StopTimeout) }
	}
	if err != nil {
		return nil, stop, err
	}

	c, err := server.Dial(ctx)
	if err != nil {
		return nil, stop, err
	}
	return fleet.New(c, "", fleet.WithDataConverter(server.Keys.DataConverter())), func() {
		c.Close()
		process.Stop(context.WithoutCancel(ctx), temporal.StopTimeout)
	}, nil
}

// migrateIfPossible prepares the database for another version of Temporal. Neither a full disk nor a failed trial may
// keep the owner from deleting instances, and the server may list the proxies anyway, so it reports no error.
func migrateIfPossible(ctx context.Context, server temporal.Server) {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout/3)
	defer cancel()
	embedded, err := companion.ServerFor(ctx, server.Program, server.State.Path(statedir.DatabaseFile))
	if err != nil || !embedded.NeedsTrial() {
		return
	}
	if schema, err := server.TryOnCopy(ctx); err == nil {
		_ = server.Migrate(ctx, schema)
	}
}

// noDatabase stands in for a database that was never created, has been removed or cannot be read.
type noDatabase struct{}

var errNoDatabase = retry.Final(errors.New("without its " + statedir.DatabaseFile))

func (noDatabase) List(context.Context, string) ([]v1.Proxy, error) { return nil, nil }

func (noDatabase) Owner(_ context.Context, owner, _ string) (ownership.State, error) {
	return ownership.State{}, fmt.Errorf("cannot tell whether %s belongs to this directory %w", owner, errNoDatabase)
}
