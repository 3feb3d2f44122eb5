package temporal

import (
	"context"
	"fmt"
	"os"

	"github.com/egressfleet/egressfleet/starter/internal/sqlitefile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// ExplainDamage returns a *DamageError if the server has failed to start because of its database, and otherwise err.
func (s Server) ExplainDamage(ctx context.Context, err error) error {
	if !s.State.Has(statedir.DatabaseFile) {
		return err
	}
	path := s.State.Path(statedir.DatabaseFile)
	if damage := sqlitefile.Check(context.WithoutCancel(ctx), path); damage != nil {
		return &DamageError{path: path, command: os.Args[0], damage: damage}
	}
	return err
}

// DamageError reports a database that SQLite cannot read.
type DamageError struct {
	path, command string
	damage        error
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("%s cannot be read: %v\nRun \"%s restore FILE\" if you have a backup. "+
		"Otherwise move the file away; \"%[3]s up\" then says how to take back the instances.", e.path, e.damage, e.command)
}

// MergeWriteAheadLog leaves the database of a stopped server in one file. Temporal does not, and SQLite would apply the
// log to any database that the user copies over that file.
func (s Server) MergeWriteAheadLog(ctx context.Context) error {
	if !s.State.Has(statedir.DatabaseFile) {
		return nil
	}
	if err := sqlitefile.MergeLog(context.WithoutCancel(ctx), s.State.Path(statedir.DatabaseFile)); err != nil {
		return fmt.Errorf("%s is complete only with its -wal file: %w", statedir.DatabaseFile, err)
	}
	return nil
}
