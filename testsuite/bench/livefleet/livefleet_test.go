package livefleet

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestFleet_CreatesProxies(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs a real Temporal")
	}
	devserver.Need(t)
	t.Parallel()
	backend := fake.New(Provider, fake.WithInstallation(Installation))
	f, err := Open(t.Context(), Options{
		Backends: map[string]providers.Provider{Provider: backend}, Timing: proxy.DefaultTiming(),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	require.NoError(t, f.Put(t.Context(), 0, 3, v1.ProxySpec{Provider: Provider, Port: 3128}))
	require.NoError(t, f.Await(t.Context(), 3, v1.PhaseRunning))
	require.Len(t, backend.Instances(), 3)
}
