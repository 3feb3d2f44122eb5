package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func (s *fixture) discovery(t *testing.T) v1.Discovery {
	t.Helper()
	resp := s.do(t, "GET", "/v1/discovery", "")
	require.Equal(t, 200, resp.Code, resp.Body)
	var list v1.Discovery
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &list))
	return list
}

func TestDiscovery_StaleUntilRefreshSucceeds(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	require.False(t, s.discovery(t).Stale)

	s.clock.advance(5 * time.Second)
	s.fleet.fail = errors.New("unreachable")
	s.server.Refresh(t.Context())
	old := s.discovery(t)
	require.True(t, old.Stale)
	require.Len(t, old.Proxies, 3)
	require.Equal(t, epoch, old.GeneratedAt)

	s.clock.advance(5 * time.Second)
	s.fleet.fail = nil
	s.server.Refresh(t.Context())
	fresh := s.discovery(t)
	require.False(t, fresh.Stale)
	require.Equal(t, epoch.Add(10*time.Second), fresh.GeneratedAt)
}

func TestDiscovery_ReusesUnchangedRevision(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.fleet.revision = 1
	s.server.Refresh(t.Context())
	require.Len(t, s.discovery(t).Proxies, 3)
	s.fleet.proxies = nil
	s.clock.advance(5 * time.Second)
	s.fleet.fail = errors.New("unreachable")
	s.server.Refresh(t.Context())
	s.fleet.fail = nil
	s.server.Refresh(t.Context())
	same := s.discovery(t)
	require.Len(t, same.Proxies, 3, "an unchanged revision is not re-read")
	require.False(t, same.Stale)
	require.Equal(t, epoch.Add(5*time.Second), same.GeneratedAt)
	s.fleet.revision = 2
	s.server.Refresh(t.Context())
	require.Empty(t, s.discovery(t).Proxies)
}

func TestDiscovery_StaleWhenRefreshStalls(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	s.clock.advance(10 * time.Second)
	require.False(t, s.discovery(t).Stale)
	s.clock.advance(time.Nanosecond)
	require.True(t, s.discovery(t).Stale)
}

func TestDiscovery_UnavailableAfterOneMinute(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"/v1/discovery", "/v1/discovery?format=txt"} {
		s := newFixture(sampleProxies()...)
		require.Equal(t, 503, s.do(t, "GET", target, "").Code)
		s.server.Refresh(t.Context())
		s.clock.advance(time.Minute)
		s.fleet.fail = fleet.ErrUnavailable
		s.server.Refresh(t.Context())
		resp := s.do(t, "GET", target, "")
		require.Equal(t, 200, resp.Code)
		require.Equal(t, "60", resp.Header().Get("Age"))
		s.clock.advance(time.Nanosecond)
		resp = s.do(t, "GET", target, "", "If-None-Match", "*")
		require.Equal(t, "5", resp.Header().Get("Retry-After"))
		require.Equal(t, apiError{503, "discovery-unknown", "", ""}, parseError(t, resp))
		s.fleet.fail = nil
		s.server.Refresh(t.Context())
		require.Equal(t, 200, s.do(t, "GET", target, "").Code)
	}
}

func TestDiscovery_AgeIsNeverNegative(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	s.clock.advance(-time.Hour)
	require.Equal(t, "0", s.do(t, "GET", "/v1/discovery", "").Header().Get("Age"))
}

func TestDiscovery_NeverCallsFleet(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	for range 10 {
		s.discovery(t)
	}
	require.Equal(t, []string{""}, s.fleet.lists)
}

func TestDiscovery_NotModified(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"/v1/discovery", "/v1/discovery?format=txt"} {
		s := newFixture(sampleProxies()...)
		s.server.Refresh(t.Context())
		etag := s.do(t, "GET", target, "").Header().Get("ETag")
		require.Regexp(t, `^W/"[0-9a-f]{32}"$`, etag)

		s.clock.advance(5 * time.Second) // generatedAt does not affect the ETag
		s.server.Refresh(t.Context())
		for _, header := range []string{etag, strings.TrimPrefix(etag, "W/"), `"x", ` + etag, "*", `W/"x",` + etag + `,"y"`} {
			resp := s.do(t, "GET", target, "", "If-None-Match", header)
			require.Equal(t, 304, resp.Code, header)
			require.Empty(t, resp.Body.Bytes())
			require.Equal(t, etag, resp.Header().Get("ETag"))
			require.Equal(t, "0", resp.Header().Get("Age"))
		}
		require.Equal(t, 304, s.do(t, "GET", target, "", "If-None-Match", `"x"`, "If-None-Match", etag).Code)
		require.Equal(t, 200, s.do(t, "GET", target, "", "If-None-Match", `"x"`).Code)
		require.Equal(t, 200, s.do(t, "GET", target, "", "If-None-Match", "").Code)

		delete(s.fleet.proxies, "default/a")
		s.server.Refresh(t.Context())
		resp := s.do(t, "GET", target, "", "If-None-Match", etag)
		require.Equal(t, 200, resp.Code)
		require.NotEqual(t, etag, resp.Header().Get("ETag"))
	}
}

func TestDiscovery_StalenessChangesETag(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	etag := s.do(t, "GET", "/v1/discovery", "").Header().Get("ETag")
	s.fleet.fail = fleet.ErrUnavailable
	s.server.Refresh(t.Context())
	resp := s.do(t, "GET", "/v1/discovery", "", "If-None-Match", etag)
	require.Equal(t, 200, resp.Code)
	require.Contains(t, resp.Body.String(), `"stale":true`)
}

func TestDiscovery_StaleAfterRefreshTimeout(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	s.server.Refresh(t.Context())
	s.fleet.hang = true
	cancelled, cancel := context.WithCancel(t.Context())
	cancel() // stands in for the refresh timeout
	s.server.Refresh(cancelled)
	require.True(t, s.discovery(t).Stale)
	require.Contains(t, s.log.String(), "cannot refresh the proxy list")
}

func TestReadiness_RequiresOneRefresh(t *testing.T) {
	t.Parallel()
	s := newFixture()
	require.Equal(t, 503, s.do(t, "GET", "/readyz", "").Code)
	s.fleet.fail = fleet.ErrUnavailable
	s.server.Refresh(t.Context())
	require.Equal(t, 503, s.do(t, "GET", "/readyz", "").Code)
	s.fleet.fail = nil
	require.Equal(t, 503, s.do(t, "GET", "/readyz", "").Code, "a failed refresh does not count")
	s.server.Refresh(t.Context())
	require.Equal(t, 200, s.do(t, "GET", "/readyz?verbose", "").Code)
	s.clock.advance(time.Hour)
	require.Equal(t, 200, s.do(t, "GET", "/readyz", "").Code)
}
