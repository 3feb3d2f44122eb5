package runreport

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

var night = time.Date(2027, 1, 10, 3, 0, 0, 0, time.UTC)

// newState returns a state directory that does not exist yet.
func newState(t *testing.T) *statedir.Dir { return statedir.At(filepath.Join(t.TempDir(), "state")) }

func begin(t *testing.T, state *statedir.Dir, args ...string) *Writer {
	t.Helper()
	w := NewWriter(state, Command{Args: args}, args[0], night)
	t.Cleanup(w.Close)
	require.NoError(t, w.Begin())
	return w
}

// keep writes the whole report of a run, and returns its directory.
func keep(t *testing.T, state *statedir.Dir, served int64, args ...string) string {
	t.Helper()
	w := begin(t, state, args...)
	defer w.Close()
	_, err := w.WriteList(Missing, lines("{}\n"))
	require.NoError(t, err)
	require.NoError(t, w.WriteSummary(Result{EndedAt: night, ServedPages: served}))
	return w.dir
}

func lines(text string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	}
}

func latest(t *testing.T, state *statedir.Dir) (last, previous *Report) {
	t.Helper()
	last, previous, err := Latest(state)
	require.NoError(t, err)
	return last, previous
}

func count(t *testing.T, state *statedir.Dir) int {
	t.Helper()
	entries, err := readEntries(state)
	require.NoError(t, err)
	return len(entries)
}

func TestHash_TellsCommandsApart(t *testing.T) {
	t.Parallel()
	seen := map[string]Command{}
	for _, c := range []Command{
		{},
		{Args: []string{""}},
		{Args: []string{"a"}},
		{Args: []string{"ab"}},
		{Args: []string{"a b"}},
		{Args: []string{"a", "b"}},
		{Args: []string{"\xfe"}},
		{Args: []string{"\xff"}},
		{WorkDir: "a"},
		{Token: "a"},
		{User: "a"},
	} {
		require.NotContains(t, seen, c.Hash(), "%q", c)
		seen[c.Hash()] = c
	}
}

func TestLatest_ComparesWithTheSameCommand(t *testing.T) {
	t.Parallel()
	state := newState(t)
	last, _ := latest(t, state)
	require.Nil(t, last)

	for served := range int64(9) { // so that the numbers get a second digit
		keep(t, state, served, "scrapy", "shop")
	}
	keep(t, state, 100, "scrapy", "news")
	_, previous := latest(t, state)
	require.Nil(t, previous)

	dir := keep(t, state, 20, "scrapy", "shop")
	last, previous = latest(t, state)
	require.EqualValues(t, 20, last.ServedPages)
	require.EqualValues(t, 8, previous.ServedPages)
	require.Equal(t, Files{Summary: dir + "/summary.json", Missing: dir + "/missing.jsonl"}, last.Files)
}

func TestLatest_ShowsNothingOfAnUnfinishedReportButItsStart(t *testing.T) {
	t.Parallel()
	state := newState(t)
	keep(t, state, 1, "scrapy")
	w := begin(t, state, "scrapy")
	_, err := w.WriteList(Missing, lines("{}\n"))
	require.NoError(t, err)
	last, _ := latest(t, state)
	require.Equal(t, &Report{Program: "scrapy", StartedAt: night, State: Running}, last)

	w.Close() // as the kernel does after a kill
	for _, damaged := range []string{"", `{"exitCode": 0, "endedAt": "20`, "{}"} {
		require.NoError(t, os.WriteFile(filepath.Join(w.dir, summaryFile), []byte(damaged), 0o600))
		last, _ = latest(t, state)
		require.Equal(t, &Report{Program: "scrapy", StartedAt: night, State: NoSummary}, last)
	}

	require.NoError(t, os.Truncate(filepath.Join(w.dir, startFile), 10))
	last, _ = latest(t, state)
	require.EqualValues(t, 1, last.ServedPages)
}

func TestWriter_KeepsItsFilesPrivateAndStoresNoArgument(t *testing.T) {
	t.Parallel()
	state := newState(t)
	owner := os.Geteuid()
	if owner == 0 { // as under sudo
		owner = 12345
		require.NoError(t, os.Chown(filepath.Dir(state.Root()), owner, owner))
	}
	keep(t, state, 1, "curl", "-u", "me:sentinel")

	require.NoError(t, filepath.Walk(state.Root(), func(path string, info fs.FileInfo, err error) error {
		require.NoError(t, err)
		require.Zero(t, info.Mode().Perm()&0o077, path)
		require.EqualValues(t, owner, info.Sys().(*syscall.Stat_t).Uid, path)
		text, _ := os.ReadFile(path)
		require.NotContains(t, path+string(text), "sentinel")
		return nil
	}))
	names, err := state.Find("*")
	require.NoError(t, err)
	require.Equal(t, []string{statedir.ReportsDir}, names)
}

