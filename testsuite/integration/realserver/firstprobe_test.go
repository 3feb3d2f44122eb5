package realserver

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func TestFirstProbe_ListsInstanceWithoutAHealthRound(t *testing.T) {
	h := newHealthFixture(t)
	h.hasProbeTarget = true
	h.denies.Store(true)
	h.startProxy(v1.HealthCheck{}) // returns once the first probe has been retried
	listed := func() bool { _, ok := v1.EndpointOf(h.get()); return ok }
	require.False(t, listed())
	gets := h.backend.Calls(providers.OpGet)

	h.denies.Store(false)
	require.Eventually(t, listed, waitFor, tick)
	require.True(t, h.get().Settled())
	require.NotEmpty(t, h.get().Status.EgressIP)
	require.Equal(t, gets, h.backend.Calls(providers.OpGet), "probing makes no provider calls")
	h.deleteAndVerify()
}
