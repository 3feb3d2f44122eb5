package worker

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/serviceerror"

	"github.com/egressfleet/egressfleet/internal/fleet/fleeterr"
)

func TestEnsureSchedules_DoesNotWaitForALateScheduler(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &process{log: slog.New(slog.DiscardHandler), failed: make(chan error, 1)}
		start := time.Now()
		successes := make(chan struct{}, 9)
		require.NoError(t, p.ensureSchedules(t.Context(), func(context.Context) error {
			if time.Since(start) < 5*time.Minute {
				return fleeterr.Translate(serviceerror.NewFailedPrecondition("no poller seen for task queue recently"))
			}
			successes <- struct{}{}
			return nil
		}))
		require.Zero(t, time.Since(start))
		<-time.After(time.Hour)
		require.Len(t, successes, 1)
		require.Empty(t, p.failed)
		require.NoError(t, p.stop())
	})
}

func TestEnsureSchedules_FailsWithoutPermission(t *testing.T) {
	t.Parallel()
	denied := fleeterr.Translate(serviceerror.NewPermissionDenied("denied", ""))
	require.Equal(t, denied, new(process).ensureSchedules(t.Context(), func(context.Context) error { return denied }))
}
