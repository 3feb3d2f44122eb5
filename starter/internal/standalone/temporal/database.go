package temporal

import (
	"context"
	"errors"
	"fmt"

	"github.com/egressfleet/egressfleet/starter/internal/sqlitefile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func (s Server) database() string { return s.State.Path(statedir.DatabaseFile) }

// LacksDatabase reports whether the server must start afresh.
//
// A server whose state directory is removed goes on with its open connections. If it opens another, SQLite creates an
// empty file, on which no server can start. That file holds nothing, so it counts as none. But once something has been
// applied to a database, its being empty is damage, of which the user must learn.
func (s Server) LacksDatabase(ctx context.Context) bool {
	if !s.State.Has(statedir.DatabaseFile) {
		return true
	}
	if s.State.HasFleet() {
		return false
	}
	return errors.Is(sqlitefile.Check(ctx, s.database()), sqlitefile.ErrNoTables)
}

// ExplainDamage returns a *DamageError if the server has failed to start because of its database, and otherwise err.
func (s Server) ExplainDamage(ctx context.Context, err error) error {
	if !s.State.Has(statedir.DatabaseFile) {
		return err
	}
	path := s.database()
	if damage := sqlitefile.Check(context.WithoutCancel(ctx), path); damage != nil {
		return &DamageError{path: path, damage: damage}
	}
	return err
}

// DamageError reports a database that SQLite cannot read.
type DamageError struct {
	path   string
	damage error
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("%s cannot be read: %v\nRun \"egressfleet restore FILE\" if you have a backup. "+
		"Otherwise move the file away; \"egressfleet up\" then says how to take back the instances.", e.path, e.damage)
}

// MergeWriteAheadLog leaves the database of a stopped server in one file. Temporal does not, and SQLite would apply the
// log to any database that the user copies over that file.
func (s Server) MergeWriteAheadLog(ctx context.Context) error {
	if !s.State.Has(statedir.DatabaseFile) {
		return nil
	}
	if err := sqlitefile.MergeLog(context.WithoutCancel(ctx), s.database()); err != nil {
		return fmt.Errorf("%s is complete only with its -wal file: %w", statedir.DatabaseFile, err)
	}
	return nil
}
