package kvm

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

// newRegionFixture returns hosts a and b in the region "home", and host c outside it.
func newRegionFixture() *fixture {
	f := newFixture("a", "b", "c")
	f.cfg.Hosts[0].Region, f.cfg.Hosts[1].Region = "home", "home"
	return f
}

func regionRequest(uid string) providers.CreateRequest {
	req := request(uid)
	req.Placement.Region = "home"
	return req
}

func hostOf(t *testing.T, id string) string {
	t.Helper()
	host, _, err := parseID(id)
	require.NoError(t, err)
	return host
}

func TestChoose_WeightsByAvailableMemory(t *testing.T) {
	t.Parallel()
	count := map[string]int{}
	candidates := []candidate{
		{&host{HostConfig: HostConfig{Name: "a"}}, capacity{memory: 30 << 30}},
		{&host{HostConfig: HostConfig{Name: "b"}}, capacity{memory: 10 << 30}},
		{&host{HostConfig: HostConfig{Name: "c"}}, capacity{}},
	}
	const names = 1000
	moved := 0
	for i := range names {
		name := providers.NameFromUID(fmt.Sprint(i))
		first := choose(name, candidates).host.Name
		require.Equal(t, first, choose(name, []candidate{candidates[2], candidates[1], candidates[0]}).host.Name,
			"in any order")
		count[first]++
		reduced := []candidate{candidates[0], candidates[1], candidates[2]}
		reduced[0].capacity.memory -= 1 << 30
		if choose(name, reduced).host.Name != first {
			moved++
		}
	}
	require.InDelta(t, 750, count["a"], 60, "host a has three quarters of the memory")
	require.Zero(t, count["c"])
	require.Less(t, moved, names/50, "a small change in memory must move few names")
}

func TestCreate_FindsExistingInstanceOnAnyHost(t *testing.T) {
	t.Parallel()
	f := newRegionFixture()
	p := f.open(t)
	hosts := map[string]bool{}
	for i := range 20 {
		req := regionRequest(fmt.Sprintf("spread-%d", i))
		id, err := p.Create(t.Context(), req)
		require.NoError(t, err)
		hosts[hostOf(t, id)] = true
		restore := f.hosts[hostOf(t, id)].exhaustMemory() // placement would now pick the other host
		again, err := p.Create(t.Context(), req)
		restore()
		require.NoError(t, err)
		require.Equal(t, id, again)
		found, err := p.Get(t.Context(), id)
		require.NoError(t, err)
		require.Equal(t, req.UID, found.UID)
	}
	require.Equal(t, map[string]bool{"a": true, "b": true}, hosts)
}

func TestCreate_SkipsFullHost(t *testing.T) {
	t.Parallel()
	f := newRegionFixture()
	f.hosts["a"].exhaustMemory()
	p := f.open(t)
	for i := range 5 {
		id, err := p.Create(t.Context(), regionRequest(fmt.Sprint(i)))
		require.NoError(t, err)
		require.Equal(t, "b", hostOf(t, id))
	}
	f.hosts["b"].exhaustMemory()
	_, err := p.Create(t.Context(), regionRequest("none"))
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "host a")
	require.ErrorContains(t, err, "host b")
}

// The unreachable host may have the instance, so creating one elsewhere could duplicate it.
func TestCreate_FailsWhileCandidateHostIsUnreachable(t *testing.T) {
	t.Parallel()
	f := newRegionFixture()
	p, req := f.open(t), regionRequest("doubtful")
	restore := f.hosts["a"].fail(conn.StageDial, conn.Unreachable)
	_, err := p.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrTransient)
	require.ErrorContains(t, err, "cannot check host a for an existing domain")
	require.Empty(t, f.resources(req.UID))
	restore()
	id, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	other := map[string]string{"a": "b", "b": "a"}[hostOf(t, id)]
	restore = f.hosts[other].fail(conn.StageDial, conn.Unreachable)
	defer restore()
	again, err := p.Create(t.Context(), req)
	require.NoError(t, err, "other hosts do not matter once the instance is found")
	require.Equal(t, id, again)
}

