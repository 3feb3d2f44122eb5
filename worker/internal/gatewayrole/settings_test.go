package gatewayrole

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
)

func TestGatewaySettings_ReloadsTheSiteCAOnlyWhenItChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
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
		o := opener{log: slog.New(slog.DiscardHandler)}
		first, err := liveSettings{}.next(cfg, o)
		require.NoError(t, err)
		content := first.content()

		next, err := first.next(cfg, o)
		require.NoError(t, err)
		require.Same(t, first.issuer, next.issuer)
		settle(next)
		require.Empty(t, next.content().changed(content))

		writeCA("sites")
		settle(next)
		require.Equal(t, []string{"gateway.intercept.siteCA"}, next.content().changed(content))
		require.False(t, content.siteRoots.Equal(next.forGateway(next.content()).SiteRoots))

		_, notAfter, _ := next.issuer.Validity()
		require.Empty(t, next.expiry(time.Now()))
		require.Equal(t, "The CA for tls-intercept expires in 3 days", next.expiry(notAfter.Add(-72 * time.Hour))[0].Summary)
	})
}

// settle lets s notice the edits of its files, and accept them.
func settle(s liveSettings) {
	for range 2 {
		<-time.After(reload.Quiet)
		s.content()
	}
}

func TestGatewaySettings_KeepsAKeyWhoseFileIsGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		key, text, err := botauth.GenerateKey()
		require.NoError(t, err)
		file := filepath.Join(t.TempDir(), "identity.key")
		require.NoError(t, os.WriteFile(file, text, 0o600))
		var cfg config.Config
		cfg.Gateway.Identity = config.Identity{Directory: "https://bot.invalid", Keys: []string{file}}
		s, err := liveSettings{}.next(cfg, opener{})
		require.NoError(t, err)
		require.Nil(t, s.forGateway(s.content()).Identity, "no rule signs")

		require.NoError(t, os.Remove(file))
		settle(s)
		cfg.Gateway.Sites = siterule.Rules{siterule.Any: {Sign: true}}
		s, err = s.next(cfg, opener{})
		require.NoError(t, err)
		require.Equal(t, key.ID, s.forGateway(s.content()).Identity.Keys[0].ID)
		state := s.keys.State()
		require.Contains(t, followed.ProblemsOf(state)[0].Summary, "key for signed requests cannot be used")

		restarted, err := liveSettings{}.next(cfg, opener{memory: reload.Memory{state.Name: state.Record}})
		require.NoError(t, err)
		require.Nil(t, restarted.forGateway(restarted.content()).Identity)

		cfg.Gateway.Identity.Keys = []string{file + ".next"}
		_, err = s.next(cfg, opener{})
		require.ErrorContains(t, err, "identity.key.next cannot be read")
		require.NoError(t, os.WriteFile(file+".next", text, 0o600))
		s, err = s.next(cfg, opener{})
		require.NoError(t, err)
		require.NoError(t, s.keys.Err())
	})
}
