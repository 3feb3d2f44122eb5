// Package foldertest sets up a fleet folder in the working directory, for tests.
package foldertest

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Enter changes to a new folder and returns its installation.
func Enter(t *testing.T, provider string) string {
	t.Helper()
	t.Chdir(t.TempDir())
	result, err := folder.Init(".", folder.Options{Provider: provider, HealthTarget: "127.0.0.1:1"})
	require.NoError(t, err)
	return result.Installation
}

// Edit replaces the first occurrence of from, which the file must contain.
func Edit(t *testing.T, file, from, to string) {
	t.Helper()
	text, err := os.ReadFile(file) //nolint:gosec // the test's own file
	require.NoError(t, err)
	require.Contains(t, string(text), from)
	edited := strings.Replace(string(text), from, to, 1)
	require.NoError(t, os.WriteFile(file, []byte(edited), 0o600)) //nolint:gosec // the test's own file
}

// WriteProviders replaces the providers file. Each entry is an item of a YAML list.
func WriteProviders(t *testing.T, entries ...string) {
	t.Helper()
	text := "providers: []"
	if len(entries) > 0 {
		text = "providers:\n" + strings.Join(entries, "")
	}
	require.NoError(t, os.WriteFile("providers.yaml", []byte(text), 0o600))
}

// Lock locks the folder as "egressfleet up" does, until the test ends.
func Lock(t *testing.T) *statedir.Dir {
	t.Helper()
	state, err := statedir.OpenFolder()
	require.NoError(t, err)
	t.Cleanup(state.Close)
	return state
}

// Settings returns the folder's settings, without those of the environment.
func Settings(t *testing.T) settings.Folder {
	t.Helper()
	cfg, err := settings.LoadFolder(nil)
	require.NoError(t, err)
	return cfg
}

// RecordText returns the stored record of backends.
func RecordText(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(statedir.At(folder.StateDir).Path(statedir.RecordFile))
	require.NoError(t, err)
	return string(text)
}

// LocalOnly returns a table without the clouds' SDKs, with which "make test-race" would leave a package out.
func LocalOnly() providertype.Table {
	newLocal := func(ctx context.Context, env registry.Env, cfg local.Config) (providers.Provider, error) {
		return local.New(ctx, env.Name, env.Installation, cfg)
	}
	return providertype.Table{Factories: []registry.Factory{registry.NewFactory(local.Type, newLocal)}}
}
