package server_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func (s *fixture) listProviders(t *testing.T) (list v1.ProviderList) {
	t.Helper()
	resp := s.do(t, http.MethodGet, "/v1/providers", "")
	require.Equal(t, http.StatusOK, resp.Code)
	require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &list))
	return list
}

func TestProviders_CacheChecks(t *testing.T) {
	t.Parallel()
	s := newFixture()
	setReason := func(reason string) {
		s.fleet.set(func(f *fakeFleet) {
			f.checks = map[string]v1.ProviderCheck{"gcp": {
				Supported: true, CheckedAt: epoch, Targets: []v1.ProviderTarget{{Target: "a", Reason: reason}},
			}}
		})
	}
	reason := func() string { return s.listProviders(t).Items[0].Check.Targets[0].Reason }
	require.Nil(t, s.listProviders(t).Items[0].Check)
	require.Contains(t, s.listProviders(t).Checks.Error, "no successful run")
	s.fleet.set(func(f *fakeFleet) { f.firstCheck = epoch.Add(time.Minute) })
	s.clock.advance(5 * time.Second)
	require.Equal(t, v1.ProviderChecks{FirstAt: epoch.Add(time.Minute)}, s.listProviders(t).Checks, "not an error")
	s.fleet.set(func(f *fakeFleet) { f.firstCheck = time.Time{} })
	s.clock.advance(5 * time.Second)
	require.Zero(t, s.listProviders(t).Checks.FirstAt, "the first run failed")
	require.Contains(t, s.listProviders(t).Checks.Error, "no successful run")
	setReason("Timeout")
	s.clock.advance(5 * time.Second)
	require.Equal(t, "Timeout", reason())
	setReason("Reachable")
	s.clock.advance(4 * time.Second)
	require.Equal(t, "Timeout", reason(), "served from the cache")
	s.clock.advance(time.Second)
	require.Equal(t, "Reachable", reason())
	require.Equal(t, 5, s.fleet.checkCalls)

	s.fleet.set(func(f *fakeFleet) { f.fail = errors.New("connection refused") })
	s.clock.advance(time.Hour)
	list := s.listProviders(t)
	require.Equal(t, "Reachable", list.Items[0].Check.Targets[0].Reason, "the last result is retained")
	require.Equal(t, "connection refused", list.Checks.Error)
	require.Equal(t, epoch.Add(time.Minute), list.Checks.CheckedAt, "with its timestamp")
	s.fleet.set(func(f *fakeFleet) { f.fail = nil })
	s.clock.advance(5 * time.Second)
	require.Empty(t, s.listProviders(t).Checks.Error)
}

func TestProviders_ListedWhenFleetHangs(t *testing.T) {
	t.Parallel()
	s := newFixture()
	s.fleet.set(func(f *fakeFleet) { f.hang = true })
	list := s.listProviders(t)
	require.Len(t, list.Items, 2)
	require.Contains(t, list.Checks.Error, "deadline")
	require.LessOrEqual(t, s.fleet.lastTimeout, 2*time.Second)
}
