package standalone

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/sqlitefile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// proxyDatabase lists the proxies of a dev directory. All dev directories share one installation
// name, so only the database identifies a directory's instances.
type proxyDatabase interface {
	List(ctx context.Context, namespace string) ([]v1.Proxy, error)
	Owner(ctx context.Context, owner, uid string) (fleet.OwnerState, error)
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
	if _, crashed := errors.AsType[*exitError](err); !crashed {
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
	startCtx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	r := &runner{state: state, abort: abort}
	var errs [3]error
	r.keys, errs[0] = codec.Open(keys)
	r.settings.programs.temporal, errs[1] = companion.TemporalFor(ctx, state.Path(statedir.DatabaseFile))
	errs[2] = pickFreePort(ctx, &r.settings.temporal)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, stop, err
	}
	err = r.startServer(startCtx)
	if r.server != nil {
		stop = func() { r.server.stop(context.WithoutCancel(ctx), serverGrace) }
	}
	if err != nil {
		return nil, stop, err
	}
	c, err := r.dialServer(startCtx)
	if err != nil {
		return nil, stop, err
	}
	return fleet.New(c, "", fleet.WithDataConverter(r.keys.DataConverter())), func() {
		c.Close()
		r.server.stop(context.WithoutCancel(ctx), serverGrace)
	}, nil
}

// serverOfProgram returns the server that r is about to run on its database.
func (r *runner) serverOfProgram(ctx context.Context) (companion.Server, error) {
	return companion.ServerFor(ctx, r.settings.programs.temporal, r.state.Path(statedir.DatabaseFile))
}

// explainDamage returns a *damageError if the server has failed to start because of its database, and otherwise err.
func (r *runner) explainDamage(ctx context.Context, err error) error {
	if !r.state.Has(statedir.DatabaseFile) {
		return err
	}
	path := r.state.Path(statedir.DatabaseFile)
	if damage := sqlitefile.Check(context.WithoutCancel(ctx), path); damage != nil {
		return &damageError{path: path, command: r.settings.command, damage: damage}
	}
	return err
}

// damageError reports a database that SQLite cannot read.
type damageError struct {
	path, command string
	damage        error
}

func (e *damageError) Error() string {
	return fmt.Sprintf("%s cannot be read: %v\nRun \"%s restore FILE\" if you have a backup. "+
		"Otherwise move the file away; \"%[3]s up\" then says how to take back the instances.", e.path, e.damage, e.command)
}

// mergeWriteAheadLog leaves the database of a stopped server in one file. Temporal does not, and SQLite would apply the
// log to any database that the user copies over that file.
func (r *runner) mergeWriteAheadLog(ctx context.Context) {
	if !r.state.Has(statedir.DatabaseFile) {
		return
	}
	if err := sqlitefile.MergeLog(context.WithoutCancel(ctx), r.state.Path(statedir.DatabaseFile)); err != nil {
		r.logf("warning: %s is complete only with its -wal file: %v", statedir.DatabaseFile, err)
	}
}

// pickFreePort avoids the configured port, on which another directory's server may run.
func pickFreePort(ctx context.Context, p *portSetting) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(env.Loopback, "0"))
	if err != nil {
		return err
	}
	p.port = int(netip.MustParseAddrPort(l.Addr().String()).Port())
	return l.Close()
}

// noDatabase stands in for a database that was never created, has been removed or cannot be read.
type noDatabase struct{}

var errNoDatabase = errors.New("without its " + statedir.DatabaseFile)

func (noDatabase) List(context.Context, string) ([]v1.Proxy, error) { return nil, nil }

func (noDatabase) Owner(_ context.Context, owner, _ string) (fleet.OwnerState, error) {
	return fleet.OwnerState{}, fmt.Errorf("cannot tell whether %s belongs to this directory %w", owner, errNoDatabase)
}
