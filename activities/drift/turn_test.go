package drift_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

func TestDrift_HoldsUpOtherSweepUntilItEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRechecked(t)
		otherSweepWaits := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			start := time.Now()
			endTurn := r.acts.Instances.SweepTurns.Await(ctx, "fake")
			endTurn()
			return time.Since(start) > 0
		}
		var waitedForListing bool
		r.backend.Before(providers.OpList, func(context.Context) error {
			waitedForListing = otherSweepWaits()
			return nil
		})

		_, err := activitytest.Run[drift.DriftReport](t, r.acts.SweepDrift, drift.Input{Provider: "fake"})
		require.NoError(t, err)
		require.True(t, waitedForListing)
		require.False(t, otherSweepWaits())
	})
}
