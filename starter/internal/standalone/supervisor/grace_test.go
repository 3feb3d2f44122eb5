package supervisor

import (
	"cmp"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestWorkerService_AllowsForTheLongestShutdownGrace(t *testing.T) {
	t.Parallel()
	const long = "gateway: {shutdownGrace: 10m}\n"
	const usualTimeout, longTimeout = 100 * time.Second, 670 * time.Second
	for name, c := range map[string]struct {
		settings       []byte
		file, variable string
		restartWith    string
		want           time.Duration
	}{
		"default":              {want: usualTimeout},
		"short":                {file: "gateway: {shutdownGrace: 1s}", want: usualTimeout},
		"at the start":         {settings: []byte(long), file: "[", want: longTimeout},
		"in the file of dev":   {file: long, want: longTimeout},
		"in a variable":        {variable: "EGRESSFLEET_GATEWAY_SHUTDOWN_GRACE=10m", want: longTimeout},
		"edited while running": {variable: editedVariable + "=" + long, want: longTimeout},
		"of a replaced worker": {file: long, restartWith: "gateway: {shutdownGrace: 2m}", want: longTimeout},
		"of a later release":   {restartWith: "unknown: 1\n" + long, want: longTimeout},
		"the largest possible": {file: "gateway: {shutdownGrace: 2562047h47m16s}", want: stopTimeout(maxGrace)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state := statedir.At(t.TempDir())
			require.NoError(t, os.Mkdir(state.Path(statedir.LogDir), statedir.DirMode))
			w := Worker{
				Program: os.Args[0], SettingsFile: state.Path(statedir.WorkerFile), Settings: c.settings,
				Environ: []string{cmp.Or(c.variable, "UNUSED=")},
			}
			require.NoError(t, os.WriteFile(w.SettingsFile, []byte(c.file), statedir.FileMode))
			s := &workerService{state: state, logf: t.Logf, config: Config{Worker: w}}
			defer s.stop(t.Context())
			require.NoError(t, s.startFirst(t.Context()))
			if c.restartWith != "" {
				w.Settings = []byte(c.restartWith)
				require.NoError(t, s.replace(t.Context(), Config{Worker: w}, nil, func(string) {}))
			}
			require.Equal(t, c.want, s.grace.stopTimeout())
			require.Equal(t, c.want, WorkerStopTimeout(state, 0), "as another process sees it")

			s.stop(t.Context())
			require.Equal(t, usualTimeout, WorkerStopTimeout(state, 0))
		})
	}
}
