package worker_test

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

func TestCheck_RefusesAnUnusableFileAndWarnsOfAMissingOne(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	oversized := filepath.Join(dir, "oversized")
	require.NoError(t, os.WriteFile(oversized, nil, 0o600))
	require.NoError(t, os.Truncate(oversized, 33<<20))

	keys := t.TempDir()
	key := base64.StdEncoding.EncodeToString([]byte(rand.Text() + "123456"))
	require.NoError(t, os.WriteFile(filepath.Join(keys, "a"), []byte(key), 0o600))
	budget := `--gateway-budgets=[{"token":"a","bytes":"1GB","per":"day"}]`
	gateway := "--role=gateway --gateway-upstreams-file=" + upstreamsFile(t)
	for name, args := range map[string]string{
		"list":                  "--role=gateway --gateway-upstreams-file=FILE",
		"providers":             "--role=worker --providers-file=FILE",
		"tokens":                "--role=api --api-tokens-file=FILE",
		"API's certificate":     "--role=api --api-tls-certificate=FILE --api-tls-key=FILE",
		"encryption keys":       "--role=api --codec-keys=FILE",
		"codec's tokens":        "--role=api --codec-tokens-file=FILE --codec-keys=" + keys,
		"Temporal's key":        "--role=api --temporal-api-key-file=FILE",
		"gateway's tokens":      gateway + " --api-tokens-file=FILE",
		"tokens of a budget":    gateway + " --api-tokens-file=FILE " + budget,
		"gateway's certificate": gateway + " --gateway-tls-certificate=FILE --gateway-tls-key=FILE",
		"signing key":           gateway + " --gateway-identity-directory=https://bot.example --gateway-identity-keys=FILE",
	} {
		check := func(file string) (string, error) {
			var stderr strings.Builder
			cmd := worker.NewCommand(nil)
			cmd.SetErr(&stderr)
			cmd.SetArgs(strings.Fields("check --installation=a " + strings.ReplaceAll(args, "FILE", file)))
			err := cmd.ExecuteContext(t.Context())
			return stderr.String(), err
		}
		t.Run(name, func(t *testing.T) {
			warnings, err := check(filepath.Join(dir, "missing"))
			require.NoError(t, err)
			require.Regexp(t, "warning: not checked: .*no such file", warnings)

			_, err = check(oversized)
			require.ErrorAs(t, err, new(lifecycle.UsageError))
		})
	}
}

func TestCheck_IgnoresTheFilesThatItsRolesDoNotRead(t *testing.T) {
	t.Parallel()
	list := " --gateway-upstreams-file=" + upstreamsFile(t)
	missing := filepath.Join(t.TempDir(), "missing")
	for name, args := range map[string]string{
		"Temporal's key without Temporal": "--role=gateway --temporal-api-key-file=FILE" + list,
		"providers without a worker":      "--installation=a --role=gateway --providers-file=FILE" + list,
		"a gateway without a list":        "--installation=a --role=gateway",
	} {
		t.Run(name, func(t *testing.T) {
			var stderr strings.Builder
			cmd := worker.NewCommand(nil)
			cmd.SetErr(&stderr)
			cmd.SetArgs(strings.Fields("check " + strings.ReplaceAll(args, "FILE", missing)))
			require.NoError(t, cmd.ExecuteContext(t.Context()))
			require.NotContains(t, stderr.String(), "not checked")
		})
	}
}

func TestCheck_RefusesProvidersThatWouldStopTheWorker(t *testing.T) {
	t.Parallel()
	factory := registry.NewFactory(local.Type,
		func(ctx context.Context, env registry.Env, cfg local.Config) (providers.Provider, error) {
			return local.New(ctx, env.Name, env.Installation, cfg)
		})
	check := func(entry string, flags ...string) error {
		file := filepath.Join(t.TempDir(), "providers.yaml")
		require.NoError(t, os.WriteFile(file, []byte("providers: [{name: a, "+entry+"}]"), 0o600))
		cmd := worker.NewCommand(nil, factory)
		cmd.SetArgs(append([]string{"check", "--installation=a", "--providers-file=" + file}, flags...))
		return cmd.ExecuteContext(t.Context())
	}

	require.NoError(t, check("type: local, local: {dir: unused}"))
	require.NoDirExists(t, "unused")
	require.ErrorContains(t, check("type: local, local: {dir: unused}", "--health-target=a:0"), "health.target")
	for entry, want := range map[string]string{
		"type: lokal":                                   "is not a provider type",
		"type: local, local: {dirr: a}":                 `did you mean "dir"?`,
		"type: local, local: {dir: a, addressRange: b}": "addressRange",
	} {
		err := check(entry)
		require.ErrorAs(t, err, new(lifecycle.UsageError))
		require.ErrorContains(t, err, want)
	}
}

type providerWithToken struct {
	providers.Provider
	file string
}

func (p providerWithToken) CredentialFiles() []string { return []string{p.file} }

func TestCheck_WarnsOfMissingCredentials(t *testing.T) {
	t.Parallel()
	token := filepath.Join(t.TempDir(), "token")
	factory := registry.NewFactory(local.Type,
		func(ctx context.Context, env registry.Env, cfg local.Config) (providers.Provider, error) {
			p, err := local.New(ctx, env.Name, env.Installation, cfg)
			return providerWithToken{p, token}, err
		})
	file := filepath.Join(t.TempDir(), "providers.yaml")
	require.NoError(t, os.WriteFile(file, []byte("providers: [{name: a, type: local, local: {dir: unused}}]"), 0o600))
	warnings := func() string {
		var out strings.Builder
		cmd := worker.NewCommand(nil, factory)
		cmd.SetErr(&out)
		cmd.SetArgs([]string{"check", "--installation=a", "--providers-file=" + file})
		require.NoError(t, cmd.ExecuteContext(t.Context()))
		return out.String()
	}

	require.Contains(t, warnings(), token)
	require.NoError(t, os.WriteFile(token, []byte("secret"), 0o600))
	require.NotContains(t, warnings(), token)
}
