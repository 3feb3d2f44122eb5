package recorder

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestFollow_KeepsEveryProviderThatTheWorkerLoads(t *testing.T) {
	foldertest.Enter(t, "local")
	state := foldertest.Lock(t)
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		cfg, err := settings.LoadFolder(nil)
		require.NoError(t, err)
		logf := func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) }
		record := NewFolder(state, foldertest.LocalOnly())
		stop := sync.OnceFunc(Follow("providers.yaml", func() error { return record.Update(cfg) }, logf))
		defer stop()
		serve := func(name string) {
			foldertest.WriteProviders(t, "  - {name: "+name+", type: local, local: {dir: d}}\n")
			<-time.After(299 * time.Millisecond) // the worker has not loaded it yet
			synctest.Wait()
		}
		serve("brief")
		require.Contains(t, foldertest.RecordText(t), `"brief"`)

		blocker := state.Path(statedir.RecordFile + statedir.TempSuffix)
		require.NoError(t, os.Mkdir(blocker, 0o700))
		serve("late")
		require.Equal(t, 1, strings.Count(out.String(), "cannot record"))
		require.NoError(t, os.Remove(blocker))
		<-time.After(time.Second)

		foldertest.WriteProviders(t, "  - {name: last, type: local, local: {dir: d}}\n")
		stop()
		require.Regexp(t, `"brief".*"late".*"last"`, foldertest.RecordText(t))
	})
}

func TestFolderRecord_OutlivesTheStateDirectory(t *testing.T) {
	installation := foldertest.Enter(t, "local")
	state := foldertest.Lock(t)
	record := NewFolder(state, foldertest.LocalOnly())
	use := func(provider string) {
		foldertest.WriteProviders(t, "  - {name: "+provider+", type: local, local: {dir: d}}\n")
		cfg, err := settings.LoadFolder(nil)
		require.NoError(t, err)
		require.NoError(t, record.Update(cfg))
	}
	removeRecord := func() { require.NoError(t, os.Remove(state.Path(statedir.RecordFile))) }
	use("first")
	removeRecord()
	use("second")
	removeRecord()
	require.NoError(t, record.Rewrite())

	stored, err := state.LoadRecord(foldertest.LocalOnly())
	require.NoError(t, err)
	require.Equal(t, installation, stored.Installation)
	current := map[string]bool{}
	for _, b := range stored.Backends() {
		current[b.Name] = b.Current
	}
	require.Equal(t, map[string]bool{"first": false, "second": true}, current)
}
