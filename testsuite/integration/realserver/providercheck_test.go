package realserver

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

func TestProviderCheck_ReportsEveryProvider(t *testing.T) {
	l := newLab(t, quick())
	l.hands = append(l.hands, &activities.Checks{
		Lookup: l.instances().Lookup, Names: func() []string { return []string{"fake", "removed"} },
	})
	l.work()
	schedule := fleet.ProviderCheck()
	schedule.ID = l.name
	var r providercheck.Result
	require.NoError(t, l.RunSweep(t.Context(), schedule, providercheck.Input{}, &r))
	require.Len(t, r.Providers, 2)
	require.Equal(t, "fake", r.Providers[0].Provider)
	require.Equal(t, "removed", r.Providers[1].Provider)
}
