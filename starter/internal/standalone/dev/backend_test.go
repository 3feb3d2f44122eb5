package dev

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestBackend_ValidatesFlagCombinations(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		in     backend
		beside []string
		want   string
	}{
		{backend{providers: "p.yaml"}, nil, "--providers and --proxies must be used together"},
		{backend{proxies: "p.yaml"}, nil, "--providers and --proxies must be used together"},
		{backend{}, []string{"gcefaked"}, "--beside needs --providers"},
	} {
		_, err := c.in.resolve(c.beside)
		require.ErrorContains(t, err, c.want)
	}
	b, err := backend{providers: "p.yaml", proxies: "q.yaml"}.resolve([]string{"gcefaked", "-guests"})
	require.NoError(t, err)
	require.True(t, filepath.IsAbs(b.providers), "the path must not depend on the working directory")
	require.Equal(t, []string{"gcefaked", "-guests"}, b.beside)
	b, err = backend{}.resolve(nil)
	require.NoError(t, err)
	require.Equal(t, backend{}, b)
}

func TestBackend_ReportsMissingFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := backend{filepath.Join(dir, "p.yaml"), filepath.Join(dir, "q.yaml"), []string{"none"}}
	require.ErrorContains(t, b.check(), "--providers: ")
	require.ErrorContains(t, b.check(), b.providers)
	_, err := b.samples()
	require.ErrorContains(t, err, "--proxies: ")
}

func TestSamples_FakeGCPFilesMatch(t *testing.T) {
	t.Parallel()
	const dir = "../../../../docs/samples/gcp/"
	b := backend{providers: dir + "fake.yaml", proxies: dir + "fake-proxies.yaml"}
	entries, err := registry.LoadFile(b.providers)
	require.NoError(t, err)
	require.Len(t, entries, 1)
	require.Equal(t, gcp.Type, entries[0].Type)
	require.Equal(t, []string{entries[0].Name}, providerNames(t, b.providers))
	objects, err := b.samples()
	require.NoError(t, err)
	proxies, _ := manifest.Split(objects)
	require.Len(t, proxies, 2)
	require.NotEqual(t, proxies[0].Spec.Port, proxies[1].Spec.Port, "a machine may have only one loopback address")
	for _, p := range proxies {
		require.Equal(t, entries[0].Name, p.Spec.Provider)
	}
}

func TestWriteConfig_UsesGivenProvidersFile(t *testing.T) {
	t.Parallel()
	state := statedir.At(t.TempDir())
	s, err := settingsFromEnv(fakeEnv(nil))
	require.NoError(t, err)
	s.providers = "/some/providers.yaml"
	require.NoError(t, s.writeConfig(state))
	cfg, err := config.Sources{File: state.Path(statedir.WorkerFile)}.Load()
	require.NoError(t, err)
	require.Equal(t, s.providers, cfg.ProvidersFile)
	require.NoFileExists(t, state.Path(statedir.ProvidersFile))
}

func TestRemoveStaleState_OnlyForEphemeralBackend(t *testing.T) {
	t.Parallel()
	state := statedir.At(t.TempDir())
	ephemeral := backend{beside: []string{"gcefaked"}}
	require.NoError(t, os.WriteFile(state.Path(statedir.DatabaseFile), nil, 0o600))
	require.NoError(t, backend{}.removeStaleState(state, allTypes()))
	require.FileExists(t, state.Path(statedir.DatabaseFile), "a persistent backend keeps its database")
	require.NoError(t, os.WriteFile(state.Path(statedir.ProvidersFile), nil, 0o600))
	err := ephemeral.removeStaleState(state, allTypes())
	require.ErrorContains(t, err, config.EnvDevDir)
	require.ErrorContains(t, err, state.Root())
	require.FileExists(t, state.Path(statedir.DatabaseFile))
	require.NoError(t, os.Remove(state.Path(statedir.ProvidersFile)))
	require.NoError(t, ephemeral.removeStaleState(state, allTypes()))
	require.NoFileExists(t, state.Path(statedir.DatabaseFile))
}

func TestBanner_MentionsEphemeralBackend(t *testing.T) {
	t.Parallel()
	text, err := banner{Proxies: []string{"127.32.0.1:3138"}, Ephemeral: true}.text()
	require.NoError(t, err)
	require.Contains(t, text, "instances and state are removed")
	require.NotContains(t, text, "clean-dev")
	require.True(t, strings.HasSuffix(text, "\n\n"+apply.ReadyLine+"\n"))
	s := Settings{dir: "/d"}
	require.Contains(t, s.exitMessage(), "/d are kept")
	s.beside = []string{"gcefaked"}
	require.Equal(t, "stopped; nothing is left", s.exitMessage())
}

func TestDev_BesideKeepsStateOfOwnProviders(t *testing.T) {
	t.Parallel()
	state := statedir.At(t.TempDir())
	s := Settings{backend: backend{providers: "../../../../docs/samples/providers.yaml"}}
	require.NoError(t, s.record(state, allTypes()))
	ephemeral := backend{beside: []string{"gcefaked"}}
	require.ErrorContains(t, ephemeral.removeStaleState(state, allTypes()), "use another directory")
}

func TestRecord_NotesTheGeneratedFileOnlyOnceItIsEdited(t *testing.T) {
	t.Parallel()
	state := statedir.At(t.TempDir())
	var s Settings
	recorded := func() []statedir.Backend {
		require.NoError(t, s.record(state, allTypes()))
		record, err := state.LoadRecord(allTypes())
		require.NoError(t, err)
		return record.Backends()
	}
	require.NoError(t, s.writeConfig(state))
	require.Empty(t, recorded())
	foldertest.Edit(t, state.Path(statedir.ProvidersFile), "providers:\n",
		"providers:\n- {name: more, type: local, local: {dir: more}}\n")
	require.Len(t, recorded(), 2)
}
