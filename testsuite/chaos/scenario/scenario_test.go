package scenario

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSettle_DistinguishesSuccessTimeoutAndError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		env, start := &Env{out: io.Discard}, time.Now()
		done := func() (bool, error) { return time.Since(start) > 90*time.Second, nil }
		for _, want := range []bool{false, true} {
			settled, err := env.Settle(t.Context(), "done", time.Minute, done)
			require.NoError(t, err)
			require.Equal(t, want, settled)
		}
		_, err := env.Settle(t.Context(), "done", time.Minute, func() (bool, error) { return true, io.EOF })
		require.ErrorIs(t, err, io.EOF)
	})
}
