package gcp

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// googleStub is a token server and an API in memory, with a client that uses the default credentials.
type googleStub struct {
	t      *testing.T
	client http.RoundTripper

	login, token string // the only valid ones
	issued       int
	tokenStatus  int // if set, the token server fails with it
	isOffline    bool
}

func newGoogleStub(t *testing.T) *googleStub {
	t.Helper()
	metadata := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(metadata.Close)
	t.Setenv("GCE_METADATA_HOST", metadata.Listener.Addr().String())
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", "")
	t.Setenv("HOME", t.TempDir())
	require.NoError(t, os.MkdirAll(filepath.Dir(gcloudFile()), 0o700))

	g := &googleStub{t: t}
	g.logIn(gcloudFile(), "monday")
	var err error
	g.client, err = newRoundTripper(t.Context(), settings{}, g)
	require.NoError(t, err)
	return g
}

func (g *googleStub) logIn(file, name string) {
	g.login = name
	const format = `{"type": "authorized_user", "client_id": "c", "client_secret": "s", "refresh_token": %q}`
	require.NoError(g.t, os.WriteFile(file, fmt.Appendf(nil, format, name), 0o600))
}

func (g *googleStub) endSession() {
	g.login = "none"
	g.token = "none"
}

func (g *googleStub) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	switch {
	case g.isOffline:
		return nil, errors.New("network is unreachable")
	case r.URL.Host == "compute.example":
		if r.Header.Get("Authorization") != "Bearer "+g.token {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_, _ = io.Copy(w, r.Body)
	case g.tokenStatus != 0:
		w.WriteHeader(g.tokenStatus)
	case r.FormValue("refresh_token") != g.login:
		w.WriteHeader(http.StatusBadRequest)
		_, _ = w.WriteString(`{"error": "invalid_grant", "error_description": "s3ntinel"}`)
	default:
		g.issued++
		g.token = fmt.Sprint(g.login, g.issued)
		_, _ = fmt.Fprintf(w, `{"access_token": %q, "token_type": "Bearer", "expires_in": 3600}`, g.token)
	}
	return w.Result(), nil
}

func (g *googleStub) call() error {
	r, err := http.NewRequestWithContext(g.t.Context(), http.MethodPost, "https://compute.example", strings.NewReader("a"))
	require.NoError(g.t, err)
	response, err := g.client.RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	require.Equal(g.t, http.StatusOK, response.StatusCode)
	echo, err := io.ReadAll(response.Body)
	require.Equal(g.t, "a", string(echo))
	return err
}

func TestLogin_IsNamedWhenExpiredAndUsedWhenRenewed(t *testing.T) {
	g := newGoogleStub(t)
	require.NoError(t, g.call())
	g.endSession()
	err := g.call()
	require.EqualError(t, err, `the Google login has expired or was revoked; run "gcloud auth application-default login"`)
	require.Equal(t, providers.ErrTransient, classify(err, callInfo{}))
	require.Equal(t, providers.ReasonUnauthorized, checkReason(err))

	g.logIn(gcloudFile(), "tuesday")
	require.NoError(t, g.call())
}

func TestLogin_FollowsTheFileThatTheVariableNames(t *testing.T) {
	g := newGoogleStub(t)
	file := filepath.Join(t.TempDir(), "login.json")
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", file)
	g.logIn(file, "tuesday")
	g.endSession()
	require.ErrorContains(t, g.call(), file)
	g.logIn(file, "wednesday")
	require.NoError(t, g.call())
}

func TestLogin_KeepsItsTokenWhileTheFileIsUnchangedOrHalfWritten(t *testing.T) {
	g := newGoogleStub(t)
	require.NoError(t, g.call())
	require.NoError(t, g.call())
	require.NoError(t, os.WriteFile(gcloudFile(), []byte(`{"type":`), 0o600))
	require.NoError(t, g.call())
	require.Equal(t, 1, g.issued)
}

func TestLogin_ReplacesARefusedToken(t *testing.T) {
	g := newGoogleStub(t)
	require.NoError(t, g.call())
	g.token = "none"
	require.NoError(t, g.call())
}

func TestLogin_IsNotBlamedForAnOutage(t *testing.T) {
	g := newGoogleStub(t)
	g.tokenStatus = http.StatusServiceUnavailable
	require.Equal(t, providers.ReasonAPIError, checkReason(g.call()))
	g.isOffline = true
	require.Equal(t, providers.ReasonUnreachable, checkReason(g.call()))
}

func TestLogin_IsACredentialFileIfItExists(t *testing.T) {
	newGoogleStub(t)
	files := func() []string {
		p, err := New(t.Context(), "gcp", "test", Config{Project: "example-proj"})
		require.NoError(t, err)
		return p.CredentialFiles()
	}
	require.Equal(t, []string{gcloudFile()}, files())
	require.NoError(t, os.Remove(gcloudFile()))
	require.Empty(t, files())
}
