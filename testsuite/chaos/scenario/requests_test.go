package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
)

func TestForEach_RetriesOnlyUnavailable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var calls int
		fail := func(times int, err error) error {
			calls = 0
			return ForEach(t.Context(), 1, time.Minute, func(context.Context, int) error {
				if calls++; calls <= times {
					return err
				}
				return nil
			})
		}
		busy := fmt.Errorf("%w: timeout", fleet.ErrUnavailable)
		require.NoError(t, fail(2, busy))
		require.Equal(t, 3, calls)
		require.ErrorIs(t, fail(1000, busy), fleet.ErrUnavailable, "retries stop at the timeout")
		require.ErrorIs(t, fail(2, fleet.ErrConflict), fleet.ErrConflict)
		require.Equal(t, 1, calls)
	})
}
