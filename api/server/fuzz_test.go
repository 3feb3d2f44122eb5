package server_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// FuzzApplyBody checks that a body either round-trips or gets a 4xx without reaching the fleet.
func FuzzApplyBody(f *testing.F) {
	f.Add(minimalBody)
	for _, table := range []map[string]badRequest{badBodies, badFields, badValues, badLabels} {
		for _, bad := range table {
			if bad.method == http.MethodPut && len(bad.body) < 1<<10 {
				f.Add(bad.body)
			}
		}
	}
	f.Add(`{"metadata": {"labels": {"a.b/c": ""}}, "spec": {"provider": "a", "port": 1, "placement": {"zone": "\u00e9"},
		"healthCheck": {"replaceAfter": "1h", "proxyAuthRef": {"name": "a", "key": "b"}}, "deadlines": {"delete": "1.5h"},
		"cloudInit": {"inlineBase64": "YQ=="}}}`)
	const target = "/v1/namespaces/default/proxies/new"
	f.Fuzz(func(t *testing.T, body string) {
		s := newFixture()
		resp := s.do(t, http.MethodPut, target, body, "Content-Type", "application/json")
		if resp.Code != http.StatusCreated {
			require.Less(t, parseError(t, resp).status, http.StatusInternalServerError)
			require.Empty(t, s.fleet.ids)
			return
		}
		var created v1.Proxy
		require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &created))
		require.NoError(t, created.Metadata.Validate())
		again := s.do(t, http.MethodPut, target, resp.Body.String())
		require.Equal(t, http.StatusOK, again.Code, again.Body)
	})
}

// FuzzFilters checks that a query either succeeds or gets an error that names the parameter.
func FuzzFilters(f *testing.F) {
	for _, table := range []map[string]badRequest{badLists, badDiscovery} {
		for _, bad := range table {
			u, err := url.ParseRequestURI(bad.target)
			require.NoError(f, err)
			f.Add(u.Query().Get("labels"), u.Query().Get("continue"), u.Query().Get("wait"))
		}
	}
	f.Add("team in (a, b),!old,tier!=gold", "v1.ZGVmYXVsdCBh", "30s")
	f.Add("a>1,b<2,c notin ()", "v1.ZGVmYXVsdCBhAA", "1m0.5s")
	s := newFixture(sampleProxies()...)
	s.server.Refresh(f.Context())
	f.Fuzz(func(t *testing.T, labels, token, wait string) {
		for _, target := range []string{
			"/v1/proxies?" + url.Values{"labels": {labels}, "continue": {token}}.Encode(),
			"/v1/discovery?" + url.Values{"labels": {labels}, "wait": {wait}}.Encode(),
		} {
			if resp := s.do(t, http.MethodGet, target, ""); resp.Code != http.StatusOK {
				got := parseError(t, resp)
				require.Equal(t, "invalid-field", got.kind)
				require.Contains(t, []string{"labels", "continue", "wait"}, got.field)
			}
		}
	})
}
