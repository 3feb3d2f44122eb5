package realserver

import (
	"testing"

	"github.com/stretchr/testify/require"

	providercheckact "github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/internal/fleet/schedules"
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
