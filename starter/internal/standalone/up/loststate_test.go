package up

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestRepairState_WritesTheRecordOfBackendsAgain(t *testing.T) {
	for name, removed := range map[string]string{
		"without the directory": folder.StateDir,
		"without the record":    filepath.Join(folder.StateDir, statedir.RecordFile),
	} {
		t.Run(name, func(t *testing.T) {
			foldertest.Enter(t, "local")
			f := newFleet(foldertest.Lock(t), foldertest.LocalOnly(), io.Discard)
			defer f.Close()
			cfg := foldertest.Settings(t)
			f.current.Store(&snapshot{folder: cfg})
			require.NoError(t, f.record.Update(cfg))
			before := foldertest.RecordText(t)

			require.NoError(t, os.RemoveAll(removed))
			require.NoError(t, f.repairState(false))
			require.Equal(t, before, foldertest.RecordText(t))
			require.False(t, f.state.Lost())
			running, _, err := fleetdir.Current()
			require.NoError(t, err)
			require.Equal(t, os.Getpid(), running.PID)
		})
	}
}
