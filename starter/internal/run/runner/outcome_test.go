package runner

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOutcome_ExitCode(t *testing.T) {
	t.Parallel()
	failure := errors.New("a failure")
	exited := ending{commandCode: new(3)}
	late := ending{commandCode: new(0), stoppedBy: timedOut}
	interrupted := interruptedError{syscall.SIGTERM}
	for name, row := range map[string]struct {
		outcome
		want int
	}{
		"the command's own":            {outcome{ending: exited}, 3},
		"also after a signal":          {outcome{ending: ending{commandCode: new(3), signal: syscall.SIGTERM}}, 3},
		"unless it is 0":               {outcome{ending: ending{commandCode: new(0), signal: syscall.SIGHUP}}, 129},
		"a whole crawl":                {outcome{ending: ending{commandCode: new(0)}}, 0},
		"a missing page":               {outcome{ending: ending{commandCode: new(0)}, isPartial: true}, 123},
		"beside the command's own":     {outcome{ending: exited, isPartial: true}, 3},
		"beside the timeout":           {outcome{ending: late, isPartial: true}, 124},
		"no list":                      {outcome{ending: exited, listErr: failure}, 125},
		"the timeout":                  {outcome{ending: late}, 124},
		"a failure after the timeout":  {outcome{ending: late, runErr: failure}, 125},
		"a failed start":               {outcome{runErr: failure}, 125},
		"not executable":               {outcome{runErr: commandError{os.ErrPermission}}, 126},
		"not found":                    {outcome{runErr: commandError{exec.ErrNotFound}}, 127},
		"interrupted":                  {outcome{runErr: interrupted}, 143},
		"instances left":               {outcome{ending: exited, cleanupErr: failure}, 125},
		"instances left after signals": {outcome{runErr: interrupted, cleanupErr: failure}, 125},
		"no summary":                   {outcome{ending: late, reportErr: failure}, 125},
	} {
		require.Equal(t, row.want, row.exitCode(), name)
	}
}

func TestOutcome_IsAnOrderlyStopOnlyIfAllWentWellAfterSIGTERM(t *testing.T) {
	t.Parallel()
	stopped := ending{commandCode: new(0), signal: syscall.SIGTERM}
	require.Equal(t, Exit{Code: 143, isOrderlyStop: true}, outcome{ending: stopped}.exit())
	require.Equal(t, Exit{Code: 125}, outcome{ending: stopped, cleanupErr: errors.New("a VM is left")}.exit())
	require.Equal(t, Exit{Code: 143}, outcome{ending: ending{commandCode: new(143)}}.exit())
}

func TestReport_RewritesTheSummaryAndFailsIfItCannot(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "out")
	path := filepath.Join(dir, "summary.json")
	require.NoError(t, os.Mkdir(dir, 0o700))
	r := new(run)
	require.NoError(t, r.summaryFile.create(path))
	written := func() string {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(text)
	}

	o := r.report(t.Context(), outcome{ending: ending{commandCode: new(3)}})
	require.Contains(t, written(), `"exitCode": 3`)
	o.cleanupErr = errors.New("a VM is left")
	r.report(t.Context(), o)
	require.Regexp(t, `(?s)"exitCode": 125.*a VM is left`, written())

	require.NoError(t, os.RemoveAll(dir))
	o.cleanupErr = nil
	require.ErrorContains(t, r.report(t.Context(), o).err(), "--summary: ")
	require.Equal(t, ExitFailure, r.summary.ExitCode, "which the message has")
}
