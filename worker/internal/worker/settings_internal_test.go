package worker

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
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
		process: &process{log: slog.New(slog.DiscardHandler), opts: Options{Sources: sources, Version: version}},
		applied: version, done: settingsInput{text: text}, settingsMetrics: newSettingsMetrics(prometheus.NewRegistry()),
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

func TestGatewaySettings_ReloadsTheSiteCAOnlyWhenItChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeCA := func(name string) config.TLS {
		files := config.TLS{Certificate: filepath.Join(dir, name+".crt"), Key: filepath.Join(dir, name+".key")}
		certificate, key, err := ca.Generate(nil, time.Now())
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(files.Certificate, certificate, 0o600))
		require.NoError(t, os.WriteFile(files.Key, key, 0o600))
		return files
	}
	var cfg config.Config
	cfg.Gateway.Intercept = config.Intercept{CA: writeCA("own"), SiteCA: writeCA("sites").Certificate}
	p := &process{log: slog.New(slog.DiscardHandler)}
	first, err := p.gatewaySettings(cfg)
	require.NoError(t, err)

	unchanged, err := p.gatewaySettings(cfg)
	require.NoError(t, err)
	require.Same(t, first.CA, unchanged.CA)
	require.Same(t, first.SiteRoots, unchanged.SiteRoots)

	writeCA("sites")
	changed, err := p.gatewaySettings(cfg)
	require.NoError(t, err)
	require.False(t, first.SiteRoots.Equal(changed.SiteRoots))
}

func TestGatewaySettings_KeepsAKeyWhoseFileIsGone(t *testing.T) {
	t.Parallel()
	key, text, err := botauth.GenerateKey()
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "identity.key")
	require.NoError(t, os.WriteFile(file, text, 0o600))
	var cfg config.Config
	cfg.Gateway.Identity = config.Identity{Directory: "https://bot.invalid", Keys: []string{file}}
	p := &process{log: slog.New(slog.DiscardHandler)}
	settings, err := p.gatewaySettings(cfg)
	require.NoError(t, err)
	require.Nil(t, settings.Identity, "no rule signs")

	require.NoError(t, os.Remove(file))
	cfg.Gateway.Sites = siterule.Rules{siterule.Any: {Sign: true}}
	settings, err = p.gatewaySettings(cfg)
	require.NoError(t, err)
	require.Equal(t, key.ID, settings.Identity.Keys[0].ID)
	require.Contains(t, p.sources.problems("", time.Now())[0].Summary, "key for signed requests cannot be used")

	cfg.Gateway.Identity.Keys = []string{file + ".next"}
	_, err = p.gatewaySettings(cfg)
	require.ErrorContains(t, err, "identity.key.next cannot be read")
	require.NoError(t, os.WriteFile(file+".next", text, 0o600))
	_, err = p.gatewaySettings(cfg)
	require.NoError(t, err)
	require.Empty(t, p.sources.problems("", time.Now()))
}
