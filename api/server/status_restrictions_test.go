package server_test

import (
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
)

// The gateway has no tokens file, so it tells its problems to anyone, and only the API can withhold them.
func TestStatus_HidesOtherGatewaysProblemsFromARestrictedToken(t *testing.T) {
	t.Parallel()
	s := newFixture()
	gateway := httptest.NewServer(server.NewReportHandler(
		feedback.New(nil, feedback.Options{Clock: s.clock}),
		server.Options{Statistics: sampleGateway(), Process: processWith(status.ListFailing("hidden.test", 0))},
	))
	t.Cleanup(gateway.Close)
	h := newServer(s.fleet, server.Options{
		Clock: s.clock, Keys: replicaKeys(), GatewayPeers: []string{gateway.Listener.Addr().String()},
	}).Handler()

	require.Contains(t, getAs(t, h, "viewer", "/v1/status").Body.String(), "hidden.test")
	require.NotContains(t, getAs(t, h, "crawl-only", "/v1/status").Body.String(), "hidden.test")
}

func TestStatus_DoesNotTellARestrictedTokenThatTheFleetIsEmpty(t *testing.T) {
	t.Parallel()
	s := newFixture()
	h := newServer(s.fleet, server.Options{Clock: s.clock, Keys: replicaKeys(), Statistics: sampleGateway()}).Handler()
	_, summaries := statusAs(t, h, "viewer")
	require.Equal(t, []string{"The gateway has no exit"}, summaries)
	_, summaries = statusAs(t, h, "crawl-only")
	require.Empty(t, summaries, "the token cannot know what the other namespaces have")
}

func TestStatus_ShowsAPoolByTheLabelsOfItsMembers(t *testing.T) {
	t.Parallel()
	gold := map[string]string{"tier": "gold"}
	visible := readyPool("default", "visible")
	visible.Spec.Template.Labels = gold
	hidden := readyPool("default", "hidden")
	hidden.Metadata.Labels = gold
	s := newFixture()
	s.fleet.putPools(visible, hidden)
	h := newServer(s.fleet, server.Options{Clock: s.clock, Keys: replicaKeys()}).Handler()

	got, _ := statusAs(t, h, "gold-only")
	require.Len(t, got.Pools, 1)
	require.Equal(t, "visible", got.Pools[0].Name)
}

func TestStatus_HidesInstancesWithoutAProxyFromATokenWithSites(t *testing.T) {
	t.Parallel()
	s := troubledFleet(t)
	require.Contains(t, getAs(t, s.server.Handler(), "viewer", "/v1/status").Body.String(), v1.ProblemUnownedInstances)

	h := newServer(s.fleet, server.Options{Clock: s.clock, Keys: shopToken(t, "shop.test")}).Handler()
	answer := getAs(t, h, "shop", "/v1/status").Body.String()
	require.Contains(t, answer, v1.ProblemProviderFailing)
	require.NotContains(t, answer, v1.ProblemUnownedInstances)
}
