package server_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
)

func TestRequests_RejectsAGatewayThatDoesNotRestrictTheToken(t *testing.T) {
	t.Parallel()
	s := newFixture()
	g := sampleGateway()
	g.requests.Add(&requestlog.Entry{Token: "admin", Host: "hidden.test"})
	withoutTokens := httptest.NewServer(
		server.NewReportHandler(feedback.New(nil, feedback.Options{Clock: s.clock}), server.Options{Statistics: g}))
	t.Cleanup(withoutTokens.Close)
	h := newServer(s.fleet, server.Options{
		Clock: s.clock, Keys: replicaKeys(), GatewayPeers: []string{withoutTokens.Listener.Addr().String()},
	}).Handler()

	require.Contains(t, getAs(t, h, "viewer", "/v1/requests").Body.String(), "hidden.test")
	body := getAs(t, h, "crawl-only", "/v1/requests").Body.String()
	require.NotContains(t, body, "hidden.test")
	require.Contains(t, body, "api.tokensFile")
}

func TestUnpauseForm_SaysThatAGatewayDidNotAnswer(t *testing.T) {
	t.Parallel()
	broken := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(broken.Close)
	s := newAuthFixture(t)
	s.restart(t, s.fleet, server.Options{
		Statistics: sampleGateway(), GatewayPeers: []string{broken.Listener.Addr().String()},
	})
	resp := s.submit(t, "editor", "/sites/unpause", "site=busy.test")
	require.Contains(t, s.view(t, "editor", resp.Header().Get("Location")), "may still keep the pause")
}
