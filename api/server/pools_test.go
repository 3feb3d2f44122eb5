package server_test

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	shopPath     = "/v1/namespaces/default/pools/shop"
	poolTemplate = `"template": {"labels": {"tier": "gold"}, "spec": {"provider": "gcp", "port": 3128}}`
	poolBody     = `{"spec": {"replicas": 2, ` + poolTemplate + `}}`

	standbyPoolBody = `{"spec": {"replicas": 2, "rollout": {"minReady": "2m"}, ` +
		`"spread": [{}, {"provider": "kvm", "standby": true}], ` + poolTemplate + `}}`
)

// poolWrites holds one valid request for each write route.
var poolWrites = map[string]testCall{
	"apply":  {method: "PUT", target: shopPath, body: poolBody},
	"scale":  {method: "POST", target: shopPath + "/scale", body: `{"replicas": 3}`},
	"rotate": {method: "POST", target: shopPath + "/rotate"},
	"delete": {method: "DELETE", target: shopPath},
}

func decodeBody[T any](t *testing.T, resp *httptest.ResponseRecorder) (v T) {
	t.Helper()
	require.Less(t, resp.Code, 300, resp.Body)
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &v))
	return v
}

func tieredPool(tier string, generation int64) v1.Pool {
	p := readyPool("default", "shop")
	p.Spec.Template.Labels, p.Metadata.Generation = map[string]string{"tier": tier}, generation
	return p
}

func TestApplyPool_NamesInvalidField(t *testing.T) {
	t.Parallel()
	const invalid, wrongType = "invalid-field", "wrong-type"
	for members, want := range map[string]apiError{
		`"idle": {}`:       {422, invalid, "spec.replicas", ""},
		`"replicas": -1`:   {422, invalid, "spec.replicas", "-1"},
		`"replicas": 1001`: {422, invalid, "spec.replicas", "1001"},

		`"replicas": 1, "rollout": {"maxSurge": 0, "maxUnavailable": "0%"}`: {422, invalid, "spec.rollout.maxSurge", "0"},

		`"replicas": 1, "rollout": {"maxSurge": "101%"}`: {422, invalid, "spec.rollout.maxSurge", "101%"},
		`"replicas": 1, "rollout": {"maxSurge": 0.25}`:   {422, invalid, "spec.rollout.maxSurge", "0.25"},
		`"replicas": 1, "rollout": {"maxSurge": null}`:   {400, wrongType, "spec.rollout.maxSurge", hidden},
		`"replicas": 1, "rotation": {"maxAge": "5s"}`:    {422, invalid, "spec.rotation.maxAge", "5s"},
		`"replicas": 1, "spread": [{}, {"weight": "2"}]`: {400, wrongType, "spec.spread[1].weight", hidden},
		`"replicas": 3, "spread": [{"max": 2}]`:          {422, invalid, "spec.replicas", "3"},

		`"replicas": 1, "rollout": {"minReady": "2d"}`:   {422, invalid, "spec.rollout.minReady", "48h"},
		`"replicas": 1, "rollout": {"minReady": 30}`:     {400, wrongType, "spec.rollout.minReady", hidden},
		`"replicas": 1, "spread": [{"standby": true}]`:   {422, invalid, "spec.spread[0].standby", "true"},
		`"replicas": 1, "spread": [{"standby": "true"}]`: {400, wrongType, "spec.spread[0].standby", hidden},
	} {
		s := newFixture()
		require.Equal(t, want, parseError(t, s.do(t, "PUT", shopPath, `{"spec": {`+poolTemplate+`, `+members+`}}`)), members)
		require.Empty(t, s.fleet.ids)
	}
	s, name := newFixture(), strings.Repeat("a", v1.MaxPoolName)
	require.Equal(t, 201, s.do(t, "PUT", "/v1/namespaces/default/pools/"+name, poolBody).Code)
	require.Equal(t, apiError{422, invalid, "metadata.name", name + "a"},
		parseError(t, s.do(t, "PUT", "/v1/namespaces/default/pools/"+name+"a", poolBody)))
	require.Equal(t, apiError{422, invalid, "metadata.name", "other"},
		parseError(t, s.do(t, "PUT", shopPath, `{"metadata": {"name": "other"}, `+poolBody[1:])))
}

