package tokens

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWaitForLock_StartsAgainIfThePreviousHolderHasRemovedTheFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "lock")
	waiter, err := os.Create(path)
	require.NoError(t, err)
	defer waiter.Close()

	require.NoError(t, os.Remove(path))
	held, err := waitForLock(waiter)
	require.NoError(t, err)
	require.False(t, held)

	require.NoError(t, os.WriteFile(path, nil, 0o600))
	held, err = waitForLock(waiter)
	require.NoError(t, err)
	require.False(t, held, "a third command has made a new file")
}
