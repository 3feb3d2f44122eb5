package statestore

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// counter is a process whose whole state is a number.
type counter struct {
	*Store
	n        int
	problems []string
}

func (c *counter) open(t *testing.T, dir string) (err error) {
	save := func(stage Stage) int {
		n := c.n
		if stage != Periodic {
			c.n = 0
		}
		return n
	}
	restore := func(n int) bool {
		c.n += max(n, 0)
		return n >= 0
	}
	report := func(problem string) { c.problems = append(c.problems, problem) }
	c.Store, err = Open(t.Context(), dir, []Part{NewPart("count", save, restore)}, report)
	return err
}

func openCounter(t *testing.T, dir string) *counter {
	t.Helper()
	c := new(counter)
	require.NoError(t, c.open(t, dir))
	t.Cleanup(c.kill)
	return c
}

func (c *counter) kill() {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.lock.Close()
}

// runFor updates the store as Run does.
func (c *counter) runFor(d time.Duration) {
	for range d / lateInterval {
		<-time.After(lateInterval)
		c.update()
	}
}

func TestStore_LosesAtMostTenSecondsToAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first := openCounter(t, dir)
		for range 60 {
			first.n++
			first.runFor(time.Second)
		}
		first.kill()
		require.InDelta(t, 55, openCounter(t, dir).n, 5)
	})
}

func TestStore_CountsLateFilesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first := openCounter(t, dir)
		first.n = 1
		first.Release()
		first.n = 10
		first.runFor(time.Second)

		second := openCounter(t, dir)
		require.Equal(t, 11, second.n)
		first.n = 100
		first.runFor(time.Second)
		second.runFor(time.Minute)
		require.Equal(t, 111, second.n)
		second.Release()
		require.Equal(t, 111, openCounter(t, dir).n)
	})
}

func TestOpen_RefusesADirectoryInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first := openCounter(t, dir)
		require.ErrorContains(t, new(counter).open(t, dir), "in use by another gateway")
		first.n = 7
		time.AfterFunc(time.Second, first.Release)
		require.Equal(t, 7, openCounter(t, dir).n)
	})
}

func TestOpen_SetsADamagedFileAside(t *testing.T) {
	t.Parallel()
	for text, problem := range map[string]string{
		"":                                 "not a whole state file",
		"null":                             "not a whole state file",
		`{"format":1,"state":`:             "not a whole state file",
		`{"format":1,"state":"s3cret"}`:    "not a whole state file",
		`{"format":1,"state":-1}`:          "not a whole state file",
		`{"format":2,"state":{"other":1}}`: "format 2 of a newer release",
	} {
		for _, name := range []string{"count.json", "count.1-1.late"} {
			dir := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			c := openCounter(t, dir)
			require.Zero(t, c.n, text)
			require.Len(t, c.problems, 1, text)
			require.Contains(t, c.problems[0], problem)
			require.NotContains(t, c.problems[0], "s3cret")
			c.update()
			kept, err := os.ReadFile(filepath.Join(dir, "count.json.damaged"))
			require.NoError(t, err)
			require.Equal(t, text, string(kept))
		}
	}
}

func TestStore_ReportsAFailingSaveOnceAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent := filepath.Join(t.TempDir(), "state")
		dir := filepath.Join(parent, "gateway")
		require.NoError(t, Prepare(dir))
		c := openCounter(t, dir)
		require.NoError(t, os.RemoveAll(parent))
		c.n = 7
		c.runFor(time.Minute)
		require.Len(t, c.problems, 1)
		require.NoError(t, os.Mkdir(parent, 0o700))
		c.runFor(saveInterval)
		require.Equal(t, 7, openCounter(t, dir).n)
	})
}

func TestStore_EncodesPartOnlyAfterItsRevisionChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		var state uint64
		var encodings int
		save := func(Stage) uint64 {
			encodings++
			return state
		}
		accept := func(uint64) bool { return true }
		part := NewPart("count", save, accept).WithRevision(func() uint64 { return state })
		store, err := Open(t.Context(), dir, []Part{part}, func(string) {})
		require.NoError(t, err)
		c := &counter{Store: store}
		t.Cleanup(c.kill)

		c.runFor(time.Minute)
		require.Equal(t, 1, encodings)

		// A save that fails is repeated without another change.
		path := MainFile(dir, "count")
		require.NoError(t, os.Remove(path))
		require.NoError(t, os.MkdirAll(filepath.Join(path, "obstacle"), dirMode))
		state = 7
		c.runFor(time.Minute)
		require.NoError(t, os.RemoveAll(path))
		c.runFor(time.Minute)
		saved, err := ReadFile(path, accept)
		require.NoError(t, err)
		require.EqualValues(t, 7, saved)

		encodings = 0
		c.runFor(time.Minute)
		require.Zero(t, encodings)
		c.Release()
		require.Equal(t, 1, encodings, "the last save also resets counters")
	})
}
