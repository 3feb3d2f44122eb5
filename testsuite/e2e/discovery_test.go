package e2e

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// No step polls: discovery must be right as soon as a write returns.
func TestDiscovery_ReadsItsWrites(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	status, body := f.Call(http.MethodPut, fleettest.ProxyPath("a")+"?wait=1m", map[string]any{"spec": spec})
	require.Equal(t, http.StatusCreated, status, string(body))
	require.Len(t, f.Endpoints(), 1)

	post(f, "a", "hold", http.StatusOK, v1.Hold{})
	require.Empty(t, f.Endpoints())
	old := post(f, "a", "resume", http.StatusOK, v1.Why{})
	require.Len(t, f.Endpoints(), 1)

	replaced := post(f, "a", "replace?wait=1m", http.StatusAccepted, v1.Why{})
	require.True(t, replaced.Status.InstanceCreatedAt.After(old.Status.InstanceCreatedAt))
	endpoint, _ := v1.EndpointOf(replaced)
	require.Equal(t, []string{endpoint.URL}, f.Endpoints())

	f.Delete("a")
	require.Empty(t, f.Endpoints())
}
