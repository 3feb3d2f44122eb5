package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/runreport"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestStatus_ShowsEachRunAndWhetherItsCrawlIsWhole(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		run      v1.Run
		wantText string
		wantCode int
	}{
		"allowed to lack a page": {
			v1.Run{ServedPages: 90, MissingPages: 1}, `90 pages served, 1 missing\n(?s:.*)All is well`, exitOK,
		},
		"before its first page": {
			v1.Run{Shortfall: "no page"}, `0 pages served, 0 missing\n +If it ended now.* 123: no page\n`, exitOK,
		},
		"after its worker was down": {
			v1.Run{ServedPages: 1, Shortfall: "a gap"}, `1 page served, 0 missing\n.*a gap`, exitFailure,
		},
		"lacking pages": {
			v1.Run{ServedPages: 1, MissingPages: 6, Shortfall: "too few"}, `1 page served, 6 missing\n.*too few`, exitFailure,
		},
	} {
		for _, unchecked := range []string{"", "no health target"} {
			s := sampleStatus(0)
			s.Unchecked = unchecked
			row.run.StartedAt = noon.Add(-time.Minute)
			s.Runs = []v1.Run{{Program: "scrapy", StartedAt: noon.Add(-time.Hour), ServedPages: 7}, row.run}
			out, _, code := runLine(t, nil, "status"+statusAPI(t, s))
			require.Equal(t, row.wantCode, code, name)
			require.Regexp(t, `Run +scrapy \(for 1h\): 7 pages served, 0 missing\nRun +a command \(for 1m\): `+row.wantText, out)
			require.Equal(t, row.run.Shortfall == "", strings.Contains(out, "All is well"), out)
		}
	}
}

// enterNewFolder returns the state of a folder that init has written with some flags.
func enterNewFolder(t *testing.T, flags ...string) *statedir.Dir {
	t.Helper()
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("list.txt", []byte("127.0.0.1:3128\n"), 0o600))
	_, stderr, code := run(t.Context(), nil, "", append([]string{"init"}, flags...)...)
	require.Zero(t, code, stderr)
	dir, err := filepath.Abs(folder.StateDir)
	require.NoError(t, err)
	return statedir.At(dir)
}

// startAndDeleteFleet leaves the marks that the fleet of a run does.
func startAndDeleteFleet(t *testing.T, state *statedir.Dir) {
	t.Helper()
	publishAndStop(t)
	require.NoError(t, state.SaveBeforeRun(statedir.HadNothing))
	require.NoError(t, state.Clear(statedir.WithFleet))
}

func publishAndStop(t *testing.T) {
	t.Helper()
	withdraw, err := fleetdir.Running{PID: os.Getpid()}.Publish()
	require.NoError(t, err)
	withdraw()
}

// keepRun writes the report of a run that has taken 40 minutes. If result is nil, the run is killed.
func keepRun(t *testing.T, state *statedir.Dir, ago time.Duration, result *runreport.Result) {
	t.Helper()
	w := runreport.NewWriter(state, runreport.Command{Args: []string{"scrapy"}}, "scrapy", noon.Add(-ago))
	defer w.Close()
	for _, list := range []runreport.List{runreport.Missing, runreport.Refused} {
		_, err := w.WriteList(list, func(io.Writer) error { return nil })
		require.NoError(t, err)
	}
	if result != nil {
		result.EndedAt = noon.Add(40*time.Minute - ago)
		require.NoError(t, w.WriteSummary(result))
	}
}

func TestStatus_ShowsTheLatestRunOfAStoppedFolder(t *testing.T) {
	state := enterNewFolder(t, "--provider", "local")
	startAndDeleteFleet(t, state)
	keepRun(t, state, 33*time.Hour, &runreport.Result{ServedPages: 240})
	latest := &runreport.Result{ExitCode: 123, Shortfall: "3 pages are missing", ServedPages: 231, RefusedPages: 6}
	latest.Missing.Pages = 3
	latest.Missing.Causes = map[runlink.Miss]int64{"noExit": 1, "serverError": 2}
	keepRun(t, state, 9*time.Hour, latest)

	t.Chdir("secrets")
	out, stderr, code := run(t.Context(), nil, "", "status")
	require.Equal(t, exitUnavailable, code, stderr)
	require.Equal(t, `Latest run scrapy, started 2026-01-31 03:00 (9 hours ago), took 40 minutes
Exit code  123: 3 pages are missing
Pages      231 served, 3 missing (server error×2, no exit×1), 6 refused by a rule
Change     since this command's run of 2026-01-30 03:00: the exit code was 0, 9 fewer served, 3 more
           missing, 6 more refused
Missing    STATE/reports/2/missing.jsonl
Refused    STATE/reports/2/refused.jsonl
Summary    STATE/reports/2/summary.json

The fleet is not running, and has no VM.
`, strings.ReplaceAll(out, state.Root(), "STATE"))

	out, _, _ = run(t.Context(), nil, "", "status", "-o", "json")
	var s stoppedFolder
	require.NoError(t, json.Unmarshal([]byte(out), &s))
	require.Equal(t, latest, s.LatestRun.Result)
	require.EqualValues(t, 240, s.PreviousRun.ServedPages)
	require.Contains(t, out, `"problems": []`)
	out, _, _ = run(t.Context(), nil, "", "status", "-o", "yaml")
	require.Regexp(t, `(?s)latestRun:.*  exitCode: 123`, out)
}

