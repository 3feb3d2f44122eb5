package temporalrole

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestRenewPools_RetriesAndThenWarns(t *testing.T) {
	t.Parallel()
	for failures, wantCalls := range map[int]int{0: 1, 2: 3, 100: 6} {
		synctest.Test(t, func(t *testing.T) {
			var logged strings.Builder
			calls := 0
			renewWithRetry(t.Context(), slog.New(slog.NewTextHandler(&logged, nil)), func(context.Context) error {
				if calls++; calls <= failures {
					return errors.New("unavailable")
				}
				return nil
			})
			require.Equal(t, wantCalls, calls)
			require.Equal(t, failures > calls, strings.Contains(logged.String(), "unavailable"))
		})
	}
}
