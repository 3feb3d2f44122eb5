package retry

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestDo_RetriesByClassUntilTheLimit(t *testing.T) {
	t.Parallel()
	cause := errors.New("the cause")
	of := func(class providers.Class, op string, err error) error {
		return providers.Wrap(class, op, "p", "", err)
	}
	throttled := providers.WithRetryAfter(cause, 4*time.Minute)
	const wholeLimit = 63 // after 1, 2, 4 and 8 seconds, and then every 10
	for name, row := range map[string]struct {
		err          error
		calls, lines int
	}{
		"transient":            {of(providers.ErrTransient, providers.OpList, cause), wholeLimit, 20},
		"a rate limit":         {of(providers.ErrQuotaExceeded, providers.OpDelete, cause), wholeLimit, 20},
		"a throttled create":   {of(providers.ErrQuotaExceeded, providers.OpCreate, throttled), 3, 2},
		"no capacity anywhere": {of(providers.ErrQuotaExceeded, providers.OpCreate, cause), 1, 0},
		"permanent":            {of(providers.ErrPermanent, providers.OpList, cause), 1, 0},
		"not found":            {of(providers.ErrNotFound, providers.OpGet, cause), 1, 0},
		"final":                {fmt.Errorf("wrapped: %w", Final(cause)), 1, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var calls, lines int
			err := Begin(Limit, func(string) { lines++ }).Do(t.Context(), func() error {
				calls++
				return row.err
			})
			require.ErrorIs(t, err, cause, name)
			require.Equal(t, row.calls, calls, name)
			require.Equal(t, row.lines, lines, name)
		})
	}
}

func TestDo_KeepsTheBackendsErrorWhenItIsCutOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var lines []string
		err := Begin(Limit, func(text string) { lines = append(lines, text) }).Do(ctx, func() error {
			if lines == nil {
				return errors.New("503")
			}
			cancel()
			return ctx.Err()
		})
		require.EqualError(t, err, "503")
		require.Equal(t, []string{"503; retrying for up to 10m0s"}, lines)
	})
}
