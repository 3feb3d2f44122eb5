package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
)

func statusAs(t *testing.T, h http.Handler, token string) (s v1.FleetStatus, summaries []string) {
	t.Helper()
	resp := getAs(t, h, token, "http://127.0.0.1/v1/status")
	require.Equal(t, http.StatusOK, resp.Code, resp.Body)
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &s))
	for _, p := range s.Problems {
		summaries = append(summaries, p.Summary)
	}
	return s, summaries
}

func processWith(problems ...v1.FleetProblem) func(context.Context) status.Process {
	return func(context.Context) status.Process { return status.Process{Problems: problems} }
}

// troubledFleet has an unreachable Pool on a failing provider in each of two namespaces, and problems of its own.
func troubledFleet(t *testing.T) *fixture {
	t.Helper()
	s := newFixture()
	s.fleet.checks = map[string]v1.ProviderCheck{}
	for namespace, provider := range map[string]string{"crawl": "gcp", "default": "hidden-cloud"} {
		member := memberOf(namespace, "of-"+namespace)
		member.Spec.Provider = provider
		member.Status.Healthy = new(false)
		member.Status.SetCondition(epoch,
			v1.Condition{Type: v1.ConditionHealthy, Status: v1.ConditionFalse, Reason: v1.ReasonUnreachable})
		s.fleet.putProxies(member)
		s.fleet.putPools(readyPool(namespace, "of-"+namespace))
		s.fleet.checks[provider] = v1.ProviderCheck{Targets: []v1.ProviderTarget{{Target: "api", Reason: "Timeout"}}}
	}
	s.fleet.orphans.Unowned = []v1.UnownedInstances{{Provider: "gcp", Count: 1}}
	s.server = newServer(s.fleet, server.Options{
		Clock: s.clock, Keys: replicaKeys(), Process: processWith(status.InvalidEdit("tokens file", "line 3")),
	})
	return s
}

func TestStatus_AppliesTokenRestrictions(t *testing.T) {
	t.Parallel()
	h := troubledFleet(t).server.Handler()
	require.Equal(t, http.StatusForbidden, getAs(t, h, "crawler", "/v1/status").Code)
	require.Equal(t, http.StatusForbidden, getAs(t, h, "gateway", "/v1/status").Code)

	all, summaries := statusAs(t, h, "viewer")
	require.Len(t, all.Pools, 2)
	require.Len(t, summaries, 6, summaries)
	page := getAs(t, h, "viewer", "/").Body.String()
	for _, summary := range summaries {
		require.Contains(t, page, summary)
	}

	_, summaries = statusAs(t, h, "crawl-only")
	require.Equal(t, []string{
		"Provider gcp does not answer", "Proxy crawl/of-crawl-1 of pool crawl/of-crawl fails its probes",
	}, summaries)
	require.NotRegexp(t, "of-default|hidden", getAs(t, h, "crawl-only", "/v1/status").Body.String())

	none, summaries := statusAs(t, h, "gold-only")
	require.Empty(t, summaries)
	require.Empty(t, none.Pools)
}

func TestStatus_AnswersWhileTemporalIsDown(t *testing.T) {
	t.Parallel()
	for _, loaded := range []bool{false, true} {
		s := troubledFleet(t)
		h := s.server.Handler()
		if loaded {
			statusAs(t, h, "viewer")
		}
		s.fleet.set(func(f *fakeFleet) { f.fail = errors.New("dial 10.0.0.9:7233") })
		s.clock.advance(2 * time.Second)
		if !loaded {
			_, summaries := statusAs(t, h, "crawl-only")
			require.Equal(t, []string{"The worker has only just started"}, summaries)
			s.clock.advance(10 * time.Second)
		}

		got, _ := statusAs(t, h, "viewer")
		require.True(t, got.Stale)
		require.Equal(t, loaded, len(got.Pools) == 2)
		require.Equal(t, v1.ProblemTemporalDown, got.Problems[0].Kind)
		require.Contains(t, got.Problems[0].Cause, "10.0.0.9")
		got, _ = statusAs(t, h, "crawl-only")
		require.Equal(t, v1.ProblemTemporalDown, got.Problems[0].Kind)
		require.NotContains(t, got.Problems[0].Cause, "10.0.0.9")
	}
}

