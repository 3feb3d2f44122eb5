package invoke

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestGuard_AbandonsHungCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		block := make(chan struct{})
		defer close(block)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r := Guard(ctx, "deaf", func(context.Context) (string, error) { <-block; return "late", nil })
		require.ErrorIs(t, r.Err, providers.ErrTransient)
		require.ErrorContains(t, r.Err, "did not return")
		require.Empty(t, r.Value)
	})
}

func TestGuard_AcceptsResultWithinGracePeriod(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := Guard(ctx, "slow", func(ctx context.Context) (string, error) { <-ctx.Done(); return "in time", nil })
	require.NoError(t, r.Err)
	require.Equal(t, "in time", r.Value)
}
