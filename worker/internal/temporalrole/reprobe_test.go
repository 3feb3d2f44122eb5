package temporalrole

import (
	"context"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

type probedFleet struct {
	proxies []*v1.Proxy
	probed  []string
}

func (f *probedFleet) Shared(context.Context, string) ([]*v1.Proxy, error) { return f.proxies, nil }

func (f *probedFleet) RequestProbe(_ context.Context, _, name string) error {
	f.probed = append(f.probed, name)
	return nil
}

func (f *probedFleet) add(name string, phase v1.Phase, healthy *bool) {
	p := new(v1.Proxy)
	p.Metadata.Name = name
	p.Status.Phase = phase
	p.Status.IP = "192.0.2.1"
	p.Status.Healthy = healthy
	f.proxies = append(f.proxies, p)
}

func TestProbeUnhealthy_SparesOtherProxies(t *testing.T) {
	t.Parallel()
	f := new(probedFleet)
	f.add("healthy", v1.PhaseRunning, new(true))
	f.add("new", v1.PhaseRunning, nil)
	f.add("leaving", v1.PhaseDeleting, new(false))
	f.add("shut-out", v1.PhaseRunning, new(false))
	require.NoError(t, probeUnhealthy(t.Context(), f, "cloud"))
	require.Equal(t, []string{"shut-out"}, f.probed)
}

func TestProbeUnhealthy_LimitsItsProbes(t *testing.T) {
	t.Parallel()
	f := new(probedFleet)
	for i := range 2 * maxReprobes {
		f.add(strconv.Itoa(i), v1.PhaseRunning, new(false))
	}
	require.NoError(t, probeUnhealthy(t.Context(), f, "cloud"))
	require.Len(t, f.probed, maxReprobes)
}
