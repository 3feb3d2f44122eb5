package gcp_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
)

func managedFirewall(cfg *gcp.Config) {
	cfg.Firewall, cfg.SourceRanges = "managed", []string{"203.0.113.0/24", "198.51.100.7/32"}
}

func (f *fixture) ports() (ports []string) {
	for _, rule := range f.cloud.Firewalls() {
		for _, allowed := range rule.GetAllowed() {
			ports = append(ports, allowed.GetPorts()...)
		}
	}
	return ports
}

func TestFirewall_CreatedWithFirstInstanceDeletedWithLast(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	other := func(r *providers.CreateRequest) { r.Port = 8080 }
	first, second := f.create(request()), f.create(request(other))
	require.Len(t, f.cloud.Firewalls(), 1, "one rule per provider")
	rule := f.cloud.Firewalls()[0]
	require.Equal(t, []string{"3128", "8080"}, f.ports())
	require.Equal(t, f.cfg.SourceRanges, rule.GetSourceRanges())
	require.Equal(t, []string{"egress-proxy"}, rule.GetTargetTags())
	require.Equal(t, "egressfleet-test-gcp-test", rule.GetName())
	require.NoError(t, f.Delete(t.Context(), first))
	f.waitGone(first)
	require.Len(t, f.cloud.Firewalls(), 1, "the second instance still needs the rule")
	require.NoError(t, f.Delete(t.Context(), second))
	f.waitGone(second)
	require.Eventually(t, func() bool { return len(f.cloud.Firewalls()) == 0 }, waitTimeout, tick)
}

func TestFirewall_ConcurrentCreatesOpenAllPorts(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	errs := make(chan error, 6)
	var want []string
	for n := range cap(errs) {
		want = append(want, fmt.Sprint(3000+n))
		go func() {
			_, err := f.Create(f.Context(), request(func(r *providers.CreateRequest) { r.Port = 3000 + n }))
			errs <- err
		}()
	}
	for range cap(errs) {
		require.NoError(t, <-errs)
	}
	_, err := f.ListByTag(t.Context()) // restores ports lost to concurrent writes
	require.NoError(t, err)
	require.Subset(t, f.ports(), want)
}

func TestFirewall_ClosesUnusedPortAfterGrace(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	remaining, deleted := f.create(request()), f.create(request(func(r *providers.CreateRequest) { r.Port = 8080 }))
	require.NoError(t, f.Delete(t.Context(), deleted))
	f.waitGone(deleted)
	_, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"3128", "8080"}, f.ports(), "still within the grace period")
	gcp.SetClock(f.Provider, func() time.Time { return time.Now().Add(11 * time.Minute) })
	_, err = f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"3128"}, f.ports())
	f.waitRunning(remaining)
}

func TestFirewall_UpdatesSourceRanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	f.create(request())
	f.cfg.SourceRanges = []string{"192.0.2.0/24"}
	_, err := f.reopen(installation).ListByTag(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"192.0.2.0/24"}, f.cloud.Firewalls()[0].GetSourceRanges())
}

func TestFirewall_KeepsForeignRule(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	id := f.create(request())
	require.NoError(t, f.Delete(t.Context(), id))
	f.waitGone(id)
	require.Eventually(t, func() bool { return len(f.cloud.Firewalls()) == 0 }, waitTimeout, tick)
	require.Equal(t, http.StatusOK, f.post("/compute/v1/projects/"+project+"/global/firewalls",
		`{"name": "egressfleet-test-gcp-test", "allowed": [{"IPProtocol": "tcp", "ports": ["22"]}]}`))
	req := request()
	_, err := f.Create(t.Context(), req)
	require.Equal(t, providers.ErrPermanent, providers.ClassOf(err))
	require.ErrorContains(t, err, "egressfleet-test-gcp-test")
	require.Equal(t, []string{"22"}, f.ports())
	require.Empty(t, f.instanceZones(req.Name), "no unreachable instance may be created")
}

func (f *fixture) post(path, body string) int {
	f.Helper()
	recorder := httptest.NewRecorder()
	f.cloud.ServeHTTP(recorder, httptest.NewRequest(http.MethodPost, path, strings.NewReader(body)))
	return recorder.Code
}

func TestFirewall_FailurePreventsInsert(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	defer f.cloud.Forbid("compute.firewalls.create")()
	_, err := f.Create(t.Context(), request())
	require.Equal(t, providers.ErrPermanent, providers.ClassOf(err))
	require.ErrorContains(t, err, "firewall")
	require.Zero(t, f.cloud.Count("instances.insert"))
}

func TestFirewall_ManualMakesNoCalls(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	require.NoError(t, f.Delete(t.Context(), id))
	f.waitGone(id)
	for _, call := range f.cloud.Calls() {
		require.NotContains(t, call.Method, "firewalls")
	}
}
