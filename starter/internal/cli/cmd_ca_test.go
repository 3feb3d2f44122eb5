package cli

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
)

func createCA(t *testing.T, args ...string) (output string, code int) {
	t.Helper()
	out, errOut, code := run(t.Context(), nil, "", append([]string{"ca", "create"}, args...)...)
	require.NotContains(t, out+errOut, "PRIVATE KEY")
	return out + errOut, code
}

// openPrintedCA loads the settings in the command's output, as a gateway in the working directory would.
func openPrintedCA(t *testing.T, output string) (config.TLS, *ca.Issuer) {
	t.Helper()
	file, lines := filepath.Join(t.TempDir(), "settings"), regexp.MustCompile(`(?s)  intercept:.*?\n\n`).FindString(output)
	require.NoError(t, os.WriteFile(file, []byte("installation: a\nroles: gateway\ngateway:\n"+lines), 0o600))
	cfg, err := config.Sources{File: file}.Load()
	require.NoError(t, err)
	issuer, _, err := cfg.Gateway.Intercept.Open(slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	require.NotNil(t, issuer)
	return cfg.Gateway.Intercept.CA, issuer
}

func TestCACreate_PrintsSettingsThatLoad(t *testing.T) {
	t.Chdir(t.TempDir())
	const dir = "a new: directory, with #words that make its path longer than a line of YAML"
	out, code := createCA(t, dir, "--domain", "a.example, b.example", "--domain=c.example")
	require.Zero(t, code, out)
	require.Contains(t, out, "never system-wide")
	info, err := os.Stat(dir + "/ca.key")
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm())
	require.NoFileExists(t, dir+"/.gitignore", "not a fleet folder")

	t.Chdir(t.TempDir())
	_, issuer := openPrintedCA(t, out)
	for _, host := range []string{"a.example", "www.b.example", "c.example"} {
		require.NoError(t, issuer.Check(host))
	}
	require.ErrorIs(t, issuer.Check("d.example"), ca.ErrNotPermitted)
}

func TestCACreate_KeepsKeyOutOfGitInFleetFolder(t *testing.T) {
	for before, after := range map[string]string{
		"/secrets/\n/state/\n/token\n": "/secrets/\n/state/\n/token\nca.key\n",
		"/token":                       "/token\nca.key\n",
		"ca.key\r\n":                   "ca.key\r\n",
	} {
		enterPlainFolder(t, map[string]string{".gitignore": before})
		for _, dir := range []string{"sub/dir", "."} {
			out, code := createCA(t, dir)
			require.Zero(t, code, out)
			files, _ := openPrintedCA(t, out)
			require.Equal(t, filepath.Join(dir, "ca.key"), files.Key)
			text, err := os.ReadFile(".gitignore")
			require.NoError(t, err)
			require.Equal(t, after, string(text))
		}
	}
}

func TestCACreate_WritesNothingOnFailure(t *testing.T) {
	for want, c := range map[string]struct {
		existing string
		args     []string
		code     int
	}{
		"ca.key exists":                  {"ca.key", nil, 1},
		"ca.crt exists":                  {"ca.crt", nil, 1},
		"cannot keep the key out of git": {".gitignore/file", nil, 1},
		"not a directory":                {"file", []string{"file"}, 1},
		"DIR is empty":                   {"file", []string{""}, 2},
		`--domain: "" is not a domain`:   {"file", []string{"--domain="}, 2},
		"is a wildcard":                  {"file", []string{"--domain=*.shop.example"}, 2},
	} {
		enterPlainFolder(t, map[string]string{c.existing: "mine"})
		before := folderFiles(t)
		out, code := createCA(t, c.args...)
		require.Equal(t, c.code, code, out)
		require.Contains(t, out, want)
		require.Equal(t, before, folderFiles(t))
	}
}
