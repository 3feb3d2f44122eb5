package temporalrole

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/serviceerror"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

func TestEnsureSchedules_DoesNotWaitForALateScheduler(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		life := lifecycle.New(log, nil)
		start := time.Now()
		successes := make(chan struct{}, 9)
		ensure := func(context.Context) error {
			if time.Since(start) < 5*time.Minute {
				return temporalerr.Translate(serviceerror.NewFailedPrecondition("no poller seen for task queue recently"))
			}
			successes <- struct{}{}
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		require.NoError(t, life.Run(ctx, func(ctx context.Context) error {
			err := ensureSchedules(ctx, life, log, ensure)
			require.Zero(t, time.Since(start))
			return err
		}))
		require.Len(t, successes, 1)
	})
}

func TestEnsureSchedules_FailsWithoutPermission(t *testing.T) {
	t.Parallel()
	denied := temporalerr.Translate(serviceerror.NewPermissionDenied("denied", ""))
	require.Equal(t, denied, ensureSchedules(t.Context(), nil, nil, func(context.Context) error { return denied }))
}
