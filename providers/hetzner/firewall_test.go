package hetzner_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

const other = "192.0.2.9"

func TestFirewall_OpensOnlyTheProxysPortToSourceRanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	b := request("b")
	b.Port = 8080
	f.create(request("a"))
	f.create(b)
	require.True(t, f.Admits("a", client, port))
	require.True(t, f.Admits("b", client, b.Port))
	require.False(t, f.Admits("a", other, port))
	require.False(t, f.Admits("a", client, b.Port))
	require.False(t, f.Admits("a", client, 22))
}

func TestFirewall_ChangedRangesReachRunningServers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.create(request("a"))
	f.cfg.SourceRanges = append(manyRanges(250), other+"/32", "2001:db8::/32")
	_, err := f.openAs("second", installation).ListByTag(t.Context())
	require.NoError(t, err)
	require.False(t, f.Admits("a", other, port), "another provider's ranges")

	f.p = f.open(installation)
	f.list()
	require.True(t, f.Admits("a", other, port))
	require.False(t, f.Admits("a", client, port))

	f.sent()
	f.list()
	require.Equal(t, []string{listServers}, f.sent())
	f.clock.advance(time.Minute)
	f.list()
	require.Equal(t, []string{listServers, "GET /v1/firewalls"}, f.sent())
}

func TestFirewall_ManualUsesOnlyTheNamedOnes(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.cfg.Firewall, f.cfg.Firewalls, f.cfg.SourceRanges = "manual", []string{"mine"}, nil
	f.p = f.open(installation)
	require.ErrorContains(t, f.createError(request("a")),
		`Permanent: firewalls[0]: the project has no firewall named "mine"`)
	mine, _, err := f.console().Firewall.Create(t.Context(), hcloud.FirewallCreateOpts{Name: "mine"})
	require.NoError(t, err)
	id := f.create(request("a"))
	require.Len(t, f.Spec("a").Firewalls, 1)
	require.Equal(t, mine.Firewall.ID, f.Spec("a").Firewalls[0].ID)
	f.delete(id)
	f.list()
	require.Equal(t, []string{"firewall mine"}, f.Resources())
}

func TestFirewall_NeverUsesAForeignOne(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	_, _, err := f.console().Firewall.Create(t.Context(),
		hcloud.FirewallCreateOpts{Name: "egressfleet-hetzner-3128-8111a098"})
	require.NoError(t, err)
	err = f.createError(request("a"))
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "is not this installation's")
}

func TestCleanup_RemovesEverythingAfterTheLastServer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{DetachTime: 5 * time.Second})
	a, b := f.create(request("a")), f.create(request("b"))
	f.delete(a)
	f.clock.advance(time.Minute)
	f.list()
	require.Len(t, f.Resources(), 4, "a server, its Primary IP, the firewall and the key")
	f.delete(b)
	f.list()
	require.Len(t, f.Resources(), 2, "the Primary IP and the firewall are still attached")
	f.clock.advance(5 * time.Second)
	_, err := f.open("elsewhere").ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, f.Resources(), 1)
	f.list()
	require.Empty(t, f.Resources())
}

// beforeCreate calls do before the API receives each of the next n requests to create a server.
func (f *fixture) beforeCreate(n int32, do func()) {
	var seen atomic.Int32
	f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		if isCreate(r) && seen.Add(1) <= n {
			do()
		}
		f.Faults.Next.ServeHTTP(w, r)
	})
}

func TestCleanup_IsSafeDuringACreate(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		sameWorker bool
		cleanups   int32
		want       providers.Class
	}{
		"same worker":         {true, 2, ""},
		"other worker":        {false, 1, ""},
		"other worker, twice": {false, 2, providers.ErrTransient},
	} {
		f := newFixture(t, hcloudfake.Options{})
		cleaner := f.p
		if !tc.sameWorker {
			cleaner = f.open(installation)
		}
		f.beforeCreate(tc.cleanups, func() {
			_, err := cleaner.ListByTag(t.Context())
			assert.NoError(t, err)
		})
		require.Equal(t, tc.want, providers.ClassOf(f.createError(request("a"))), name)
		f.create(request("a"))
		require.True(t, f.Admits("a", client, port), name)
		require.False(t, f.Admits("a", other, port), name)
		require.Zero(t, f.PasswordMails(), name)
	}
}

func TestCreate_SharesWhatAnotherWorkerJustCreated(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/v1/ssh_keys", "/v1/firewalls"} {
		f := newFixture(t, hcloudfake.Options{})
		rival := f.open(installation)
		var raced atomic.Bool
		f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost && r.URL.Path == path && !raced.Swap(true) {
				_, err := rival.Create(t.Context(), request("b"))
				assert.NoError(t, err)
			}
			f.Faults.Next.ServeHTTP(w, r)
		})
		f.create(request("a"))
		require.Equal(t, f.Spec("b").Firewalls, f.Spec("a").Firewalls, path)
		require.Equal(t, f.Spec("b").SSHKeys, f.Spec("a").SSHKeys, path)
	}
}