func TestApply_ChecksKind(t *testing.T) {
	t.Parallel()
	s := newFixture()
	require.Equal(t, 201, s.do(t, "PUT", proxyA, `{"kind": "Proxy", `+minimalBody[1:]).Code)
	require.Equal(t, 201, s.do(t, "PUT", shopPath, `{"kind": "Pool", `+poolBody[1:]).Code)
	resp := s.do(t, "PUT", shopPath, `{"spec": {"port": 1}, "kind": "Proxy"}`)
	require.Contains(t, resp.Body.String(), "/proxies/")
	require.Equal(t, apiError{422, "invalid-field", "kind", "Proxy"}, parseError(t, resp))
}

func TestApply_TakesTheAPIVersionOfAManifest(t *testing.T) {
	t.Parallel()
	s := newFixture()
	for path, body := range map[string]string{proxyA: minimalBody, shopPath: poolBody} {
		resp := s.do(t, "PUT", path, `{"apiVersion": "apps/v1", `+body[1:])
		require.Equal(t, apiError{422, "invalid-field", "apiVersion", "apps/v1"}, parseError(t, resp))
		require.Equal(t, 201, s.do(t, "PUT", path, `{"apiVersion": "egressfleet.io/v1", `+body[1:]).Code)
	}
}

func TestApplyPool_AcceptsEditedResponse(t *testing.T) {
	t.Parallel()
	s, stored := newFixture(), readyPool("default", "shop")
	stored.Spec.Template.Spec.CloudInit = v1.CloudInit{Inline: sentinel}
	stored.Spec.Template.Spec.Provider, stored.Spec.Spread = "", []v1.SpreadEntry{{Provider: "gcp", Weight: 2}}
	s.fleet.putPools(stored)
	got := s.do(t, "GET", shopPath, "")
	edited := strings.Replace(got.Body.String(), `"replicas":1`, `"replicas":7`, 1)
	resp := s.do(t, "PUT", shopPath, edited, "If-Match", got.Header().Get("ETag"))
	require.Equal(t, 200, resp.Code, resp.Body)
	stored.Spec.Replicas = new(7)
	require.Equal(t, stored.Spec, s.fleet.pools["default/shop"].Spec)
}

func TestApplyProxy_IgnoresPoolOfMember(t *testing.T) {
	t.Parallel()
	const target = "/v1/namespaces/default/proxies/shop-1"
	s := newFixture(memberOf("default", "shop"))
	body := s.do(t, "GET", target, "").Body.String()
	require.Contains(t, body, `"pool":"shop"`)
	require.Equal(t, 200, s.do(t, "PUT", target, body).Code)
	require.Empty(t, s.fleet.proxies["default/shop-1"].Metadata.Pool, "the fleet is not given an owner")
}

func TestPoolWrites_PassOptions(t *testing.T) {
	t.Parallel()
	s := newFixture()
	withShop(s, t)
	s.do(t, "POST", shopPath+"/scale", `{"replicas": 0}`)
	s.do(t, "POST", shopPath+"/rotate", `{"reason": "banned"}`)
	s.do(t, "DELETE", shopPath+"?force=true", "")
	s.do(t, "DELETE", shopPath+"?skipCleanup=true&reason=closed", "")
	require.Equal(t, "reason", parseError(t, s.do(t, "DELETE", shopPath+"?skipCleanup=true", "")).field)
	require.Equal(t, []string{
		"scale: 0", "rotate: banned", "delete force=true skipCleanup=false: requested through the API",
		"delete force=false skipCleanup=true: closed",
	}, s.fleet.actions)
}

func TestPoolWrites_HonourIfMatch(t *testing.T) {
	t.Parallel()
	for name, c := range poolWrites {
		s := newFixture()
		status := func(etag string) int { return s.do(t, c.method, c.target, c.body, "If-Match", etag).Code }
		require.Equal(t, 412, status(`"2"`), "%s of a Pool that does not exist", name)
		s.fleet.putPools(tieredPool("gold", 2))
		require.Equal(t, 412, status(`"1"`), name)
		require.Less(t, status(`"2"`), 300, name)
	}
}

