package realserver

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/client"
	apiserver "github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/testsuite/harness/apiretry"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
)

const clientToken = "t0ken-of-the-client"

var apiClient = apiretry.Client{HTTP: ownhttp.Client, Limit: waitFor}

// clientFixture runs an authenticated API server and the generated client.
type clientFixture struct {
	*feedbackFixture
	*client.ClientWithResponses
	address string
	name    string // of the proxy that the test creates
	called  map[string]bool
}

func newClientFixture(t *testing.T) *clientFixture {
	t.Helper()
	f := newFeedbackFixture(t, 1)
	sum := sha256.Sum256([]byte(clientToken))
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	require.NoError(t, os.WriteFile(path,
		[]byte("tokens:\n- {name: client, sha256: "+hex.EncodeToString(sum[:])+", scopes: [admin]}\n"), 0o600))
	keys, err := access.Open(path, nil, nil)
	require.NoError(t, err)
	s := apiserver.New(f.fleet, apiserver.Options{Keys: keys, Providers: func() (v1.ProviderList, bool) {
		return v1.ProviderList{Items: []v1.Provider{{Name: f.name, Type: "fake"}}}, true
	}})
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, listener) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
	fx := &clientFixture{
		feedbackFixture: f, address: "http://" + listener.Addr().String(), name: f.name + "-mine", called: map[string]bool{},
	}
	fx.ClientWithResponses, err = client.NewClientWithResponses(fx.address, client.WithToken(clientToken),
		client.WithHTTPClient(apiClient))
	require.NoError(t, err)
	return fx
}

type apiResponse interface{ StatusCode() int }

// expectStatus checks a response's status and records that the method was called.
func expectStatus[A apiResponse](fx *clientFixture, status int, method string, resp A, err error) A {
	fx.t.Helper()
	require.NoError(fx.t, err, method)
	body := reflect.ValueOf(resp).Elem().FieldByName("Body").Bytes()
	require.Equal(fx.t, status, resp.StatusCode(), "%s: %s", method, body)
	require.Equal(fx.t, status < http.StatusBadRequest, client.ProblemOf(status, body) == nil, method)
	fx.called[method] = true
	return resp
}

func TestAPIClient_CallsEveryOperation(t *testing.T) {
	fx := newClientFixture(t)
	ctx, wait := t.Context(), new("1m")
	input := client.ProxyInput{Spec: v1.ProxySpec{Provider: fx.fixture.name, Port: 3128}}

	ready := func() bool {
		resp, err := fx.GetReadinessWithResponse(ctx)
		return err == nil && resp.StatusCode() == http.StatusOK
	}
	require.Eventually(t, ready, waitFor, tick)
	health, err := fx.GetHealthWithResponse(ctx)
	expectStatus(fx, http.StatusOK, "GetHealth", health, err)
	readiness, err := fx.GetReadinessWithResponse(ctx)
	expectStatus(fx, http.StatusOK, "GetReadiness", readiness, err)

	applied, err := fx.ApplyProxyWithResponse(ctx, "default", fx.name, &client.ApplyProxyParams{Wait: wait}, input)
	created := expectStatus(fx, http.StatusCreated, "ApplyProxy", applied, err).JSON201
	require.Equal(t, v1.PhaseRunning, created.Status.Phase)
	got, err := fx.GetProxyWithResponse(ctx, "default", fx.name)
	require.Equal(t, created.Metadata.UID, expectStatus(fx, http.StatusOK, "GetProxy", got, err).JSON200.Metadata.UID)
	fx.checkLists(ctx)
	fx.checkActions(ctx)
	fx.checkDiscovery(ctx)
	fx.checkBans(ctx)
	fx.checkPools(ctx)

	sites, err := fx.ListSitesWithResponse(ctx, &client.ListSitesParams{Order: new("bytes"), Limit: new(1)})
	require.Equal(t, "urn:egressfleet:problem:no-gateway",
		expectStatus(fx, http.StatusNotFound, "ListSites", sites, err).ApplicationproblemJSON404.Type)
	requests, err := fx.ListRequestsWithResponse(ctx, &client.ListRequestsParams{Failed: new(true)})
	expectStatus(fx, http.StatusNotFound, "ListRequests", requests, err)
	unpaused, err := fx.UnpauseSiteWithResponse(ctx, v1.SiteSelector{Site: "shop.example"})
	expectStatus(fx, http.StatusNotFound, "UnpauseSite", unpaused, err)
	status, err := fx.GetStatusWithResponse(ctx)
	require.Positive(t, expectStatus(fx, http.StatusOK, "GetStatus", status, err).JSON200.Proxies)

	providers, err := fx.ListProvidersWithResponse(ctx)
	require.Equal(t, fx.fixture.name,
		expectStatus(fx, http.StatusOK, "ListProviders", providers, err).JSON200.Items[0].Name)
	gone, err := fx.DeleteProxyWithResponse(ctx, "default", fx.name, &client.DeleteProxyParams{Wait: wait})
	expectStatus(fx, http.StatusNoContent, "DeleteProxy", gone, err)

	methods := reflect.TypeFor[client.ClientWithResponsesInterface]()
	for i := range methods.NumMethod() {
		if name := strings.TrimSuffix(methods.Method(i).Name, "WithResponse"); !strings.HasSuffix(name, "WithBody") {
			require.True(t, fx.called[name], "%s was not called", name)
		}
	}
}

