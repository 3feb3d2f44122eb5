package cleanup

import (
	"math"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// startByRun leaves what the stopped fleet of "egressfleet run" does, with one instance.
func (f *downFixture) startByRun(before statedir.BeforeRun) *hcloudfake.Server {
	cloud := f.cloud("a")
	f.up(cloud.Provider("cloud"))
	require.NoError(f.t, os.WriteFile(f.state.Path(statedir.DatabaseFile), nil, 0o600))
	require.NoError(f.t, f.state.SaveBeforeRun(before))
	return cloud
}

func TestAfterRuns_LeavesWhatTheFolderHadBefore(t *testing.T) {
	const deleted = `^deleting the instances of \S+ …\ndeleted 1 instance; no instance is left on cloud\n$`
	for before, want := range map[statedir.BeforeRun]struct {
		instance, database bool
		output             string
	}{
		statedir.HadNothing:   {output: deleted},
		statedir.HadDatabase:  {database: true, output: deleted},
		statedir.HadInstances: {instance: true, database: true, output: `(?s)it keeps its instances.*are still running`},
	} {
		t.Run(string(before), func(t *testing.T) {
			f := newDownFixture(t)
			cloud := f.startByRun(before)
			var out strings.Builder
			require.NoError(t, AfterRuns(t.Context(), downOptions(), &out))
			require.Regexp(t, want.output, out.String())
			require.Equal(t, want.instance, len(cloud.Resources()) > 0)
			require.Equal(t, want.database, f.state.Has(statedir.DatabaseFile))
			require.NoFileExists(t, f.state.Path(statedir.BeforeRunFile))
			require.Equal(t, !want.instance, f.state.IsBetweenRuns())
		})
	}
}

// writerFunc lets a test act at the moment when a command prints.
type writerFunc func(text string)

func (w writerFunc) Write(p []byte) (int, error) {
	w(string(p))
	return len(p), nil
}

func TestAfterRuns_DoesNothingToAFleetThatIsTakenOverWhileItWaits(t *testing.T) {
	for name, goOn := range map[string]func(t *testing.T, locked *statedir.Dir){
		"and has stopped": func(_ *testing.T, locked *statedir.Dir) { locked.Close() },
		"and runs": func(t *testing.T, _ *statedir.Dir) {
			withdraw, err := fleetdir.Running{PID: math.MaxInt32}.Publish() // no process has that ID
			require.NoError(t, err)
			t.Cleanup(withdraw)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newDownFixture(t)
			cloud := f.startByRun(statedir.HadNothing)
			locked := foldertest.Lock(t)
			takeOver := writerFunc(func(text string) {
				require.Contains(t, text, "waiting, because")
				require.NoError(t, locked.ForgetRuns())
				goOn(t, locked)
			})
			require.NoError(t, AfterRuns(t.Context(), downOptions(), takeOver))
			require.NotEmpty(t, cloud.Resources())
			require.FileExists(t, f.state.Path(statedir.DatabaseFile))
		})
	}
}

func TestAfterRuns_NeedsAnAnswerOnlyFromTheProvidersThatWereUsed(t *testing.T) {
	unused := []supervision.ProviderFlag{supervision.Unused}
	withheld := []supervision.ProviderFlag{supervision.Unused, supervision.Withheld}
	for name, row := range map[string]struct {
		flags   []supervision.ProviderFlag
		answers bool
		wantErr string
	}{
		"used":                   {wantErr: `provider "spare" is unverified`},
		"used by an earlier run": {flags: withheld[1:], wantErr: `provider "spare" is unverified`},
		"lost during the run":    {flags: unused},
		"never listed":           {flags: withheld},
		"back with an instance":  {flags: withheld, answers: true, wantErr: "does not account for some instances"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newDownFixture(t)
			cloud := f.startByRun(statedir.HadNothing)
			spare := f.cloud("b")
			f.up(cloud.Provider("cloud"), spare.Provider("spare"))
			for _, flag := range row.flags {
				require.NoError(t, f.state.ProviderFlags().Set("spare", flag))
			}
			if !row.answers {
				expire(spare)
			}

			var out strings.Builder
			err := AfterRuns(t.Context(), downOptions(), &out)
			require.Empty(t, cloud.Resources())
			require.NotEmpty(t, spare.Resources())
			require.Equal(t, row.answers, strings.Contains(out.String(), "the run has not created these instances"))
			if row.wantErr != "" {
				require.ErrorContains(t, err, row.wantErr)
				return
			}
			require.NoError(t, err)
			require.Contains(t, out.String(), "no instance is left on cloud\n")
			require.False(t, f.state.Has(statedir.ProviderFlagsDir))
		})
	}
}

func TestAfterRuns_SaysThatInstancesAreBilledIfTheDeletionCannotStart(t *testing.T) {
	f := newDownFixture(t)
	cloud := f.startByRun(statedir.HadNothing)
	recordFile := f.state.Path(statedir.RecordFile)
	record, err := os.ReadFile(recordFile)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(recordFile, []byte("{"), 0o600))

	err = AfterRuns(t.Context(), downOptions(), new(strings.Builder))
	require.ErrorContains(t, err, "instances may still be running and billed: ")
	require.ErrorContains(t, err, statedir.RecordFile)
	require.NotEmpty(t, cloud.Resources())

	require.NoError(t, os.WriteFile(recordFile, record, 0o600))
	require.NoError(t, AfterRuns(t.Context(), downOptions(), new(strings.Builder)))
	require.Empty(t, cloud.Resources())
}

// The worker of an older release creates instances without clearing the flag.
func TestAfterRuns_SweepsAnUnusedProviderThatAnswers(t *testing.T) {
	f := newDownFixture(t)
	cloud := f.startByRun(statedir.HadNothing)
	spare := f.cloud("b")
	f.up(cloud.Provider("cloud"), spare.Provider("spare"))
	require.NoError(t, f.state.ProviderFlags().Set("spare", supervision.Unused))

	require.NoError(t, AfterRuns(t.Context(), downOptions(), new(strings.Builder)))
	require.Empty(t, spare.Resources())
}

func TestAfterRuns_StartsTemporalUnlessTheRunsCanHaveCreatedNothing(t *testing.T) {
	for name, row := range map[string]struct {
		before                  statedir.BeforeRun
		hadProvider, lostRecord bool
		wantStart               bool
	}{
		"only a list":           {before: statedir.HadNothing},
		"an earlier database":   {before: statedir.HadDatabase, wantStart: true},
		"a provider for a time": {before: statedir.HadNothing, hadProvider: true, wantStart: true},
		"a lost record":         {before: statedir.HadNothing, lostRecord: true, wantStart: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newDownFixture(t)
			_, temporal := withTemporal(t, `echo >"$0.started"; exit 2`)
			if row.hadProvider {
				f.up(f.cloud("a").Provider("cloud"))
			}
			f.up()
			require.NoError(t, os.WriteFile(f.state.Path(statedir.DatabaseFile), []byte("data"), 0o600))
			require.NoError(t, f.state.SaveBeforeRun(row.before))
			if row.lostRecord {
				require.NoError(t, os.Remove(f.state.Path(statedir.RecordFile)))
			}

			err := AfterRuns(t.Context(), downOptions(), new(strings.Builder))
			require.Equal(t, row.lostRecord, err != nil, err)
			_, err = os.Stat(temporal + ".started")
			require.Equal(t, row.wantStart, err == nil)
		})
	}
}
