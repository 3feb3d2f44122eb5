package resume

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/history"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

var night = time.Date(2027, 1, 10, 3, 0, 0, 0, time.UTC)

func begin(t *testing.T, state *statedir.Dir, command string, within, after time.Duration) *Crawl {
	t.Helper()
	c, err := Begin(state, command, within, night.Add(after))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func addFile(t *testing.T, c *Crawl, name string) (path string) {
	path = filepath.Join(c.RunDir, name)
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	return path
}

// stopped returns a state with an unfinished crawl of "shop" that has begun at night, and may be continued for an hour.
func stopped(t *testing.T) (_ *statedir.Dir, answer string) {
	state := statedir.At(t.TempDir())
	c := begin(t, state, "shop", time.Hour, 0)
	require.False(t, c.HasAnswers())
	answer = addFile(t, c, "1.csv")
	require.True(t, c.HasAnswers())
	c.Close()
	return state, answer
}

func crawlsIn(t *testing.T, state *statedir.Dir) (names []string) {
	entries, err := os.ReadDir(state.Path(statedir.ResumeDir))
	require.NoError(t, err)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

func TestBegin_ContinuesOnlyARecentCrawl(t *testing.T) {
	for _, row := range []struct {
		within, after time.Duration
		isContinued   bool
	}{
		{time.Hour, time.Hour, true},
		{time.Hour, time.Hour + 1, false},
		{3 * time.Hour, 2 * time.Hour, true},
		{time.Second, time.Minute, false},
		{time.Hour, -time.Minute, false},
	} {
		state, answer := stopped(t)
		c := begin(t, state, "shop", row.within, row.after)
		require.Equal(t, row.isContinued, c.IsContinued, row)
		require.Equal(t, c.BeganAt.Add(row.within), c.Until)
		if row.isContinued {
			require.Equal(t, night, c.BeganAt)
			require.Equal(t, state.Path("resume/shop/2"), c.RunDir)
			require.FileExists(t, answer)
		} else {
			require.Equal(t, night.Add(row.after), c.BeganAt)
			require.Equal(t, night, c.DroppedAt)
			require.NoFileExists(t, answer)
		}

		info, err := os.Stat(c.RunDir)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o700), info.Mode().Perm())
		require.Equal(t, []string{"shop"}, crawlsIn(t, state))
	}
}

func TestBegin_StartsAnewWithoutAnAnswerOrARecord(t *testing.T) {
	for _, lost := range []string{"1/1.csv", recordFile} {
		state, _ := stopped(t)
		require.NoError(t, os.Remove(state.Path("resume/shop", lost)))
		c := begin(t, state, "shop", time.Hour, time.Minute)
		require.False(t, c.HasAnswers(), lost)
		require.Equal(t, night.Add(time.Minute), c.BeganAt, lost)
		require.Zero(t, c.DroppedAt, lost)
	}
}

func TestBegin_DeletesWhatAKilledRunHasLeft(t *testing.T) {
	state, _ := stopped(t)
	second := begin(t, state, "shop", time.Hour, 0)
	part := addFile(t, second, "1-1.warc.gz"+history.PartSuffix)
	addFile(t, second, "1.csv")
	second.Close()
	third := begin(t, state, "shop", time.Hour, 0)
	marks := addFile(t, third, "used")
	third.Close()

	require.Equal(t, third.RunDir, begin(t, state, "shop", time.Hour, 0).RunDir)
	require.NoFileExists(t, part)
	require.NoFileExists(t, marks)
}

func TestBegin_RefusesOnlyTheSameCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state, _ := stopped(t)
		first := begin(t, state, "shop", time.Hour, 0)
		_, err := Begin(state, "shop", time.Hour, night)
		require.ErrorIs(t, err, ErrInUse)
		require.False(t, begin(t, state, "news", time.Hour, 0).IsContinued)

		time.AfterFunc(lockPatience/2, first.Close)
		require.True(t, begin(t, state, "shop", time.Hour, 0).IsContinued)
	})
}

func TestFinish_DeletesOnlyItsOwnCrawl(t *testing.T) {
	state, _ := stopped(t)
	require.NoError(t, begin(t, state, "shop", time.Hour, 0).Finish())
	require.Empty(t, crawlsIn(t, state))

	first := begin(t, state, "shop", time.Hour, 0)
	require.NoError(t, state.Clear(statedir.UntilDown))
	later := begin(t, state, "shop", time.Hour, 0)
	require.NoError(t, first.Finish())
	require.DirExists(t, later.RunDir)
}

func TestForget_LeavesACrawlThatIsRunning(t *testing.T) {
	state, answer := stopped(t)
	require.NoError(t, Forget(state, "news"))
	running := begin(t, state, "shop", time.Hour, 0)
	require.NoError(t, Forget(state, "shop"))
	require.FileExists(t, answer)

	running.Close()
	require.NoError(t, Forget(state, "shop"))
	require.Empty(t, crawlsIn(t, state))
}

func TestPrune_DeletesWhatNoRunCanContinue(t *testing.T) {
	state, _ := stopped(t)
	begin(t, state, "running", time.Minute, 0)
	begin(t, state, "patient", 2*time.Hour, 0).Close()
	begin(t, state, "half"+deletedInfix+"X", 2*time.Hour, 0).Close()

	Prune(state, night.Add(time.Hour))
	require.Equal(t, []string{"patient", "running", "shop"}, crawlsIn(t, state))
	Prune(state, night.Add(time.Hour+1))
	require.Equal(t, []string{"patient", "running"}, crawlsIn(t, state))
}