func (fx *clientFixture) checkLists(ctx context.Context) {
	provider := fx.fixture.name
	requireOne := func(method string, items []v1.Proxy) {
		require.Len(fx.t, items, 1, method)
		require.Equal(fx.t, provider, items[0].Spec.Provider, method)
	}
	visible := func() bool {
		resp, err := fx.ListProxiesWithResponse(ctx, "default", &client.ListProxiesParams{Provider: &provider})
		return err == nil && resp.StatusCode() == http.StatusOK && len(resp.JSON200.Items) == 2
	}
	require.Eventually(fx.t, visible, waitFor, tick)
	limit := new(1)
	listed, err := fx.ListProxiesWithResponse(ctx, "default", &client.ListProxiesParams{Provider: &provider, Limit: limit})
	requireOne("ListProxies", expectStatus(fx, http.StatusOK, "ListProxies", listed, err).JSON200.Items)
	all, err := fx.ListAllProxiesWithResponse(ctx, &client.ListAllProxiesParams{Provider: &provider, Limit: limit})
	requireOne("ListAllProxies", expectStatus(fx, http.StatusOK, "ListAllProxies", all, err).JSON200.Items)
}

func (fx *clientFixture) checkActions(ctx context.Context) {
	held, err := fx.HoldProxyWithResponse(ctx, "default", fx.name, nil, v1.Hold{Reason: "test", For: "1h"})
	require.True(fx.t, expectStatus(fx, http.StatusOK, "HoldProxy", held, err).JSON200.Status.Held)
	resumed, err := fx.ResumeProxyWithResponse(ctx, "default", fx.name, nil, v1.Why{Reason: "test"})
	require.False(fx.t, expectStatus(fx, http.StatusOK, "ResumeProxy", resumed, err).JSON200.Status.Held)
	retried, err := fx.RetryProxyWithResponse(ctx, "default", fx.name, nil, v1.Why{Reason: "test"})
	expectStatus(fx, http.StatusAccepted, "RetryProxy", retried, err)
	replaced, err := fx.ReplaceProxyWithResponse(ctx, "default", fx.name,
		&client.ReplaceProxyParams{IdempotencyKey: new("once")}, v1.Why{Reason: "test"})
	expectStatus(fx, http.StatusAccepted, "ReplaceProxy", replaced, err)
	timeline, err := fx.GetTimelineWithResponse(ctx, "default", fx.name)
	require.NotEmpty(fx.t, expectStatus(fx, http.StatusOK, "GetTimeline", timeline, err).JSON200.Items)
}

