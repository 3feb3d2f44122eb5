package hetzner_test

import (
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/hetzner"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/harness/twocopies"
)

const office = "198.51.100.0/24"

func newAutoFixture(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t, hcloudfake.Options{})
	f.configure(func(c *hetzner.Config) { c.SourceRanges = []string{"auto", office} })
	return f
}

func (f *fixture) learn(address string) { f.p.SourceRanges().Learn(netip.MustParseAddr(address)) }

// admitted returns the ranges of each firewall, by its provider and port.
func (f *fixture) admitted() map[string][]string {
	firewalls, err := f.console().Firewall.All(f.t.Context())
	require.NoError(f.t, err)
	all := map[string][]string{}
	for _, firewall := range firewalls {
		for _, rule := range firewall.Rules {
			key := firewall.Labels[providers.MarkPrefix+"provider"] + ":" + *rule.Port
			for _, source := range rule.SourceIPs {
				all[key] = append(all[key], source.String())
			}
		}
	}
	return all
}

var (
	atClient = map[string][]string{"hetzner:3128": {office, client + "/32"}}
	atOther  = map[string][]string{"hetzner:3128": {other + "/32", office}}
)

func TestAuto_ChangesNothingWhileTheAddressIsUnknown(t *testing.T) {
	t.Parallel()
	f := newAutoFixture(t)
	err := f.createError(request("a"))
	require.ErrorIs(t, err, providers.ErrTransient)
	require.ErrorIs(t, err, providers.ErrSourceRangesUnknown)
	require.Empty(t, f.Resources())
	f.learn(client)
	id := f.create(request("a"))

	f.p = f.open(installation)
	require.ErrorIs(t, f.createError(request("b")), providers.ErrSourceRangesUnknown)
	require.ErrorIs(t, f.p.SyncFirewall(t.Context()), providers.ErrSourceRangesUnknown)
	f.list()
	require.Equal(t, atClient, f.admitted())
	f.delete(id)
	f.list()
	require.Empty(t, f.Resources(), "down does not need the address")
}

func TestAuto_AnIPv6AddressDoesNotEmptyTheFirewall(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.configure(func(c *hetzner.Config) { c.SourceRanges = []string{"auto"} })
	f.learn(client)
	f.create(request("a"))
	f.learn("2001:db8::1")
	require.ErrorIs(t, f.p.SyncFirewall(t.Context()), providers.ErrSourceRangesUnknown)
	require.True(t, f.Admits("a", client, port))
}

func TestSyncFirewall_UpdatesEveryOwnFirewallAndCreatesNone(t *testing.T) {
	t.Parallel()
	f := newAutoFixture(t)
	f.learn(client)
	require.NoError(t, f.p.SyncFirewall(t.Context()))
	require.Empty(t, f.Resources())
	f.create(request("a"))
	unused := request("b")
	unused.Port = 8080
	f.delete(f.create(unused))
	f.cfg.SourceRanges = []string{"10.0.0.0/8"}
	_, err := f.openAs("second", installation).Create(t.Context(), request("c"))
	require.NoError(t, err)

	f.learn(other)
	require.NoError(t, f.p.SyncFirewall(t.Context()))
	require.Equal(t, map[string][]string{
		"hetzner:3128": {other + "/32", office}, "hetzner:8080": {other + "/32", office}, "second:3128": {"10.0.0.0/8"},
	}, f.admitted())
	f.sent()
	require.NoError(t, f.p.SyncFirewall(t.Context()))
	require.Equal(t, []string{"GET /v1/firewalls"}, f.sent())
}

func TestSyncFirewall_LeavesManualFirewallsAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.configure(func(c *hetzner.Config) { c.Firewall, c.Firewalls, c.SourceRanges = "manual", []string{"mine"}, nil })
	require.Nil(t, f.p.SourceRanges())
	require.NoError(t, f.p.SyncFirewall(t.Context()))
	require.Empty(t, f.sent())
}

func TestSyncFirewall_AFailureIsRepairedByTheNextCreateOrListing(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(*fixture){
		"create": func(f *fixture) { f.create(request("b")) }, "listing": func(f *fixture) { f.list() },
	} {
		f := newAutoFixture(t)
		f.learn(client)
		f.create(request("a"))
		f.learn(other)
		for _, fault := range []http.HandlerFunc{reply(http.StatusBadGateway, ""), reply(http.StatusOK, "{}")} {
			restore := f.Faults.Intercept(fault)
			require.Error(t, f.p.SyncFirewall(t.Context()), name)
			restore()
		}
		require.Equal(t, atClient, f.admitted(), name)
		next(f)
		require.Equal(t, atOther, f.admitted(), name)
	}
}

// The address changes while a request with the old one is on its way. A sync that did not wait
// for that request would be overwritten by it, or would miss the firewall that it creates.
func TestSyncFirewall_IsNotUndoneByARequestInFlight(t *testing.T) {
	t.Parallel()
	create, list := func(f *fixture) { f.create(request("b")) }, func(f *fixture) { f.list() }
	for name, tc := range map[string]struct {
		exists bool
		run    func(*fixture)
	}{"first create": {false, create}, "later create": {true, create}, "reconciliation": {true, list}} {
		f := newAutoFixture(t)
		if tc.exists {
			f.learn("192.0.2.200")
			f.create(request("a"))
		}
		f.learn(client)
		synced := make(chan error, 1)
		var held atomic.Bool
		f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/v1/firewalls") && !held.Swap(true) {
				f.learn(other)
				go func() { synced <- f.p.SyncFirewall(t.Context()) }()
				assert.Eventually(t, func() bool { return len(synced) > 0 || f.p.LookupIsAwaited() },
					time.Minute, time.Millisecond)
			}
			f.Faults.Next.ServeHTTP(w, r)
		})
		tc.run(f)
		require.True(t, held.Load(), name)
		require.NoError(t, <-synced, name)
		assert.Equal(t, atOther, f.admitted(), name)
	}
}

func TestAuto_SettlesWithAnotherCopy(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates a long time")
	}
	t.Parallel()
	f := newAutoFixture(t)
	f.learn(twocopies.First)
	f.create(request("a"))
	twocopies.Settle(t, f.open(installation), f.open(installation), f.clock.advance)
	require.ElementsMatch(t, []string{office, twocopies.First + "/32", twocopies.Second + "/32"},
		f.admitted()["hetzner:3128"])
}
