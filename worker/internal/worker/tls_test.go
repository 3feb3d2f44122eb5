package worker_test

import (
	"crypto/tls"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

func tlsFiles(t *testing.T) config.TLS {
	dir := t.TempDir()
	return config.TLS{Certificate: filepath.Join(dir, "tls.crt"), Key: filepath.Join(dir, "tls.key")}
}

func TestAPI_ServesTLSWithTokens(t *testing.T) {
	t.Parallel()
	files := tlsFiles(t)
	roots := certificates.Write(t, files.Certificate, files.Key)
	tokens := filepath.Join(t.TempDir(), "tokens.yaml")
	// The SHA-256 of "token".
	require.NoError(t, os.WriteFile(tokens, []byte("tokens:\n- {name: a, scopes: [read], sha256: "+
		"3c469e9d6c5875d37a43f353d4f88e61fcf812c66eee3457465a40b0da4153e0}\n"), 0o600))
	cfg := apiConfig(serve(t, &fakeTemporal{}))
	cfg.API.TokensFile = tokens
	cfg.API.TLS = files
	addresses := runUntilUp(t, cfg, new(output.Log))
	client := &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true,
	}}
	defer client.CloseIdleConnections()
	get := func(path, token string) *http.Response {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+addresses.API+path, nil)
		require.NoError(t, err)
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		resp, err := client.Do(r)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp
	}
	require.Equal(t, 2, get("/healthz", "").ProtoMajor)
	require.Equal(t, http.StatusOK, get("/healthz", "").StatusCode)
	require.Equal(t, http.StatusUnauthorized, get("/v1/providers", "").StatusCode)
	require.Equal(t, http.StatusNotFound, get("/v1/providers", "token").StatusCode, "authorised; no providers file")
}