func TestPoolWrites_DeriveRequestIDFromKeyAndContent(t *testing.T) {
	t.Parallel()
	s := newFixture()
	withShop(s, t)
	distinct := map[string]bool{}
	for _, c := range []testCall{
		poolWrites["apply"], poolWrites["scale"], poolWrites["rotate"],
		{method: "PUT", target: shopPath, body: strings.Replace(poolBody, "2", "4", 1)},
		{method: "POST", target: shopPath + "/scale", body: `{"replicas": 4}`},
	} {
		s.fleet.ids = nil
		for range 2 {
			s.do(t, c.method, c.target, c.body, "Idempotency-Key", "k")
		}
		require.Equal(t, s.fleet.ids[0], s.fleet.ids[1], c.target)
		distinct[s.fleet.ids[0]] = true
	}
	require.Len(t, distinct, 5)
}

func TestPoolWrites_EnforceTokenAndAreAudited(t *testing.T) {
	t.Parallel()
	for name, c := range poolWrites {
		s := newAuthFixture(t)
		s.fleet.putPools(tieredPool("gold", 1))
		for _, token := range []string{"crawler", "viewer", "crawl-only"} {
			require.Equal(t, 403, s.do(t, c.method, c.target, c.body, authAs(token)...).Code, "%s as %s", name, token)
		}
		require.Equal(t, 403, s.do(t, "DELETE", shopPath+"?skipCleanup=true&reason=x", "", authAs("editor")...).Code)
		require.Empty(t, s.fleet.ids)
		require.Less(t, s.do(t, c.method, c.target, c.body, authAs("gold-only")...).Code, 300, name)
		require.Regexp(t, `"msg":"audit","who":"gold-only".*/pools/:name.*"name":"shop"`, s.log.String())
	}
}

func TestPools_AreHiddenByTemplateLabels(t *testing.T) {
	t.Parallel()
	s, token := newAuthFixture(t), authAs("gold-only")
	absent := s.do(t, "GET", shopPath, "", token...).Body.String()
	silver := tieredPool("silver", 1)
	silver.Metadata.Labels = map[string]string{"tier": "gold"}
	s.fleet.putPools(silver)
	require.Equal(t, absent, s.do(t, "GET", shopPath, "", token...).Body.String())
	require.Equal(t, 404, s.do(t, "GET", shopPath+"/timeline", "", token...).Code)
	require.Empty(t, decodeBody[openapi.PoolList](t, s.do(t, "GET", "/v1/pools", "", token...)).Items)
	for name, want := range map[string]int{"apply": 403, "scale": 404, "rotate": 404, "delete": 404} {
		c := poolWrites[name]
		require.Equal(t, want, s.do(t, c.method, c.target, c.body, token...).Code, name)
	}
	resp := s.do(t, "PUT", shopPath+"2", strings.Replace(poolBody, "gold", "silver", 1), token...)
	require.Equal(t, apiError{403, "forbidden", "spec.template.labels", "tier=gold"}, parseError(t, resp))
	require.Empty(t, s.fleet.ids)
}

func TestLabelGuard_RefusesPoolWriteAfterConcurrentRelabel(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]struct{ lastCheck, status int }{
		"apply": {1, 403}, "scale": {2, 404}, "rotate": {2, 404},
	} {
		send := func(edited v1.Pool) int {
			s, c, gets := newAuthFixture(t), poolWrites[name], 0
			s.fleet.putPools(tieredPool("gold", 1))
			s.fleet.afterGetPool = func(f *fakeFleet) {
				if gets++; gets == want.lastCheck {
					f.storePool(edited)
				}
			}
			return s.do(t, c.method, c.target, c.body, authAs("gold-only")...).Code
		}
		require.Equal(t, want.status, send(tieredPool("silver", 2)), name)
		require.Less(t, send(tieredPool("gold", 2)), 300, "%s is retried after a harmless edit", name)
	}
}

