package gcp_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
)

func TestCredentials_InvalidFileKeepsPrevious(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.writeKey("no key at all")
	var logs strings.Builder
	ctx := providers.WithLogger(t.Context(), slog.New(slog.NewTextHandler(&logs, nil)))
	_, err := f.Get(ctx, id)
	require.NoError(t, err, "the previous key must stay in use")
	require.Contains(t, logs.String(), "credentialsFile")
	_, err = gcp.New(t.Context(), providerName, installation, f.cfg)
	require.ErrorContains(t, err, "credentialsFile", "New must fail so that the registry keeps the previous provider")
	f.gateway.acceptOnly("second")
	f.writeKey(keyFile(t, "second"))
	_, err = f.Get(t.Context(), id)
	require.NoError(t, err, "the new key must apply to the next call")
	require.Equal(t, []string{f.cfg.CredentialsFile}, f.Provider.(providers.Credentialed).CredentialFiles())
}

func TestCredentials_InvalidFileBeforeFirstCallKeepsPrevious(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	reloaded := f.reopen(installation)
	f.writeKey("no key at all")
	_, err := reloaded.Get(t.Context(), id)
	require.NoError(t, err, "the key that New accepted must stay in use")
}

func TestCredentials_NeverAppearInErrors(t *testing.T) {
	t.Parallel()
	valid := keyFile(t, "first")
	for name, content := range map[string]string{
		"truncated":     valid[:len(valid)/2],
		"another type":  strings.Replace(valid, "service_account", "s3ntinel", 1),
		"no key":        strings.Replace(valid, "BEGIN PRIVATE KEY", "BEGIN S3NTINEL", 1),
		"no JSON":       "s3ntinel-0123456789",
		"a wrong field": strings.Replace(valid, `"client_id":"1"`, `"client_id":["s3ntinel"]`, 1),
		"too long":      valid + strings.Repeat(" ", 1<<20),
	} {
		f := newFixture(t)
		f.removeKey()
		withoutKey := f.reopen(installation)
		f.writeKey(content)
		_, err := gcp.New(t.Context(), providerName, installation, f.cfg)
		require.Error(t, err, name)
		require.NotContains(t, strings.ToLower(err.Error()), "s3ntinel", name)
		require.NotContains(t, err.Error(), privateKey()[60:90], name)
		_, err = withoutKey.Get(t.Context(), "zones/"+zoneA+"/instances/proxy-a")
		require.Equal(t, providers.ErrPermanent, providers.ClassOf(err), name)
		require.NotContains(t, strings.ToLower(err.Error()), "s3ntinel", name)
	}
}

func TestCredentials_RejectedTokenIsTransientAndRedacted(t *testing.T) {
	t.Parallel()
	tokenServer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusBadRequest)
		_, _ = w.Write([]byte(`{"error": "invalid_grant", "error_description": "s3ntinel"}`))
	}))
	defer tokenServer.Close()
	f := newFixture(t)
	subject := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(subject, []byte("s3ntinel-subject"), 0o600))
	config, err := json.Marshal(map[string]any{
		"type":               "external_account",
		"audience":           "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/p/providers/x",
		"subject_token_type": "urn:ietf:params:oauth:token-type:jwt", "token_url": tokenServer.URL,
		"credential_source": map[string]string{"file": subject},
	})
	require.NoError(t, err)
	f.writeKey(string(config))
	_, err = f.Get(t.Context(), "zones/"+zoneA+"/instances/proxy-a")
	require.Equal(t, providers.ErrTransient, providers.ClassOf(err), "%v", err)
	require.NotContains(t, err.Error(), "s3ntinel")
	require.Equal(t, providers.ReasonUnauthorized, f.check(t.Context())[0].Reason)
}