func TestCreate_ResolvesRaceAcrossHosts(t *testing.T) {
	t.Parallel()
	f := newRegionFixture()
	req := regionRequest("raced")
	for _, h := range f.hosts {
		var undo func()
		undo = h.intercept(func(rpc, _ string) error {
			if rpc == "DomainDefineXMLFlags" {
				undo()
				for name, other := range f.hosts {
					if other != h && name != "c" {
						other.defineDomain(t, req, func(meta *marks) { meta.Phase = phaseStarting })
					}
				}
			}
			return nil
		})
	}
	p := f.open(t)
	_, err := p.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrTransient)
	require.ErrorContains(t, err, "as well")
	f.intercept(nil)
	id, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	found, err := p.Get(t.Context(), id)
	require.NoError(t, err)
	require.Equal(t, providers.StateRunning, found.State)
	all, err := p.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 1)
}

func TestCreate_RejectsForeignDomainOnAnyHost(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"a", "b"} {
		f := newRegionFixture()
		req := regionRequest("taken")
		f.hosts[host].defineDomain(t, req, func(meta *marks) { meta.UID = "theirs" })
		_, err := f.open(t).Create(t.Context(), req)
		var foreign *providers.ForeignError
		require.ErrorAs(t, err, &foreign)
		require.Equal(t, "theirs", foreign.Found.UID)
	}
}

func TestRetiredHost_KeepsInstancesAndGetsNoNewOnes(t *testing.T) {
	t.Parallel()
	f := newRegionFixture()
	req := regionRequest("kept")
	f.hosts["b"].exhaustMemory()
	id, err := f.open(t).Create(t.Context(), req)
	require.NoError(t, err)
	require.Equal(t, "a", hostOf(t, id))
	f.hosts["b"].memoryFree = hostMemory
	f.cfg.Hosts[0].Retired = true
	p := f.open(t)
	again, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	require.Equal(t, id, again, "the existing instance must still be found")
	fresh, err := p.Create(t.Context(), regionRequest("fresh"))
	require.NoError(t, err)
	require.Equal(t, "b", hostOf(t, fresh))
	all, err := p.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.Equal(t, "true", p.Check(t.Context())[0].Details["retired"])
	require.NoError(t, p.Delete(t.Context(), id))

	f.cfg.Hosts[1].Retired = true
	_, err = f.open(t).Create(t.Context(), regionRequest("nowhere"))
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "retired")
}

func TestRemovedHost_ReportsLeftBehind(t *testing.T) {
	t.Parallel()
	f := newFixture("a", "b")
	req := request("stranded")
	req.Placement.Zone = "b"
	id, err := f.open(t).Create(t.Context(), req)
	require.NoError(t, err)
	removed := f.cfg.Hosts[1]
	f.cfg.Hosts = f.cfg.Hosts[:1]
	p := f.open(t)
	_, err = p.Get(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, `host "b" is not configured`)
	err = p.Delete(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrPermanent)
	var leftBehind *providers.LeftBehindError
	require.ErrorAs(t, err, &leftBehind)
	require.Equal(t, "host b", leftBehind.Place)
	require.NotEmpty(t, f.resources(req.UID))

	f.cfg.Hosts = append(f.cfg.Hosts, removed)
	all, err := f.open(t).ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 1, "restoring the host must list its instance again")
}

func TestCreate_RefreshesFullPool(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	p := f.open(t)
	f.hosts["a"].poolFree = 1
	_, err := p.Create(t.Context(), request("u"))
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	f.hosts["a"].poolFreed = 50 << 30
	_, err = p.Create(t.Context(), request("u"))
	require.NoError(t, err)
}

// While libvirt is creating a volume, lookup by name succeeds but lookup by path fails.
func TestCreate_RetriesWhileVolumeIsBeingCreated(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	p := f.open(t)
	var lookups atomic.Int32
	f.intercept(func(rpc, _ string) error {
		if rpc == "StorageVolGetPath" && lookups.Add(1) < 3 {
			return virError(libvirt.ErrNoStorageVol, "Storage volume not found: no storage vol with matching path")
		}
		return nil
	})
	_, err := p.Create(t.Context(), request("u"))
	require.NoError(t, err)
}

func TestCreate_AdoptsConcurrentCreate(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	p, other := f.open(t), f.open(t)
	var started atomic.Bool
	f.intercept(func(rpc, _ string) error {
		if rpc == "StorageVolCreateXML" && started.CompareAndSwap(false, true) {
			_, err := other.Create(t.Context(), request("u"))
			require.NoError(t, err)
		}
		return nil
	})
	_, err := p.Create(t.Context(), request("u"))
	require.NoError(t, err)
}
