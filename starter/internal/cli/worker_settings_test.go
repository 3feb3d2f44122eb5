package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
)

func writeWorkerSettings(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "worker.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestConfig_NamesTheWorkersTemporal(t *testing.T) {
	t.Setenv("TEMPORAL_ADDRESS", "")
	t.Setenv("TEMPORAL_NAMESPACE", "")
	t.Setenv("TEMPORAL_CONFIG_FILE", os.DevNull)
	file := writeWorkerSettings(t, "installation: prod\ntemporal: {host: temporal.invalid, namespace: crawl}\n")
	for flags, want := range map[string]string{
		"":                           "temporal.invalid:7233 crawl",
		"--temporal-namespace other": "temporal.invalid:7233 other",
		"--temporal-address a:1":     "a:1 crawl",
	} {
		var got string
		deps := fakeDeps(nil)
		deps.Connect = func(_ context.Context, to Temporal) (Fleet, func(), error) {
			server, _, err := resolveFleet(to)
			got = server.Options.HostPort + " " + server.Options.Namespace
			return nil, nil, errors.Join(err, errors.New("refused"))
		}
		var out strings.Builder
		root := NewCommand(Streams{Out: &out, Err: &out}, deps)
		root.SetArgs(append(strings.Fields("get "+flags), "--config", file))
		require.EqualError(t, root.ExecuteContext(t.Context()), "refused")
		require.Equal(t, want, got)
	}
}

func TestConfig_IsRefusedWhereItWouldBeIgnoredOrIsInvalid(t *testing.T) {
	t.Parallel()
	valid := writeWorkerSettings(t, "installation: prod\n")
	for line, want := range map[string]string{
		"down --yes --config " + valid:                       "omit --config",
		"token list --config " + valid:                       "omit --config",
		"get --config=":                                      "--config is empty",
		"status --config " + valid + ".missing":              "no such file",
		"get --config " + writeWorkerSettings(t, "kodec: 1"): "kodec",
	} {
		_, errOut, code := runLine(t, nil, line)
		require.Equal(t, exitUsage, code, line)
		require.Contains(t, errOut, want, line)
	}
}

func TestAPIAddressOf_IsOneThatThisMachineCanDial(t *testing.T) {
	t.Parallel()
	for want, api := range map[string]config.API{
		"127.0.0.1:1":           {Host: "0.0.0.0", Port: 1},
		"127.0.0.1:2":           {Host: "::", Port: 2},
		"[::1]:3":               {Host: "::1", Port: 3},
		"https://api.invalid:4": {Host: "api.invalid", Port: 4, TLS: config.TLS{Certificate: "api.crt"}},
	} {
		require.Equal(t, want, apiAddressOf(api))
	}
}
