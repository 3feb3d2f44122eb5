package fleetview

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/discovery"
)

func TestSnapshot_FindsDrainingProxyButDoesNotListIt(t *testing.T) {
	t.Parallel()
	p := proxyInPhase("a", "gcp", v1.PhaseReplacing, v1.ReasonDraining)
	p.Spec.Port, p.Status.IP, p.Status.DrainUntil = 3128, "192.0.2.1", time.Unix(100000, 0)
	require.Same(t, p, buildIndex([]*v1.Proxy{p})["192.0.2.1:3128"])
	require.Empty(t, discovery.Endpoints([]*v1.Proxy{p}))
}
