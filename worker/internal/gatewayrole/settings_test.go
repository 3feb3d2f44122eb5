package gatewayrole

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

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
	p := &liveSettings{log: slog.New(slog.DiscardHandler)}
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
	p := &liveSettings{log: slog.New(slog.DiscardHandler)}
	settings, err := p.gatewaySettings(cfg)
	require.NoError(t, err)
	require.Nil(t, settings.Identity, "no rule signs")

	require.NoError(t, os.Remove(file))
	cfg.Gateway.Sites = siterule.Rules{siterule.Any: {Sign: true}}
	settings, err = p.gatewaySettings(cfg)
	require.NoError(t, err)
	require.Equal(t, key.ID, settings.Identity.Keys[0].ID)
	require.Contains(t, p.Problems()[0].Summary, "key for signed requests cannot be used")

	cfg.Gateway.Identity.Keys = []string{file + ".next"}
	_, err = p.gatewaySettings(cfg)
	require.ErrorContains(t, err, "identity.key.next cannot be read")
	require.NoError(t, os.WriteFile(file+".next", text, 0o600))
	_, err = p.gatewaySettings(cfg)
	require.NoError(t, err)
	require.Empty(t, p.Problems())
}
