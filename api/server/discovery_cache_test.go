package server_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func (s *fixture) part(t *testing.T, query string, headers ...string) (names []string) {
	t.Helper()
	resp := s.do(t, "GET", "/v1/discovery"+query, "", headers...)
	require.Equal(t, 200, resp.Code, resp.Body)
	var list v1.Discovery
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &list))
	for _, e := range list.Proxies {
		names = append(names, e.Name)
	}
	return names
}

func TestDiscoveryCache_IsPerToken(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	for range 2 {
		require.Equal(t, []string{"v6", "a", "b"}, s.part(t, "?healthy=true", authHeader("boss")...))
		require.Equal(t, []string{"v6"}, s.part(t, "?healthy=true", authHeader("crawl-only")...))
		require.Empty(t, s.part(t, "?healthy=true", authHeader("gold-only")...))
		require.Equal(t, []string{"v6", "a", "b"}, s.part(t, "?healthy=true", authHeader("crawler")...))
	}
}

func TestDiscoveryCache_IsPerSnapshot(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	for range 2 {
		require.Equal(t, []string{"a", "b"}, s.part(t, "?namespace=default"))
		require.Equal(t, []string{"a"}, s.part(t, "?namespace=default&limit=1"))
	}
	delete(s.fleet.proxies, "default/a")
	s.server.Refresh(t.Context())
	require.Equal(t, []string{"b"}, s.part(t, "?namespace=default"))
	require.Equal(t, []string{"b"}, s.part(t, "?namespace=default&limit=1"))
}

func TestDiscoveryCache_DoesNotHideNewBan(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	require.Equal(t, []string{"v6", "a", "b"}, s.part(t, "?for=shop.example"))
	resp := s.do(t, "POST", "/v1/discovery/report",
		`{"proxy": "default/a", "domain": "shop.example", "kind": "banned"}`)
	require.Equal(t, 200, resp.Code, resp.Body)
	require.Equal(t, []string{"v6", "b"}, s.part(t, "?for=shop.example"))
}
