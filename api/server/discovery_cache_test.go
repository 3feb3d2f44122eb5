package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDiscoveryCache_IsPerToken(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	for range 2 {
		require.Equal(t, []string{"v6", "a", "b"}, s.names(t, "/v1/discovery?healthy=true", authAs("admin")...))
		require.Equal(t, []string{"v6"}, s.names(t, "/v1/discovery?healthy=true", authAs("crawl-only")...))
		require.Empty(t, s.names(t, "/v1/discovery?healthy=true", authAs("gold-only")...))
		require.Equal(t, []string{"v6", "a", "b"}, s.names(t, "/v1/discovery?healthy=true", authAs("crawler")...))
	}
}

func TestDiscoveryCache_IsPerSnapshot(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	for range 2 {
		require.Equal(t, []string{"a", "b"}, s.names(t, "/v1/discovery?namespace=default"))
		require.Equal(t, []string{"a"}, s.names(t, "/v1/discovery?namespace=default&limit=1"))
	}
	delete(s.fleet.proxies, "default/a")
	s.server.Refresh(t.Context())
	require.Equal(t, []string{"b"}, s.names(t, "/v1/discovery?namespace=default"))
	require.Equal(t, []string{"b"}, s.names(t, "/v1/discovery?namespace=default&limit=1"))
}

func TestDiscoveryCache_DoesNotHideNewBan(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	require.Equal(t, []string{"v6", "a", "b"}, s.names(t, "/v1/discovery?for=shop.example"))
	resp := s.do(t, "POST", "/v1/discovery/report",
		`{"proxy": "default/a", "domain": "shop.example", "kind": "banned"}`)
	require.Equal(t, 200, resp.Code, resp.Body)
	require.Equal(t, []string{"v6", "b"}, s.names(t, "/v1/discovery?for=shop.example"))
}
