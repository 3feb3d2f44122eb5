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

// watchState notes when the database is lost, and calls repairState, until ctx is done.
func (f *Fleet) watchState(ctx context.Context) {
	failing := false
	timing.Every(ctx, stateCheckInterval, func() {
		if f.state.Lost() || !f.state.Has(statedir.DatabaseFile) {
			f.hasLostDatabase.Store(true)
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
