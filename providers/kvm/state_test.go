package kvm

import (
	"net/netip"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// capturedDomains holds states and addresses recorded from a real libvirt.
type capturedDomains struct {
	States []struct {
		Name          string
		State, Reason int32
		Address, Want string
	}
	Addresses []struct {
		Name, Want        string
		Lease, Agent, ARP addressResponse
	}
}

type addressResponse struct {
	Code       uint32
	Message    string
	Interfaces []struct {
		MAC       string
		Addresses []string
	}
}

const guestMAC = "52:54:00:aa:bb:cc"

// addressStub implements only DomainInterfaceAddresses.
type addressStub struct {
	domainAPI
	responses map[libvirt.DomainInterfaceAddressesSource]addressResponse
}

func (a addressStub) DomainInterfaceAddresses(_ libvirt.Domain, source, _ uint32) (
	all []libvirt.DomainInterface, err error,
) {
	resp := a.responses[libvirt.DomainInterfaceAddressesSource(source)]
	if resp.Code != 0 {
		return nil, libvirt.Error{Code: resp.Code, Message: resp.Message}
	}
	for _, i := range resp.Interfaces {
		iface := libvirt.DomainInterface{}
		if i.MAC != "" {
			iface.Hwaddr = libvirt.OptString{i.MAC}
		}
		for _, addr := range i.Addresses {
			iface.Addrs = append(iface.Addrs, libvirt.DomainIPAddr{Addr: addr})
		}
		all = append(all, iface)
	}
	return all, nil
}

func nicWith(macAndAddresses ...string) (s addressResponse) {
	s.Interfaces = append(s.Interfaces, struct {
		MAC       string
		Addresses []string
	}{macAndAddresses[0], macAndAddresses[1:]})
	return s
}

func findAddress(t *testing.T, allowed string, a addressStub) addressResult {
	t.Helper()
	f := addressFinder{nics: []nic{{guestMAC, defaultNetwork}}}
	if allowed != "" {
		f.allowed = netip.MustParsePrefix(allowed)
	}
	result, err := f.find(a, libvirt.Domain{}, func(addrs []netip.Addr) []netip.Addr { return addrs })
	require.NoError(t, err)
	return result
}

func addrString(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

func TestAddressFinder_CapturedResponses(t *testing.T) {
	t.Parallel()
	var captured capturedDomains
	loadTestdata(t, "domains.json", &captured)
	for _, c := range captured.Addresses {
		result := findAddress(t, "", addressStub{responses: map[libvirt.DomainInterfaceAddressesSource]addressResponse{
			libvirt.DomainInterfaceAddressesSrcLease: c.Lease,
			libvirt.DomainInterfaceAddressesSrcAgent: c.Agent,
			libvirt.DomainInterfaceAddressesSrcArp:   c.ARP,
		}})
		require.Equal(t, c.Want, addrString(result.addr), c.Name)
		require.Equal(t, c.Want == "", result.reason != "", "%s: a missing address needs a reason", c.Name)
	}
}

func TestAddressFinder_Selection(t *testing.T) {
	t.Parallel()
	const lease, agent, arp = libvirt.DomainInterfaceAddressesSrcLease, libvirt.DomainInterfaceAddressesSrcAgent,
		libvirt.DomainInterfaceAddressesSrcArp
	type responses = map[libvirt.DomainInterfaceAddressesSource]addressResponse
	for name, c := range map[string]struct {
		responses responses
		allowed   string
		want      string
	}{
		"prefers lease": {
			responses{lease: nicWith(guestMAC, "192.0.2.7"), agent: nicWith(guestMAC, "192.0.2.8")}, "", "192.0.2.7",
		},
		"prefers agent to ARP": {
			responses{agent: nicWith(guestMAC, "192.0.2.8"), arp: nicWith(guestMAC, "192.0.2.9")}, "", "192.0.2.8",
		},
		"falls back to ARP": {responses{arp: nicWith("52:54:00:AA:BB:CC", "192.0.2.9")}, "", "192.0.2.9"},
		"agent confirms one of two leases": {
			responses{lease: nicWith(guestMAC, "192.0.2.6", "192.0.2.7"), agent: nicWith(guestMAC, "192.0.2.7")},
			"",
			"192.0.2.7",
		},
		"intersects ambiguous sources": {
			responses{lease: nicWith(guestMAC, "192.0.2.6", "192.0.2.7"), agent: nicWith(guestMAC, "192.0.2.8", "192.0.2.7")},
			"",
			"192.0.2.7",
		},
		"picks first if unconfirmed": {responses{arp: nicWith(guestMAC, "192.0.2.6", "192.0.2.7")}, "", "192.0.2.6"},
		"ignores other NIC": {
			responses{agent: nicWith("02:42:ac:11:00:02", "172.17.0.1"), arp: nicWith(guestMAC, "192.0.2.9")}, "", "192.0.2.9",
		},
		"ignores previous MAC":      {responses{lease: nicWith("52:54:00:00:00:01", "192.0.2.7")}, "", ""},
		"ignores NIC without MAC":   {responses{agent: nicWith("", "192.0.2.7")}, "", ""},
		"ignores loopback":          {responses{agent: nicWith(guestMAC, "127.0.0.1")}, "", ""},
		"ignores link-local":        {responses{agent: nicWith(guestMAC, "169.254.7.7", "fe80::1")}, "", ""},
		"ignores unspecified":       {responses{agent: nicWith(guestMAC, "0.0.0.0")}, "", ""},
		"ignores multicast":         {responses{agent: nicWith(guestMAC, "224.0.0.1")}, "", ""},
		"ignores IPv6":              {responses{agent: nicWith(guestMAC, "2001:db8::7")}, "", ""},
		"ignores malformed address": {responses{agent: nicWith(guestMAC, "dhcp", "")}, "", ""},
		"ignores address out of range": {
			responses{agent: nicWith(guestMAC, "198.51.100.7", "192.0.2.7")}, "192.0.2.0/24", "192.0.2.7",
		},
	} {
		require.Equal(t, c.want, addrString(findAddress(t, c.allowed, addressStub{responses: c.responses}).addr), name)
	}
}

func TestNewestLease_PicksLatestExpiry(t *testing.T) {
	t.Parallel()
	old, now := netip.MustParseAddr("192.0.2.6"), netip.MustParseAddr("192.0.2.7")
	leases := []libvirt.NetworkDhcpLease{
		{Ipaddr: old.String(), Expirytime: 100},
		{Ipaddr: now.String(), Expirytime: 200},
		{Ipaddr: "192.0.2.99", Expirytime: 300}, // another NIC
	}
	require.Equal(t, []netip.Addr{now}, newestLease(leases, []netip.Addr{old, now}))
	require.Equal(t, []netip.Addr{old, now}, newestLease(nil, []netip.Addr{old, now}), "no leases")
}

func TestStatus_CapturedStates(t *testing.T) {
	t.Parallel()
	var captured capturedDomains
	loadTestdata(t, "domains.json", &captured)
	now := time.Now()
	recent := marks{Phase: phaseStarting, StartingAt: now.Add(-20 * time.Second).Format(time.RFC3339Nano)}
	for _, c := range captured.States {
		v := domainStatus{c.State, c.Reason, recent, now}.toInstanceStatus()
		state := v.state
		if v.running && c.Address == "" {
			state = providers.StateProvisioning // as readStatus does
		}
		require.Equal(t, providers.State(c.Want), state, c.Name)
		require.Equal(t, v.state == providers.StateRunning, v.reason == "", "%s: only Running has no reason", c.Name)
	}
}

func TestStatus_UsesPhaseWhenShutoffReasonIsUnknown(t *testing.T) {
	t.Parallel()
	now := time.Now()
	ago := func(age time.Duration) string { return now.Add(-age).Format(time.RFC3339Nano) }
	off := func(m marks) instanceStatus {
		return domainStatus{int32(libvirt.DomainShutoff), int32(libvirt.DomainShutoffUnknown), m, now}.toInstanceStatus()
	}
	require.Equal(t, providers.StateProvisioning, off(marks{Phase: phaseStarting, CreatedAt: ago(time.Second)}).state)
	require.Equal(t, providers.StateProvisioning, off(marks{
		Phase: phaseStarting, CreatedAt: ago(time.Hour), StartingAt: ago(time.Second),
	}).state, "retried create")
	require.Equal(t, providers.StateStopped, off(marks{Phase: phaseStarting, CreatedAt: ago(startWindow)}).state)
	require.Equal(t, providers.StateStopped, off(marks{Phase: phaseStarted, CreatedAt: ago(time.Second)}).state)
	require.Equal(t, providers.StateStopped, off(marks{}).state, "unmarked domain")
}

func TestStatus_Reasons(t *testing.T) {
	t.Parallel()
	for reason, c := range map[string]struct {
		state  libvirt.DomainState
		reason int32
		want   providers.State
	}{
		"full":                 {libvirt.DomainPaused, int32(libvirt.DomainPausedIoerror), providers.StateStopped},
		"being started":        {libvirt.DomainPaused, int32(libvirt.DomainPausedStartingUp), providers.StateProvisioning},
		"for a migration":      {libvirt.DomainPaused, int32(libvirt.DomainPausedMigration), providers.StateProvisioning},
		"QEMU process":         {libvirt.DomainShutoff, int32(libvirt.DomainShutoffCrashed), providers.StateStopped},
		"failed to start":      {libvirt.DomainShutoff, int32(libvirt.DomainShutoffFailed), providers.StateStopped},
		"saved":                {libvirt.DomainShutoff, int32(libvirt.DomainShutoffSaved), providers.StateStopped},
		"crashed":              {libvirt.DomainCrashed, int32(libvirt.DomainCrashedPanicked), providers.StateStopped},
		"suspended":            {libvirt.DomainPmsuspended, 1, providers.StateStopped},
		"state 5, reason 99":   {libvirt.DomainShutoff, 99, providers.StateStopped},
		"state 3, reason 99":   {libvirt.DomainPaused, 99, providers.StateStopped},
		"state 42, reason 7":   {42, 7, providers.StateStopped},
		"reports no state yet": {libvirt.DomainNostate, 0, providers.StateProvisioning},
		"guest is shutting":    {libvirt.DomainShutdown, 1, providers.StateStopped},
		"by an administrator":  {libvirt.DomainPaused, int32(libvirt.DomainPausedUser), providers.StateStopped},
		"migrated to another":  {libvirt.DomainShutoff, int32(libvirt.DomainShutoffMigrated), providers.StateStopped},
		"libvirtd restart":     {libvirt.DomainShutoff, int32(libvirt.DomainShutoffDaemon), providers.StateStopped},
	} {
		v := domainStatus{int32(c.state), c.reason, marks{Phase: phaseStarted}, time.Now()}.toInstanceStatus()
		require.Equal(t, c.want, v.state, reason)
		require.Contains(t, v.reason, reason)
	}
}