func TestApplyPool_TakesBackOnlyVisibleMembers(t *testing.T) {
	t.Parallel()
	for tier, want := range map[string]int{"gold": 201, "silver": 403} {
		member := memberOf("default", "shop")
		member.Metadata.Labels = map[string]string{"tier": tier}
		s := newAuthFixture(t, member, memberOf("default", "other"), memberOf("crawl", "shop"))
		require.Equal(t, want, s.do(t, "PUT", shopPath, poolBody, authAs("gold-only")...).Code, tier)
	}
}

func TestListPools_FiltersAndPaginates(t *testing.T) {
	t.Parallel()
	s, labelled, idle := newAuthFixture(t), readyPool("default", "a"), idlePool("default", "b")
	labelled.Metadata.Labels = map[string]string{"app": "x"}
	s.fleet.putPools(labelled, idle, readyPool("crawl", "c"))
	s.clock.advance(2 * time.Second)
	list := func(target, token string) (names, next string) {
		got := decodeBody[openapi.PoolList](t, s.do(t, "GET", target, "", authAs(token)...))
		for _, p := range got.Items {
			names += p.Metadata.Name
		}
		return names, got.Continue
	}
	_, next := list("/v1/pools?limit=2", "viewer")
	for target, want := range map[string]string{
		"/v1/pools": "cab", "/v1/namespaces/default/pools": "ab", "/v1/pools?labels=app": "a",
		"/v1/pools?phase=Idle": "b", "/v1/pools?limit=2": "ca", "/v1/pools?limit=2&continue=" + next: "b",
	} {
		names, _ := list(target, "viewer")
		require.Equal(t, want, names, target)
	}
	names, _ := list("/v1/pools", "crawl-only")
	require.Equal(t, "c", names)
}

func TestListPools_ReportsMissingPools(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, memberOf("default", "lost"), memberOf("crawl", "gone"), memberOf("default", "new"))
	s.fleet.putPools(readyPool("default", "new"))
	s.fleet.unlisted = []string{"default/new"}
	missing := func(target, token string) []v1.MissingPool {
		return decodeBody[openapi.PoolList](t, s.do(t, "GET", target, "", authAs(token)...)).Missing
	}
	gone := v1.MissingPool{Namespace: "crawl", Name: "gone", Members: 1}
	lost := v1.MissingPool{Namespace: "default", Name: "lost", Members: 1}
	require.Equal(t, []v1.MissingPool{gone, lost}, missing("/v1/pools", "viewer"))
	require.Equal(t, []v1.MissingPool{lost}, missing("/v1/namespaces/default/pools", "viewer"))
	require.Equal(t, []v1.MissingPool{gone}, missing("/v1/pools", "crawl-only"))
	require.Empty(t, missing("/v1/pools", "gold-only"))
	delete(s.fleet.proxies, "crawl/gone-1")
	require.Equal(t, []v1.MissingPool{lost}, missing("/v1/pools", "viewer"), "the view still has the deleted member")
}

func TestPoolFilter_SelectsMembers(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	withShop(s, t)
	for _, target := range []string{"/v1/proxies?pool=shop", "/v1/namespaces/default/proxies?pool=shop"} {
		require.Equal(t, []string{"default/shop-1"}, s.page(t, target).names())
	}
	require.Equal(t, []string{"shop-1"}, s.names(t, "/v1/discovery?pool=shop"))
	require.Equal(t, []string{"lost-1"}, s.names(t, "/v1/discovery?pool=lost"))
	require.Empty(t, s.names(t, "/v1/discovery?pool=nobody"))
	require.Nil(t, decodeBody[v1.Pick](t, s.do(t, "GET", "/v1/discovery/pick?pool=nobody", "")).Proxy)
	require.Nil(t, s.report(t, reportPath+"?pool=shop", "default/shop-1", "example.com", v1.ReportSlow).Proxy)
}

func TestDiscovery_IsUnavailableForNamedPoolUntilPoolsLoad(t *testing.T) {
	t.Parallel()
	s := newFixture(memberOf("default", "awake"))
	s.fleet.listErr = fleet.ErrUnavailable
	s.server.Refresh(t.Context())
	require.Equal(t, "discovery-unknown", parseError(t, s.do(t, "GET", "/v1/discovery?pool=shop", "")).kind)
	require.Len(t, s.names(t, "/v1/discovery?pool=awake"), 1)
}
