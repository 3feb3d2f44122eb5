package settingsfile

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// newFollower returns a follower of a file with text. Its poll function writes the file, and then polls once.
func newFollower(t *testing.T, text string) (_ *settingsFollower, poll func(text string)) {
	t.Helper()
	sources := config.Sources{
		File:    filepath.Join(t.TempDir(), "worker.yaml"),
		Environ: []string{"EGRESSFLEET_ROLES=gateway", "EGRESSFLEET_INSTALLATION=test"},
	}
	version, err := sources.Parse([]byte(text))
	require.NoError(t, err)
	f := &settingsFollower{
		Deps: Deps{Life: lifecycle.New(slog.New(slog.DiscardHandler), nil)}, opts: Start{Sources: sources, Version: version},
		applied: version, done: settingsInput{text: text}, Gauges: NewGauges(prometheus.NewRegistry()),
	}
	poll = func(text string) {
		require.NoError(t, os.WriteFile(sources.File, []byte(text), 0o600))
		f.poll(t.Context())
	}
	poll(text)
	return f, poll
}

func TestSettingsFollower_IgnoresAHalfWrittenFile(t *testing.T) {
	t.Parallel()
	const start = "gateway:\n  siteWait: 5s\n"
	const first, second = start + "  sites: [{match: a.invalid}]\n", start + "  sites: [{match: b.invalid}]\n"
	f, poll := newFollower(t, first)
	poll(start)
	require.Equal(t, first, string(f.applied.Text))
	poll(second)
	poll(second)
	require.Equal(t, second, string(f.applied.Text))
}

func TestSettingsFollower_ClearsItsGaugesWhenAnEditIsUndone(t *testing.T) {
	t.Parallel()
	const original = "gateway: {}\n"
	f, poll := newFollower(t, original)
	for edit, gauge := range map[string]prometheus.Gauge{
		"gateway: {siteWait: soon}\n": f.invalid, "gateway: {accessLog: true}\n": f.needsRestart,
	} {
		poll(edit)
		poll(edit)
		require.InDelta(t, 1, testutil.ToFloat64(gauge), 0, edit)
		poll(original)
		poll(original)
		require.Zero(t, testutil.ToFloat64(gauge), edit)
	}
}
