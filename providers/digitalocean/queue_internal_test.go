package digitalocean

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"

	"github.com/egressfleet/egressfleet/internal/base/keysem"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

func TestChange_IsQueuedOnlyWhileOthersSucceed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &Provider{now: time.Now, changes: semaphore.NewWeighted(1), names: keysem.New(1)}
		change := func(result error) error {
			ctx, cancel := context.WithTimeout(t.Context(), maxWait) // the wait for a turn must not use it up
			defer cancel()
			return p.change(ctx, "proxy-a", createWeight, func(context.Context) error { return result })
		}
		changeWhileBusy := func() error {
			require.True(t, p.changes.TryAcquire(1))
			defer p.changes.Release(1)
			return change(nil)
		}

		require.ErrorIs(t, change(errNotTheAPI), errNotTheAPI)
		require.ErrorIs(t, changeWhileBusy(), cloudapi.ErrThrottled)
		require.NoError(t, change(nil))
		require.ErrorIs(t, changeWhileBusy(), cloudapi.ErrQueued)
		<-time.After(maxWaitInChange)
		require.ErrorIs(t, changeWhileBusy(), cloudapi.ErrThrottled)
	})
}
