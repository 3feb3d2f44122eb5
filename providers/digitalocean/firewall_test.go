package digitalocean_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/digitalocean/godo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/twocopies"
)

const stranger = "203.0.113.8"

func (f *fixture) firewall() godo.Firewall {
	all, _, err := f.console().Firewalls.List(f.t.Context(), nil)
	require.NoError(f.t, err)
	require.Len(f.t, all, 1)
	return all[0]
}

func TestGet_IsNotRunningWhileTheDropletIsOpen(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slow)
	id := f.create(request(name))
	f.clock.advance(slow.BootTime)
	require.Len(t, f.Running(), 1)
	require.True(t, f.Admits(name, stranger, port))
	assert.Equal(t, providers.StateProvisioning, f.get(id).State)
	f.running(id)
	assert.False(t, f.Admits(name, stranger, port))
}

func TestFirewall_IsRestored(t *testing.T) {
	t.Parallel()
	for damage, do := range map[string]func(*fixture, godo.Firewall) error{
		"deleted": func(f *fixture, w godo.Firewall) error {
			_, err := f.console().Firewalls.Delete(t.Context(), w.ID)
			return err
		},
		"opened": func(f *fixture, w godo.Firewall) error {
			w.InboundRules[0].Sources.Addresses = []string{"0.0.0.0/0"}
			_, _, err := f.console().Firewalls.Update(t.Context(), w.ID,
				&godo.FirewallRequest{Name: w.Name, Tags: w.Tags, InboundRules: w.InboundRules, OutboundRules: w.OutboundRules})
			return err
		},
	} {
		f := newFixture(t, dofake.Options{})
		f.running(f.create(request(name)))
		require.NoError(t, do(f, f.firewall()))
		require.True(t, f.Admits(name, stranger, port), damage)
		f.list()
		assert.False(t, f.Admits(name, stranger, port), damage)
		writes := f.writes.Load()
		f.listFor(4 * time.Minute)
		assert.Equal(t, writes, f.writes.Load(), "a correct firewall is left alone")
	}
}

func TestGet_RestoresADeletedFirewallWithoutLosingTheDroplet(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slow)
	id := f.create(request(name))
	f.clock.advance(time.Hour)
	_, err := f.console().Firewalls.Delete(t.Context(), f.firewall().ID)
	require.NoError(t, err)
	assert.Equal(t, providers.StateProvisioning, f.get(id).State)
	assert.Equal(t, providers.StateProvisioning, f.get(id).State, "until it applies")
	f.running(id)
	assert.False(t, f.Admits(name, stranger, port))
}

func TestGet_StopsADropletThatNoFirewallSelects(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	id := f.create(request(name))
	f.running(id)
	f.clock.advance(2 * time.Minute)
	_, err := f.console().Tags.Delete(t.Context(), f.firewall().Name)
	require.NoError(t, err)
	inst := f.get(id)
	assert.Equal(t, providers.StateStopped, inst.State)
	assert.Contains(t, inst.Reason, "no firewall")
}

func TestSyncFirewall_FollowsThisMachinesAddress(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slow)
	f.configure(func(c *digitalocean.Config) { c.SourceRanges = []string{"auto"} })
	require.ErrorIs(t, f.createError(request(name)), providers.ErrSourceRangesUnknown)
	require.ErrorIs(t, f.p.SyncFirewall(t.Context()), providers.ErrSourceRangesUnknown)
	require.Empty(t, f.Resources())

	f.p.SourceRanges().Learn(netip.MustParseAddr(client))
	id := f.create(request(name))
	f.clock.advance(time.Hour)
	f.p.SourceRanges().Learn(netip.MustParseAddr(stranger))
	require.NoError(t, f.p.SyncFirewall(t.Context()))
	assert.Equal(t, providers.StateRunning, f.get(id).State, "while the change is pending")
	f.clock.advance(slow.FirewallDelay)
	assert.True(t, f.Admits(name, stranger, port))
	assert.False(t, f.Admits(name, client, port))
}

func TestFirewall_ManualUsesTheTeamsOwn(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.PlantTags("web")
	_, _, err := f.console().Firewalls.Create(t.Context(), &godo.FirewallRequest{
		Name: "web", Tags: []string{"web"},
		InboundRules: []godo.InboundRule{
			{Protocol: "tcp", PortRange: "3128", Sources: &godo.Sources{Addresses: []string{stranger}}},
		},
	})
	require.NoError(t, err)
	f.configure(func(c *digitalocean.Config) {
		c.Firewall, c.SourceRanges, c.FirewallTags = "manual", nil, []string{"web"}
	})
	id := f.create(request(name))
	f.running(id)
	assert.False(t, f.Admits(name, client, port))
	f.delete(id)
	f.list()
	assert.ElementsMatch(t, []string{"tag web", "firewall web"}, f.Resources())
}

func TestFirewall_AllowsAllPortsWithoutSayingZero(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{RefuseZeroPorts: true})
	f.running(f.create(request(name)))
	for _, protocol := range []string{"tcp", "udp"} {
		assert.True(t, f.Reaches(name, protocol, stranger, 1), protocol)
		assert.True(t, f.Reaches(name, protocol, stranger, 65535), protocol)
	}
}

func TestSyncFirewall_SettlesWithAnotherCopy(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates a long time")
	}
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.configure(func(c *digitalocean.Config) { c.SourceRanges = []string{"auto"} })
	f.p.SourceRanges().Learn(netip.MustParseAddr(twocopies.First))
	f.create(request(name))
	twocopies.Settle(t, f.open(installation), f.open(installation), f.clock.advance)
	assert.True(t, f.Admits(name, twocopies.First, port))
	assert.True(t, f.Admits(name, twocopies.Second, port))
}
