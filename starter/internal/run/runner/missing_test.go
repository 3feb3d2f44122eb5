package runner

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

func TestMissingFile_KeepsThePreviousListUntilTheCommandHasRun(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "missing.jsonl")
	content := func() string {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(text)
	}
	r := new(run)
	require.NoError(t, r.missingFile.check(path, ""))
	require.NoError(t, r.writeMissing())
	require.NoFileExists(t, path, "an empty list would say that no page is missing")

	const previous = "a list that is longer than the next one will be, and that everyone can read\n"
	require.NoError(t, os.WriteFile(path, []byte(previous), 0o644))
	require.NoError(t, r.missingFile.check(path, ""))
	require.NoError(t, r.writeMissing())
	require.Equal(t, previous, content())

	require.NoError(t, os.Chmod(path, 0o644))
	r.ending.commandCode = new(0)
	r.ledger = runsummary.NewLedger()
	r.ledger.Add(runlink.Request{ID: 1, Miss: runlink.MissedInQueue, URL: "http://a.example/"})
	require.NoError(t, r.writeMissing())
	require.JSONEq(t, `{"url":"http://a.example/","cause":"queue"}`, content())
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm())
}

// The test is not parallel, because it replaces the process's output.
func TestMissingFile_AddsToALogThatIsTheRunsOwnOutput(t *testing.T) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer log.Close()
	stdout := os.Stdout
	os.Stdout = log
	defer func() { os.Stdout = stdout }()
	_, _ = fmt.Fprintln(log, "earlier")

	var file missingFile
	ledger := runsummary.NewLedger()
	ledger.Add(runlink.Request{ID: 1, Miss: runlink.MissedInQueue, URL: "http://a.example/"})
	require.NoError(t, file.check(log.Name(), ""))
	require.NoError(t, file.write(ledger))
	text, err := os.ReadFile(log.Name())
	require.NoError(t, err)
	require.Regexp(t, "^earlier\n.*a.example", string(text))
}

func TestMissingFile_RefusesAWrongPathBeforeTheCrawl(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	summary := filepath.Join(dir, "summary.json")
	require.NoError(t, os.WriteFile(summary, nil, 0o600))
	for path, want := range map[string]string{
		dir:                              "is a directory",
		filepath.Join(dir, "no", "such"): "no such file",
		summary:                          "names the same file",
	} {
		require.ErrorContains(t, new(missingFile).check(path, summary), want)
	}
}

func TestCreateReports_LeavesAFileAloneThatBothFlagsName(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "missing.jsonl")
	createReports := func() error {
		r := &run{Options: Options{SummaryFile: path, MissingFile: path}}
		return errors.Join(r.createReports(), r.summaryFile.write(new(runsummary.Summary)))
	}
	require.ErrorIs(t, createReports(), errSameFile)
	require.NoFileExists(t, path)

	require.NoError(t, os.WriteFile(path, []byte("the previous list"), 0o600))
	require.ErrorIs(t, createReports(), errSameFile)
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "the previous list", string(text))
}

func TestWarningLog_GivesTheSummaryEachWarningOnce(t *testing.T) {
	t.Parallel()
	var log warningLog
	for _, message := range []string{
		"starting the command", "warning: repeated", "WARNING: A site fails\n  Cause: 500", "warning: early",
		"resolved: A site fails", "CRITICAL: No exit", "warning: early",
	} {
		_, _ = fmt.Fprintln(&log, message)
	}
	s := runsummary.Summary{Warnings: []string{"repeated", "late"}}
	require.Equal(t, []string{"A site fails\n  Cause: 500", "early", "No exit", "repeated", "late"},
		s.WithEarlierWarnings(log.all()).Warnings)
}
