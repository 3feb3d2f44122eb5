package e2e

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// No step polls: discovery must be right as soon as a write returns.
func TestDiscovery_ReadsItsWrites(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.start()
	status, body := w.call(http.MethodPut, path("a")+"?wait=1m", map[string]any{"spec": spec})
	require.Equal(t, http.StatusCreated, status, string(body))
	require.Len(t, w.endpoints(), 1)

	w.post("a", "hold", http.StatusOK, v1.Hold{})
	require.Empty(t, w.endpoints())
	old := w.post("a", "resume", http.StatusOK, v1.Why{})
	require.Len(t, w.endpoints(), 1)

	replaced := w.post("a", "replace?wait=1m", http.StatusAccepted, v1.Why{})
	require.True(t, replaced.Status.InstanceCreatedAt.After(old.Status.InstanceCreatedAt))
	endpoint, _ := v1.EndpointOf(replaced)
	require.Equal(t, []string{endpoint.URL}, w.endpoints())

	status, body = w.call(http.MethodDelete, path("a"), nil)
	require.Equal(t, http.StatusAccepted, status, string(body))
	require.Empty(t, w.endpoints())
}