func TestWriter_GivesOverlappingRunsAReportEach(t *testing.T) {
	t.Parallel()
	state := newState(t)
	var runs sync.WaitGroup
	for i := range 20 {
		runs.Go(func() {
			w := NewWriter(state, Command{Args: []string{fmt.Sprint(i)}}, "", night)
			defer w.Close()
			assert.NoError(t, w.WriteSummary(Result{EndedAt: night}))
		})
	}
	runs.Wait()
	require.Equal(t, 20, count(t, state))
}

func TestWriter_BeginsAgainInALostStateDirectory(t *testing.T) {
	t.Parallel()
	state := newState(t)
	w := begin(t, state, "first")
	require.NoError(t, os.RemoveAll(state.Root()))
	other := keep(t, state, 1, "second")
	require.NoError(t, w.WriteSummary(Result{EndedAt: night}))
	require.NotEqual(t, other, w.dir)

	folderDir := filepath.Dir(state.Root())
	require.NoError(t, os.RemoveAll(folderDir))
	require.Error(t, w.WriteSummary(Result{EndedAt: night}))
	require.NoDirExists(t, folderDir)
}

func TestWriteList_LeavesNothingAfterAFailure(t *testing.T) {
	t.Parallel()
	w := begin(t, newState(t), "scrapy")
	path, err := w.WriteList(Missing, func(to io.Writer) error {
		_, _ = io.WriteString(to, strings.Repeat("{}\n", 10_000))
		return syscall.ENOSPC
	})
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.Empty(t, path)
	files, err := os.ReadDir(w.dir)
	require.NoError(t, err)
	require.Len(t, files, 1)
}

func TestWriteList_TruncatesALongListAtTheEndOfALine(t *testing.T) {
	t.Parallel()
	state := newState(t)
	w := begin(t, state, "scrapy")
	line := strings.Repeat("x", 999) + "\n"
	path, err := w.WriteList(Refused, func(to io.Writer) error {
		for range maxListBytes/len(line) + 10 {
			_, _ = io.WriteString(to, line[:100])
			_, _ = io.WriteString(to, line[100:])
		}
		return nil
	})
	require.ErrorIs(t, err, ErrTruncated)
	require.Equal(t, "refused.truncated.jsonl", filepath.Base(path))
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.EqualValues(t, maxListBytes/len(line)*len(line), info.Size())

	require.NoError(t, w.WriteSummary(Result{EndedAt: night}))
	last, _ := latest(t, state)
	require.Equal(t, path, last.Files.Refused)
}

func TestWriteSummary_WithdrawsASummaryThatItCannotReplace(t *testing.T) {
	t.Parallel()
	state := newState(t)
	w := begin(t, state, "scrapy")
	require.NoError(t, w.WriteSummary(Result{EndedAt: night}))
	require.NoError(t, os.Mkdir(filepath.Join(w.dir, summaryFile+statedir.TempSuffix), 0o700))
	require.Error(t, w.WriteSummary(Result{EndedAt: night, ExitCode: 125}))
	last, _ := latest(t, state)
	require.Nil(t, last.Result)
}

func TestPrune_KeepsTenOfEachCommandAndThoseThatStillRun(t *testing.T) {
	t.Parallel()
	state := newState(t)
	weekly := keep(t, state, 1, "weekly")
	running := begin(t, state, "nightly")
	oldest := keep(t, state, 1, "nightly")
	for range maxPerCommand {
		keep(t, state, 1, "nightly")
	}
	require.NoDirExists(t, oldest)
	require.DirExists(t, weekly)
	require.DirExists(t, running.dir)
	require.Equal(t, maxPerCommand+2, count(t, state))
}

func TestPrune_BoundsTheReportsOfEverNewCommandsThatAreKilled(t *testing.T) {
	t.Parallel()
	state := newState(t)
	halfRemoved := keep(t, state, 1, "scrapy")
	require.NoError(t, os.Remove(filepath.Join(halfRemoved, startFile)))
	notes := state.Path(statedir.ReportsDir, "notes")
	require.NoError(t, os.Mkdir(notes, 0o700))
	for day := range maxReports + 5 {
		begin(t, state, "scrapy", fmt.Sprint(day)).Close()
	}
	require.Equal(t, maxReports+1, count(t, state), "the latest has not ended")
	require.NoDirExists(t, halfRemoved)
	require.DirExists(t, notes)
}

func TestPrune_BoundsTheBytes(t *testing.T) {
	t.Parallel()
	state := newState(t)
	var dirs []string
	for range 3 {
		dir := keep(t, state, 1, "scrapy")
		require.NoError(t, os.Truncate(filepath.Join(dir, Missing.wholeFile()), maxBytes*2/5))
		dirs = append(dirs, dir)
	}
	keep(t, state, 1, "scrapy")
	require.NoDirExists(t, dirs[0])
	require.DirExists(t, dirs[1])
}
