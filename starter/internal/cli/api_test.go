package cli

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/config"
)

const (
	apiToken   = "t0ken-of-a-user"
	crawlToken = "t0ken-of-a-crawler"
)

// uncheckedFleet has no provider check results.
type uncheckedFleet struct{ server.Fleet }

func (uncheckedFleet) LastChecks(context.Context) (time.Time, map[string]v1.ProviderCheck, error) {
	return noon, nil, nil
}

func tempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func sha256Hex(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// authenticatedAPI returns the real API handler with token authentication enabled.
func authenticatedAPI(t *testing.T) (handler http.Handler) {
	t.Helper()
	keys, err := access.Open(tempFile(t, "tokens.yaml", fmt.Sprintf(
		"tokens:\n- {name: person, sha256: %s, scopes: [read]}\n- {name: crawler, sha256: %s, scopes: [discovery]}\n",
		sha256Hex(apiToken), sha256Hex(crawlToken))), nil, nil)
	require.NoError(t, err)
	return server.New(uncheckedFleet{}, server.Options{Keys: keys, Providers: func() (v1.ProviderList, bool) {
		return providerList(v1.ProviderConfiguration{State: v1.ConfigurationLoaded},
			v1.Provider{Name: "here", Type: "local", LoadedAt: noon.Add(-3 * time.Hour)}), true
	}}).Handler()
}

func TestAPI_SendsTokenFromFile(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(authenticatedAPI(t))
	t.Cleanup(api.Close)
	addr := strings.TrimPrefix(api.URL, "http://")
	for name, c := range map[string]struct {
		args []string
		code int
		want string
	}{
		"valid token": {[]string{"--api-token-file", tempFile(t, "token", apiToken+"\n")}, exitOK, "here  local  3h"},
		"a URL": {
			[]string{"--api", api.URL, "--api-token-file", tempFile(t, "token", apiToken)}, exitOK, "here  local  3h",
		},
		"none": {nil, exitFailure, "returned 401 Unauthorized: " +
			"a token is required: send it as Authorization: Bearer TOKEN; " +
			"set EGRESSFLEET_API_TOKEN or --api-token-file to a token with the read scope, " +
			`or, for a fleet of "egressfleet up", run this command in its folder`},
		"unknown token": {
			[]string{"--api-token-file", tempFile(t, "token", "another")}, exitFailure, "returned 401 Unauthorized",
		},
		"wrong scope": {
			[]string{"--api-token-file", tempFile(t, "token", crawlToken)},
			exitFailure,
			"returned 403 Forbidden: token crawler lacks the read scope",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, errOut, code := run(t.Context(), nil, "", append([]string{"providers", "--api", addr}, c.args...)...)
			require.Equal(t, c.code, code, errOut)
			require.Contains(t, out+errOut, c.want)
			require.NotContains(t, errOut, "t0ken")
		})
	}
}

func TestReadToken_FromFileOrEnvironment(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ file, variable, want, wantErr string }{
		"neither":                 {},
		"a variable":              {variable: "v", want: "v"},
		"a file":                  {file: tempFile(t, "f", " f\r\n"), want: "f"},
		"file overrides variable": {file: tempFile(t, "f", "f\n"), variable: "v", want: "f"},
		"an empty file":           {file: tempFile(t, "f", "\n"), variable: "v", wantErr: "f is empty"},
		"missing file":            {file: "nowhere", wantErr: "--api-token-file: open nowhere"},
		"an endless file":         {file: "/dev/zero", wantErr: "/dev/zero is larger than the limit of 64 KiB"},
		"two lines":               {file: tempFile(t, "f", "s3cret\ns3cret"), wantErr: "f contains spaces"},
		"variable with a space":   {variable: "s3cret s3cret", wantErr: "EGRESSFLEET_API_TOKEN contains spaces"},
		"variable with a newline": {variable: "s3cret\n", wantErr: "EGRESSFLEET_API_TOKEN contains spaces"},
	} {
		token, err := readToken(c.file, func(variable string) string {
			require.Equal(t, config.EnvAPIToken, variable)
			return c.variable
		})
		require.Equal(t, c.want, token, name)
		if c.wantErr == "" {
			require.NoError(t, err, name)
			continue
		}
		require.ErrorContains(t, err, c.wantErr, name)
		require.NotContains(t, err.Error(), "s3cret", name)
		require.Equal(t, exitUsage, exitCodeOf(err), name)
	}
}

func TestParseBaseURL(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{
		"127.0.0.1:8080": "http://127.0.0.1:8080", "[::1]:8080": "http://[::1]:8080",
		"https://api.example": "https://api.example", "http://a:1": "http://a:1",
		"a b": "", "ftp://a": "", "https://": "", "http://a/v1": "", "http://me@a": "", "http://a?b": "",
	} {
		got, err := parseBaseURL(addr)
		require.Equal(t, want, got, addr)
		require.Equal(t, want == "", err != nil, addr)
	}
}

func TestAPI_SendsTokenFromEnvironment(t *testing.T) {
	api := httptest.NewServer(authenticatedAPI(t))
	t.Cleanup(api.Close)
	t.Setenv(config.EnvAPIToken, apiToken)
	out, errOut, code := run(t.Context(), nil, "", "providers", "--api", strings.TrimPrefix(api.URL, "http://"))
	require.Zero(t, code, errOut)
	require.Contains(t, out, "here  local")
}
