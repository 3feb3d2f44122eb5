package gc_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

func TestGC_HoldsUpOtherSweepWhileListingButNotWhileDeleting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		backend := activitytest.Backend(1)
		instances := activitytest.Instances(backend, func() {})
		heldUp := map[string]bool{}
		for _, op := range []string{providers.OpList, providers.OpDelete} {
			backend.Before(op, func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				start := time.Now()
				endTurn := instances.SweepTurns.Await(ctx, "lab")
				endTurn()
				heldUp[op] = time.Since(start) > 0
				return nil
			})
		}

		acts := &gc.Activities{Instances: instances, Owners: &activitytest.Owners{InstalledAt: yesterday()}}
		_, err := runSweep(t, acts, gc.Input{})
		require.NoError(t, err)
		require.Equal(t, map[string]bool{providers.OpList: true, providers.OpDelete: false}, heldUp)
	})
}