func (fx *clientFixture) checkDiscovery(ctx context.Context) {
	provider, name := fx.fixture.name, "default/"+fx.names[0]
	found := func() bool {
		resp, err := fx.GetDiscoveryWithResponse(ctx, &client.GetDiscoveryParams{Provider: &provider})
		return err == nil && strings.Contains(string(resp.Body), `"`+fx.names[0]+`"`)
	}
	require.Eventually(fx.t, found, waitFor, tick)
	listed, err := fx.GetDiscoveryWithResponse(ctx, &client.GetDiscoveryParams{Provider: &provider})
	expectStatus(fx, http.StatusOK, "GetDiscovery", listed, err)
	etag := listed.HTTPResponse.Header.Get("ETag")
	cached, err := fx.GetDiscoveryWithResponse(ctx, &client.GetDiscoveryParams{Provider: &provider, IfNoneMatch: &etag})
	require.NoError(fx.t, err)
	require.Contains(fx.t, []int{http.StatusOK, http.StatusNotModified}, cached.StatusCode(), "the list may have changed")
	picked, err := fx.PickProxyWithResponse(ctx, &client.PickProxyParams{Provider: &provider})
	require.NotNil(fx.t, expectStatus(fx, http.StatusOK, "PickProxy", picked, err).JSON200.Proxy)
	reported, err := fx.ReportProxyWithResponse(ctx, &client.ReportProxyParams{Provider: &provider},
		v1.Report{Proxy: name, Domain: "site.example", Kind: v1.ReportBanned})
	require.True(fx.t, expectStatus(fx, http.StatusOK, "ReportProxy", reported, err).JSON200.Counted)

	// WatchDiscoveryWithResponse would read the endless stream to EOF, so use the raw method.
	streaming, stop := context.WithTimeout(ctx, waitFor)
	defer stop()
	resp, err := fx.WatchDiscovery(streaming, &client.WatchDiscoveryParams{Provider: &provider})
	require.NoError(fx.t, err)
	defer func() { _ = resp.Body.Close() }()
	require.Equal(fx.t, "text/event-stream", resp.Header.Get("Content-Type"))
	refused, err := fx.WatchDiscoveryWithResponse(ctx, &client.WatchDiscoveryParams{Labels: new("a in b")})
	problem := expectStatus(fx, http.StatusUnprocessableEntity, "WatchDiscovery", refused, err).ApplicationproblemJSON422
	require.Equal(fx.t, "labels", *problem.Field)
}

// checkBans lifts the ban that checkDiscovery has reported.
func (fx *clientFixture) checkBans(ctx context.Context) {
	require.Eventually(fx.t, func() bool {
		resp, err := fx.ListBansWithResponse(ctx, nil)
		return err == nil && resp.StatusCode() == http.StatusOK && len(resp.JSON200.Items) == 1
	}, waitFor, tick)
	lifted, err := fx.LiftBansWithResponse(ctx, v1.BanSelector{Domain: "site.example"})
	require.Len(fx.t, expectStatus(fx, http.StatusOK, "LiftBans", lifted, err).JSON200.Items, 1)
	listed, err := fx.ListBansWithResponse(ctx, nil)
	require.Empty(fx.t, expectStatus(fx, http.StatusOK, "ListBans", listed, err).JSON200.Items)
}

