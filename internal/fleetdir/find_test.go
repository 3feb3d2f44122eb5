package fleetdir_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
)

func findWithSettings(t *testing.T, settings string) fleetdir.Found {
	t.Helper()
	path := filepath.Join(t.TempDir(), fleetdir.SettingsFile)
	require.NoError(t, os.WriteFile(path, []byte(settings), 0o600))
	found, ok := fleetdir.FindForFile(path)
	require.True(t, ok, settings)
	return found
}

func TestFindForFile_ReadsTheInstallationAsTheWorkerDoes(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"installation: no":                         "no",
		"installation: 007":                        "007",
		"%YAML 1.2\n---\ninstallation: shop":       "shop",
		"\ufeff{\"Installation\": \"shop\"}":       "shop",
		"---\n---\ninstallation: shop\nunknown: 1": "shop",
	} {
		found := findWithSettings(t, settings)
		assert.NoError(t, found.Fault, settings)
		assert.Equal(t, want, found.Installation)
	}
}

func TestFindForFile_LocatesAFaultWithoutQuotingIt(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{
		"installation: shop\nsecret: *hunter2", "installation: shop\ninstallation: hunter2", "\nhunter2",
	} {
		fault := findWithSettings(t, settings).Fault
		require.ErrorContains(t, fault, fleetdir.SettingsFile+": line 2: ", settings)
		assert.NotContains(t, fault.Error(), "hunter2")
	}
}
