package up

import (
	"context"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const stateCheckInterval = time.Second

// watchState warns when the database is lost, and calls repairState, until ctx is done.
func (f *Fleet) watchState(ctx context.Context) {
	failing := false
	warned := false
	timing.Every(ctx, stateCheckInterval, func() {
		lost := f.state.Lost() || !f.state.Has(statedir.DatabaseFile)
		if lost && !warned {
			warned = true
			f.logf("warning: %s or its database was removed or replaced. The fleet goes on with the database that is open, "+
				"but the next start will not have it, and \"%s restart\" may not work until then.",
				f.state.Root(), f.command)
		}
		err := f.repairState(failing)
		if err != nil && !failing {
			f.logf("warning: cannot write %s again; retrying: %v", folder.StateDir, err)
		}
		failing = err != nil
	})
}

// repairState writes again what "egressfleet down" needs, if the user has removed it: where to find this process, and
// which backends the folder has used.
func (f *Fleet) repairState(isRetry bool) error {
	lost := f.state.Lost()
	if !lost && !isRetry && f.state.Has(statedir.RecordFile) {
		return nil
	}
	if lost {
		if err := f.state.Relock(); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(f.state.Path(statedir.LogDir), statedir.DirMode); err != nil {
		return err
	}
	if err := f.record.Rewrite(); err != nil {
		return err
	}
	if f.beforeRun != "" {
		if err := f.state.SaveBeforeRun(f.beforeRun); err != nil {
			return err
		}
	}
	return f.publish()
}
