package statedir

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIsBetweenRuns_NeedsAFleetOfRunsThatHasBeenDeleted(t *testing.T) {
	t.Parallel()
	type step func(*Dir) error
	var (
		record step = func(d *Dir) error { return os.WriteFile(d.Path(RecordFile), nil, FileMode) }
		up     step = (*Dir).ForgetRuns
		finish step = (*Dir).FinishRuns
		remove step = func(d *Dir) error { return d.Clear(WithFleet) }
		down   step = func(d *Dir) error { return d.Clear(UntilDown) }
	)
	run := func(before BeforeRun) step {
		return func(d *Dir) error { return d.SaveBeforeRun(before) }
	}
	for name, row := range map[string]struct {
		steps []step
		want  bool
	}{
		"new or lost state":        {nil, false},
		"a run":                    {[]step{record, run(HadNothing), remove}, true},
		"a run, and down":          {[]step{record, run(HadNothing), remove, down}, true},
		"a killed run":             {[]step{record, run(HadDatabase)}, false},
		"a killed run, and down":   {[]step{record, run(HadNothing), down}, true},
		"a killed run, and up":     {[]step{record, run(HadDatabase), up}, false},
		"up, and a run":            {[]step{record, up, run(HadDatabase), finish}, true},
		"a run, and up":            {[]step{record, run(HadDatabase), finish, up}, false},
		"a run, up and down":       {[]step{record, run(HadNothing), remove, record, up, down}, false},
		"a run, and an older up":   {[]step{record, run(HadNothing), remove, record}, false},
		"a run that has found VMs": {[]step{record, run(HadDatabase), finish, run(HadInstances), finish}, false},
	} {
		d := At(t.TempDir())
		for _, step := range row.steps {
			require.NoError(t, step(d), name)
		}
		require.Equal(t, row.want, d.IsBetweenRuns(), name)
	}
}

func TestNeededPaths_LeavesOutTheReportsOfRuns(t *testing.T) {
	t.Parallel()
	d := At(t.TempDir())
	require.NoError(t, os.Mkdir(d.Path(ReportsDir), DirMode))
	require.NotContains(t, d.NeededPaths(), d.Path(ReportsDir))
}
