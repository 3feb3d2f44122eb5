package dev

import (
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecordChanges_KeepsEveryProviderThatTheWorkerLoads(t *testing.T) {
	f := newDownFixture(t)
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		cfg, err := loadFolder(nil)
		require.NoError(t, err)
		r := &runner{out: &out}
		stop := sync.OnceFunc(r.recordChanges("providers.yaml", func() error { return cfg.record(f.state) }))
		defer stop()
		serve := func(name string) {
			f.write("  - {name: " + name + ", type: local, local: {dir: d}}\n")
			<-time.After(299 * time.Millisecond) // the worker has not loaded it yet
			synctest.Wait()
		}
		serve("brief")
		require.Contains(t, f.recordText(), `"brief"`)

		blocker := f.state.path(recordFile + tempSuffix)
		require.NoError(t, os.Mkdir(blocker, 0o700))
		serve("late")
		require.Equal(t, 1, strings.Count(out.String(), "cannot record"))
		require.NoError(t, os.Remove(blocker))
		<-time.After(time.Second)

		f.write("  - {name: last, type: local, local: {dir: d}}\n")
		stop()
		require.Regexp(t, `"brief".*"late".*"last"`, f.recordText())
	})
}