func (fx *clientFixture) checkPools(ctx context.Context) {
	namespace, wait := fx.fixture.name, new("1m")
	template := v1.ProxySpec{Provider: fx.fixture.name, Port: 3128, HealthCheck: v1.HealthCheck{Disabled: true}}
	input := client.PoolInput{Spec: v1.PoolSpec{Replicas: new(0), Template: v1.PoolTemplate{Spec: template}}}
	applied, err := fx.ApplyPoolWithResponse(ctx, namespace, "shop", nil, input)
	expectStatus(fx, http.StatusCreated, "ApplyPool", applied, err)
	rotated, err := fx.RotatePoolWithResponse(ctx, namespace, "shop", nil, v1.Why{Reason: "test"})
	expectStatus(fx, http.StatusAccepted, "RotatePool", rotated, err)
	scaled, err := fx.ScalePoolWithResponse(ctx, namespace, "shop", &client.ScalePoolParams{Wait: wait},
		v1.Scale{Replicas: new(1)})
	expectStatus(fx, http.StatusAccepted, "ScalePool", scaled, err)
	got, err := fx.GetPoolWithResponse(ctx, namespace, "shop")
	require.Equal(fx.t, 1, expectStatus(fx, http.StatusOK, "GetPool", got, err).JSON200.Status.ReadyReplicas)
	timeline, err := fx.GetPoolTimelineWithResponse(ctx, namespace, "shop")
	require.NotEmpty(fx.t, expectStatus(fx, http.StatusOK, "GetPoolTimeline", timeline, err).JSON200.Items)

	var listed *client.ListPoolsResponse
	require.Eventually(fx.t, func() bool {
		listed, err = fx.ListPoolsWithResponse(ctx, namespace, nil)
		return err == nil && listed.StatusCode() == http.StatusOK && len(listed.JSON200.Items) == 1
	}, waitFor, tick)
	expectStatus(fx, http.StatusOK, "ListPools", listed, err)
	all, err := fx.ListAllPoolsWithResponse(ctx, nil)
	require.NotEmpty(fx.t, expectStatus(fx, http.StatusOK, "ListAllPools", all, err).JSON200.Items)
	gone, err := fx.DeletePoolWithResponse(ctx, namespace, "shop", &client.DeletePoolParams{Wait: wait, Force: new(true)})
	expectStatus(fx, http.StatusNoContent, "DeletePool", gone, err)
}

func TestAPIClient_DecodesProblems(t *testing.T) {
	fx := newClientFixture(t)
	ctx := t.Context()
	input := client.ProxyInput{Spec: v1.ProxySpec{Provider: fx.fixture.name}}
	bad, err := fx.ApplyProxyWithResponse(ctx, "default", fx.name, nil, input)
	problem := expectStatus(fx, http.StatusUnprocessableEntity, "ApplyProxy", bad, err).ApplicationproblemJSON422
	require.Equal(t, "urn:egressfleet:problem:invalid-field", problem.Type)
	require.Equal(t, []string{"spec.port", "0"}, []string{*problem.Field, *problem.Value})
	input.Spec.Port = 3128
	old := &client.ApplyProxyParams{IfMatch: new(`"7"`)}
	stale, err := fx.ApplyProxyWithResponse(ctx, "default", fx.names[0], old, input)
	require.Equal(t, "urn:egressfleet:problem:precondition-failed",
		expectStatus(fx, http.StatusPreconditionFailed, "ApplyProxy", stale, err).ApplicationproblemJSON412.Type)
	elsewhere := client.ProxyInput{Spec: v1.ProxySpec{Provider: "else", Port: 3128}}
	moved, err := fx.ApplyProxyWithResponse(ctx, "default", fx.names[0], nil, elsewhere)
	problem = (*client.Problem)(expectStatus(fx, http.StatusConflict, "ApplyProxy", moved, err).ApplicationproblemJSON409)
	require.Equal(t, "spec.provider", *problem.Field)
	missing, err := fx.GetProxyWithResponse(ctx, "default", "missing")
	require.Equal(t, "missing",
		*expectStatus(fx, http.StatusNotFound, "GetProxy", missing, err).ApplicationproblemJSON404.Value)
	gone, err := fx.DeleteProxyWithResponse(ctx, "default", "missing", nil)
	expectStatus(fx, http.StatusNotFound, "DeleteProxy", gone, err)

	unauthorised, err := client.NewClientWithResponses(fx.address, client.WithToken("another"))
	require.NoError(t, err)
	refused, err := unauthorised.ListAllProxiesWithResponse(ctx, nil)
	expectStatus(fx, http.StatusUnauthorized, "ListAllProxies", refused, err)
	var asError *client.Problem
	require.ErrorAs(t, client.ProblemOf(refused.StatusCode(), refused.Body), &asError)
	require.Equal(t, "urn:egressfleet:problem:unauthenticated", asError.Type)
	offline, err := client.NewClientWithResponses("http://127.0.0.1:1")
	require.NoError(t, err)
	shortCtx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err = offline.GetHealthWithResponse(shortCtx)
	require.Error(t, err, "no server is listening")
}
