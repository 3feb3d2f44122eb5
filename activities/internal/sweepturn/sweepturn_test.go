package sweepturn_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/internal/sweepturn"
)

func TestAwait_WaitsForOtherSweepOfProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns sweepturn.Turns
		wait := func(provider string) (done func(), waited time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
			defer cancel()
			start := time.Now()
			done = turns.Await(ctx, provider)
			return done, time.Since(start)
		}

		first, waited := wait("a")
		require.Zero(t, waited)
		_, waited = wait("b")
		require.Zero(t, waited, "another provider")

		time.AfterFunc(3*time.Second, first)
		_, waited = wait("a")
		require.Equal(t, 3*time.Second, waited)

		first() // it no longer has the turn
		impatient, waited := wait("a")
		require.Equal(t, 10*time.Second, waited, "a sweep that hangs")
		impatient()
		_, waited = wait("a")
		require.Equal(t, 10*time.Second, waited, "a sweep that gave up waiting has no turn to end")
	})
}
