package kvm

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

func mustCreate(t *testing.T, p providers.Provider, uid string) string {
	t.Helper()
	id, err := p.Create(t.Context(), request(uid))
	require.NoError(t, err)
	return id
}

func TestInventory_OmitsUnreadableDomain(t *testing.T) {
	t.Parallel()
	for name, err := range map[string]error{
		"libvirt error": virError(libvirt.ErrInternalError, "internal error: monitor"),
		"timeout":       &conn.Error{Host: "a", Stage: conn.StageRPC, Reason: conn.Timeout, Err: errors.New("x")},
	} {
		f := newFixture("a")
		p := f.open(t)
		good, bad := mustCreate(t, p, "good"), mustCreate(t, p, "bad")
		f.intercept(func(rpc, subject string) error {
			if rpc == "DomainGetXMLDesc" && subject == providers.NameFromUID("bad") {
				return err
			}
			return nil
		})
		inventory, err := p.Inventory(t.Context())
		require.NoError(t, err, name)
		require.Equal(t, []string{bad}, inventory.Omitted, name)
		require.Len(t, inventory.Instances, 1, name)
		require.Equal(t, good, inventory.Instances[0].ID, name)
		require.Empty(t, inventory.Leftovers, "%s: volumes of an omitted domain are not leftovers", name)
	}
}

func TestInventory_OmitsHostThatDisconnects(t *testing.T) {
	t.Parallel()
	f := newFixture("a", "b")
	p := f.open(t)
	for _, uid := range []string{"1", "2", "3", "4", "5", "6"} {
		mustCreate(t, p, uid)
	}
	f.hosts["a"].intercept(func(rpc, _ string) error {
		if rpc == "DomainGetXMLDesc" {
			return &conn.Error{Host: "a", Stage: conn.StageRPC, Reason: conn.ConnectionLost, Err: libvirt.ErrInterrupted}
		}
		return nil
	})
	inventory, err := p.Inventory(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{location("a")}, inventory.Omitted)
	for _, i := range inventory.Instances {
		require.Equal(t, "b", hostOf(t, i.ID))
	}
}

func TestInventory_IgnoresDomainDeletedDuringListing(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	p := f.open(t)
	mustCreate(t, p, "gone")
	f.intercept(func(rpc, _ string) error {
		if rpc == "DomainGetState" {
			return virError(libvirt.ErrNoDomain, "Domain not found")
		}
		return nil
	})
	inventory, err := p.Inventory(t.Context())
	require.NoError(t, err)
	require.Empty(t, inventory.Instances)
	require.Empty(t, inventory.Omitted)
}

func TestInventory_ReportsOnlyOldOwnedVolumes(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	h, req := f.hosts["a"], request("young")
	h.addOrphanVolumes(t, req)
	p := f.open(t)
	leftovers := func() int {
		inventory, err := p.Inventory(t.Context())
		require.NoError(t, err)
		return len(inventory.Leftovers)
	}
	require.Equal(t, 1, leftovers())
	h.setModTime(h.volumes[overlayName(req.Name)], time.Now().Add(-startWindow/2)) // reused by a new Create
	require.Zero(t, leftovers())
	stopped, err := p.Inventory(upkeep.Stopped(t.Context()))
	require.NoError(t, err)
	require.Len(t, stopped.Leftovers, 1, "a teardown sees it at once")
	h.ageVolumes(time.Hour)
	require.Equal(t, 1, leftovers())
	foreign := request("theirs")
	foreign.Installation = "elsewhere"
	h.addOrphanVolumes(t, foreign)
	h.putVolume("unmarked.qcow2", 1)
	mustCreate(t, p, "lives")
	h.ageVolumes(time.Hour)
	require.Equal(t, 1, leftovers(), "foreign and unmarked volumes are not leftovers")
}

func TestGet_ToleratesAddressErrorsButNotConnectionErrors(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	p := f.open(t)
	id := mustCreate(t, p, "addressless")
	fail := func(err error) {
		f.intercept(func(rpc, _ string) error {
			if rpc == "DomainInterfaceAddresses" {
				return err
			}
			return nil
		})
	}
	for _, err := range []error{
		virError(libvirt.ErrInternalError, "internal error: wrong nlmsg len"), libvirt.ErrUnsupported,
		virError(libvirt.ErrOperationInvalid, "Requested operation is not valid: domain is not running"),
		virError(libvirt.ErrArgumentUnsupported, "argument unsupported: QEMU guest agent is not configured"),
	} {
		fail(err)
		found, err := p.Get(t.Context(), id)
		require.NoError(t, err)
		require.Equal(t, providers.StateProvisioning, found.State)
		require.Empty(t, found.IP)
		require.Contains(t, found.Reason, "no address yet (lease: ")
	}
	fail(libvirt.ErrInterrupted)
	_, err := p.Get(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrTransient)
}

func TestGet_ReportsThePlaceOfTheHost(t *testing.T) {
	t.Parallel()
	for zone, want := range map[string]string{"rack": "rack", "": "a"} {
		p := newFixture("a").open(t)
		p.hosts[0].Region = "home"
		p.hosts[0].Zone = zone
		found, err := p.Get(t.Context(), mustCreate(t, p, "placed"))
		require.NoError(t, err)
		require.Equal(t, "home", found.Region)
		require.Equal(t, want, found.Zone)
	}
}

func TestCeiling_CountsTheInstanceOfARemovedHost(t *testing.T) {
	t.Parallel()
	f := newFixture("a", "b")
	req := request("stranded")
	req.Placement.Zone = "b"
	id, err := f.open(t).Create(t.Context(), req)
	require.NoError(t, err)

	f.cfg.Hosts = f.cfg.Hosts[:1]
	limit := ceiling.Attach(f.open(t), "edited", 1, ceiling.NewLedger("", "edited", false))
	limit.CountHeld(func(context.Context, string) ([]providers.Instance, error) {
		return []providers.Instance{{ID: id, UID: req.UID}}, nil
	})
	_, err = limit.Create(t.Context(), request("next"))
	require.ErrorAs(t, err, new(*ceiling.ReachedError))
}