func TestStatus_DoesNotPassOverAKilledRun(t *testing.T) {
	state := enterNewFolder(t, "--provider", "local")
	startAndDeleteFleet(t, state)
	keepRun(t, state, 3*time.Hour, &runreport.Result{ServedPages: 240})
	keepRun(t, state, 2*time.Hour, nil)
	out, _, _ := run(t.Context(), nil, "", "status")
	require.Contains(t, out, "Exit code  none; it was killed")
	require.NotRegexp(t, "served|jsonl", out)

	keepRun(t, state, time.Hour, &runreport.Result{ServedPages: 240})
	out, _, _ = run(t.Context(), nil, "", "status")
	require.Contains(t, out, "unknown; this command's run of 2026-01-31 10:00 was killed")
}

func TestStatus_StaysCriticalIfVMsMayExistOrUpHasStopped(t *testing.T) {
	provider := []string{"--provider", "local"}
	list := []string{"--list", "list.txt"}
	nothing := func(*testing.T, *statedir.Dir) {}
	for name, row := range map[string]struct {
		flags      []string
		happen     func(*testing.T, *statedir.Dir)
		isCritical bool
	}{
		"a deleted fleet":              {provider, startAndDeleteFleet, false},
		"no fleet yet, and a list":     {list, nothing, false},
		"no fleet yet, and a provider": {provider, nothing, true},
		"a fleet that is left": {provider, func(t *testing.T, state *statedir.Dir) {
			require.NoError(t, state.SaveBeforeRun(statedir.HadNothing))
		}, true},
		"a test instance": {provider, func(t *testing.T, state *statedir.Dir) {
			startAndDeleteFleet(t, state)
			require.NoError(t, os.WriteFile(state.Path("doctor.json"), nil, 0o600))
		}, true},
		"a later up": {list, func(t *testing.T, state *statedir.Dir) {
			startAndDeleteFleet(t, state)
			require.NoError(t, state.ForgetRuns())
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			state := enterNewFolder(t, row.flags...)
			keepRun(t, state, time.Hour, &runreport.Result{})
			row.happen(t, state)
			out, _, code := run(t.Context(), nil, "", "status")
			require.Equal(t, exitUnavailable, code)
			require.Contains(t, out, "Latest run scrapy")
			require.Equal(t, row.isCritical, strings.Contains(out, "CRITICAL"), out)
			require.Equal(t, !row.isCritical, strings.Contains(out, "has no VM"), out)
		})
	}
}

func TestExitCodeText_SaysWhy(t *testing.T) {
	t.Parallel()
	for want, result := range map[string]runreport.Result{
		"0":                            {CommandExitCode: new(0)},
		"123: too few":                 {ExitCode: 123, CommandExitCode: new(0), Shortfall: "too few"},
		"8: the command exited with 8": {ExitCode: 8, CommandExitCode: new(8), Shortfall: "too few"},
		"125: no exit":                 {ExitCode: 125, Error: "no exit", Shortfall: "too few"},
		"124: the command was cut short by --timeout": {ExitCode: 124, CutShortBy: "--timeout"},
	} {
		require.Equal(t, want, exitCodeText(&result))
	}
}

func TestStatus_ShowsARunThatFailedBeforeItsCommand(t *testing.T) {
	state := enterNewFolder(t, "--list", "list.txt")
	for _, line := range []string{"run -- KEY=sentinel true", "run curl -usentinel", "run -- no-such-crawler sentinel"} {
		_, _, code := run(t.Context(), nil, "", strings.Fields(line)...)
		out, _, _ := run(t.Context(), nil, "", "status")
		require.Contains(t, out, fmt.Sprintf("Exit code  %d: ", code))
		require.Contains(t, out, "no earlier run of this command")
		require.NotRegexp(t, "CRITICAL|sentinel", out)
	}
	files, err := filepath.Glob(state.Path(statedir.ReportsDir, "*", "*"))
	require.NoError(t, err)
	require.Len(t, files, 6)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NotContains(t, string(text), "sentinel")
	}
}

func TestRun_LeavesALostStateLostWhenItKeepsItsReport(t *testing.T) {
	state := enterNewFolder(t, "--provider", "local")
	require.NoError(t, os.RemoveAll(state.Root()))
	_, _, code := run(t.Context(), nil, "", "run", "--", "no-such-crawler")
	require.Equal(t, 127, code)
	names, err := state.Find("*")
	require.NoError(t, err)
	require.Equal(t, []string{statedir.ReportsDir}, names)
}
