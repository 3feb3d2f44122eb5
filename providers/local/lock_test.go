package local_test

import (
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// holdLock locks a directory as another worker would.
func holdLock(t *testing.T, path string) (release func()) {
	t.Helper()
	dir, err := os.Open(path)
	require.NoError(t, err)
	require.NoError(t, syscall.Flock(int(dir.Fd()), syscall.LOCK_EX))
	release = func() { _ = dir.Close() }
	t.Cleanup(release)
	return release
}

func TestLocks_BlockWritesButNotReads(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	held := f.createRunning("held")
	for name, c := range map[string]struct {
		path string
		call func(ctx context.Context) error
	}{
		"Create waits for the instance": {
			f.path(request("held").Name, ""),
			func(ctx context.Context) error { _, err := f.Create(ctx, request("held")); return err },
		},
		"Delete waits for the instance": {
			f.path(request("held").Name, ""),
			func(ctx context.Context) error { return f.Delete(ctx, held.ID) },
		},
		"Create waits for the addresses": {
			f.root(),
			func(ctx context.Context) error { _, err := f.Create(ctx, request("new")); return err },
		},
	} {
		t.Run(name, func(t *testing.T) {
			release := holdLock(t, c.path)
			ctx, cancel := context.WithCancel(t.Context())
			result := make(chan error, 1)
			go func() { result <- c.call(ctx) }()
			select {
			case err := <-result:
				require.Fail(t, "the call did not wait for the lock", "%v", err)
			case <-time.After(100 * time.Millisecond):
			}
			require.Equal(t, providers.StateRunning, f.get(held.ID).State, "Get must not block")
			listed, err := f.ListByTag(t.Context())
			require.NoError(t, err)
			require.Len(t, listed, 1, "ListByTag must not block")

			cancel()
			err = <-result
			require.ErrorIs(t, err, providers.ErrTransient)
			require.ErrorIs(t, err, context.Canceled)
			release()
		})
	}
	require.Equal(t, []string{request("held").Name}, f.instanceDirs(), "a cancelled Create must clean up")
}