func TestStatus_ForgetsTheCheckOfARemovedProvider(t *testing.T) {
	t.Parallel()
	s := newFixture()
	s.fleet.checks = map[string]v1.ProviderCheck{
		"gcp": {Targets: []v1.ProviderTarget{{Reason: "Timeout"}}}, "removed": {Targets: []v1.ProviderTarget{{}}},
	}
	_, summaries := statusAs(t, s.server.Handler(), "")
	require.Equal(t, []string{"Provider gcp does not answer"}, summaries)
}

func TestStatus_CoversOtherGateways(t *testing.T) {
	t.Parallel()
	s := newFixture()
	shared := status.InvalidEdit("settings file", "line 3")
	startGateway := func(problems ...v1.FleetProblem) *httptest.Server {
		opts := server.Options{Statistics: sampleGateway(), Process: processWith(problems...)}
		gateway := httptest.NewServer(server.NewReportHandler(feedback.New(nil, feedback.Options{Clock: s.clock}), opts))
		t.Cleanup(gateway.Close)
		return gateway
	}
	live := startGateway(shared, status.ListFailing("status 502", 0)).Listener.Addr().String()
	wrong := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(wrong.Close)
	dead := wrong.Listener.Addr().String()
	api := newServer(s.fleet, server.Options{
		Clock: s.clock, GatewayPeers: []string{live, dead}, Process: processWith(shared),
	})

	got, summaries := statusAs(t, api.Handler(), "")
	require.Equal(t, []string{
		"Gateway " + live + ": The list of upstreams cannot be loaded",
		"Gateway " + dead + " does not answer, so its traffic is not shown",
		shared.Summary,
	}, summaries)
	require.EqualValues(t, 5, got.Traffic.Requests)
}

func TestServerStatus_FindsDeadGatewaysWithoutAToken(t *testing.T) {
	t.Parallel()
	s := newFixture()
	bans := feedback.New(nil, feedback.Options{Clock: s.clock})
	live := httptest.NewServer(server.NewReportHandler(bans, server.Options{Keys: replicaKeys()}))
	t.Cleanup(live.Close)
	dead := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(dead.Close)
	problemsWith := func(gateways ...*httptest.Server) (problems []string) {
		opts := server.Options{Clock: s.clock, Keys: replicaKeys()}
		for _, g := range gateways {
			opts.GatewayPeers = append(opts.GatewayPeers, g.Listener.Addr().String())
		}
		for _, p := range newServer(s.fleet, opts).Status(t.Context()).Problems {
			problems = append(problems, string(p.Severity)+" "+p.Kind)
		}
		return problems
	}

	require.Empty(t, problemsWith())
	require.Empty(t, problemsWith(live))
	require.Equal(t, []string{"warning GatewayDown"}, problemsWith(live, dead))
	require.Equal(t, []string{"critical GatewayDown"}, problemsWith(dead))
}

func TestPage_SaysThatANewFolderIsStarting(t *testing.T) {
	t.Parallel()
	s := newFixture()
	s.server = newServer(s.fleet, server.Options{
		Clock: s.clock, Keys: replicaKeys(), Statistics: sampleGateway(),
		Process: func(context.Context) status.Process { return status.Process{Supervised: true} },
	})
	s.server.Refresh(t.Context())
	overview := func() string { return getAs(t, s.server.Handler(), "viewer", "/").Body.String() }
	require.Contains(t, overview(), "The fleet is starting")
	require.NotContains(t, overview(), "The gateway has no exit")

	s.clock.advance(10 * time.Second)
	s.server.Refresh(t.Context())
	require.Contains(t, overview(), "The gateway has no exit", "no Pool has come")

	s.fleet.putPools(readyPool("default", "shop"))
	s.clock.advance(3 * time.Second)
	require.Contains(t, overview(), "Pool shop", "the page does not wait for the view's next turn")
}
