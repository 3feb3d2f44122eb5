package statedir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStateDir_AllowsOneRun(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "below", "dev")
	first, err := OpenDev(dir)
	require.NoError(t, err)
	_, err = OpenDev(dir)
	require.ErrorContains(t, err, `EGRESSFLEET_DEV_DIR: "`+dir+`" is in use by another "egressfleet dev": process `)
	first.Close()
	second, err := OpenDev(dir)
	require.NoError(t, err)
	second.Close()
}

func TestStateDir_RequiresRegularLockFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, DevLockFile), 0o700))
	_, err := OpenDev(dir)
	require.ErrorContains(t, err, "was not created by")
}

func TestStateDir_RestrictsPermissions(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, 0o755))
	state, err := OpenDev(dir)
	require.NoError(t, err)
	defer state.Close()
	info, err := os.Stat(dir)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o700), info.Mode().Perm())
}

func TestBeforeRun_TakesADamagedRecordForAFleetWithInstances(t *testing.T) {
	t.Parallel()
	d := At(t.TempDir())
	for saved, want := range map[BeforeRun]BeforeRun{HadNothing: HadNothing, HadDatabase: HadDatabase, "": HadInstances} {
		require.NoError(t, d.SaveBeforeRun(saved))
		before, startedByRun := d.BeforeRun()
		require.True(t, startedByRun)
		require.Equal(t, want, before)
	}
	require.NoError(t, d.ForgetRuns())
	require.NoError(t, d.ForgetRuns())
	_, startedByRun := d.BeforeRun()
	require.False(t, startedByRun)
}
