package realserver

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	providercheckact "github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

func TestProviderCheck_ReportsEveryProvider(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.activities = append(fx.activities, &providercheckact.Activities{
		Lookup: fx.instances().Lookup, Names: func() []string { return []string{"fake", "removed"} },
	})
	fx.startWorker()
	schedule := schedules.ProviderCheck()
	schedule.ID = fx.name
	var r providercheck.Result
	require.NoError(t, fx.RunSweep(t.Context(), schedule, providercheck.Input{}, &r))
	require.Len(t, r.Providers, 2)
	require.Equal(t, "fake", r.Providers[0].Provider)
	require.Equal(t, "removed", r.Providers[1].Provider)
}

// Only a scheduled run gets the result of the previous one.
func TestProviderCheck_ReportsChangedVerdict(t *testing.T) {
	fx := newFixture(t, fastTiming())
	verdicts := [][]providers.TargetStatus{
		{
			{Target: "zone", Ready: true, Reason: providers.ReasonReachable},
			{Target: "firewall", Reason: providers.ReasonAPIError},
		},
		{{Target: "zone", Reason: providers.ReasonAPIError}},
	}
	var checks atomic.Int64
	fx.activities = append(fx.activities, &providercheckact.Activities{
		Lookup: fx.instances().Lookup, Names: func() []string { return []string{"fake"} },
		WorkerTargets: func(context.Context, string) []providers.TargetStatus { return verdicts[checks.Add(1)%2] },
	})
	fx.startWorker()
	schedule := schedules.ProviderCheck()
	schedule.ID = fx.name
	schedule.Every = time.Second
	require.NoError(t, fx.EnsureSchedules(t.Context(), schedule))
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		_ = fx.temporal.ScheduleClient().GetHandle(ctx, schedule.ID).Delete(ctx)
	})

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var r providercheck.Result
		_, err := fx.LastResult(t.Context(), schedule.ID, &r)
		require.NoError(c, err)
		require.Equal(c, []providercheck.Transition{
			{Provider: "fake", Target: "zone", From: providers.ReasonReachable, To: providers.ReasonAPIError},
			{Provider: "fake", Target: "firewall", From: providers.ReasonAPIError},
		}, r.Transitions)
	}, waitFor, tick)
}
