package kvm

import (
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/digitalocean/go-libvirt"
)

func formatState(state, reason int32) string {
	return "state " + strconv.Itoa(int(state)) + ", reason " + strconv.Itoa(int(reason))
}

// addressSource is one of libvirt's methods for discovering a guest's addresses.
type addressSource struct {
	name string
	id   libvirt.DomainInterfaceAddressesSource
}

// addressSources returns the sources in order of preference. DHCP leases have an expiry time and
// the guest agent reports current state. The host's ARP table is last because it keeps stale
// entries.
func addressSources() []addressSource {
	return []addressSource{
		{"lease", libvirt.DomainInterfaceAddressesSrcLease},
		{"guest agent", libvirt.DomainInterfaceAddressesSrcAgent},
		{"ARP", libvirt.DomainInterfaceAddressesSrcArp},
	}
}

// nic is a domain's network interface.
type nic struct{ mac, network string }

// addressFinder discovers the address of one instance.
type addressFinder struct {
	nics    []nic
	allowed netip.Prefix // the zero Prefix allows all
}

// candidates returns the usable addresses on the domain's own NICs. It ignores IPv6, because a
// guest has an IPv6 address before DHCP assigns the address that clients will use.
func (f addressFinder) candidates(interfaces []libvirt.DomainInterface) (out []netip.Addr) {
	for _, i := range interfaces {
		if !f.matchesMAC(i) {
			continue
		}
		for _, a := range i.Addrs {
			addr, err := netip.ParseAddr(a.Addr)
			if err == nil && f.isUsable(addr) && !slices.Contains(out, addr) {
				out = append(out, addr)
			}
		}
	}
	return out
}

// matchesMAC reports whether i is one of the domain's NICs. The guest agent also lists loopback,
// bridge and tunnel interfaces inside the guest.
func (f addressFinder) matchesMAC(i libvirt.DomainInterface) bool {
	return len(i.Hwaddr) > 0 && slices.ContainsFunc(f.nics, func(n nic) bool {
		return strings.EqualFold(n.mac, i.Hwaddr[0])
	})
}

func (f addressFinder) isUsable(addr netip.Addr) bool {
	return addr.Is4() && addr.IsGlobalUnicast() && (!f.allowed.IsValid() || f.allowed.Contains(addr))
}

// addressResult holds an address, or the reason none is known yet.
type addressResult struct {
	addr   netip.Addr
	reason string
}

// find queries each source in turn. It skips sources that fail and returns an error only if the
// connection fails. If a source has several addresses, find prefers one that another source
// confirms, because leases and ARP entries can be stale.
func (f addressFinder) find(a domainAPI, dom libvirt.Domain, newest func([]netip.Addr) []netip.Addr) (
	addressResult, error,
) {
	var ambiguous []netip.Addr
	var reasons []string
	for _, s := range addressSources() {
		interfaces, err := a.DomainInterfaceAddresses(dom, uint32(s.id), 0) //nolint:gosec // 0 to 2
		if isConnFailure(err) {
			return addressResult{}, err
		}
		if err != nil {
			reasons = append(reasons, s.name+": "+sourceError(err))
			continue
		}

		addrs := f.candidates(interfaces)
		if len(addrs) > 1 && s.id == libvirt.DomainInterfaceAddressesSrcLease {
			addrs = newest(addrs)
		}
		if both := intersect(ambiguous, addrs); len(both) > 0 {
			addrs = both
		}
		switch len(addrs) {
		case 0:
			reasons = append(reasons, s.name+": none")
		case 1:
			return addressResult{addr: addrs[0]}, nil
		default:
			ambiguous = append(ambiguous, addrs...)
		}
	}

	if len(ambiguous) > 0 {
		return addressResult{addr: ambiguous[0]}, nil
	}
	return addressResult{reason: "running with no address yet (" + strings.Join(reasons, "; ") + ")"}, nil
}

func intersect(a, b []netip.Addr) (out []netip.Addr) {
	for _, addr := range b {
		if slices.Contains(a, addr) {
			out = append(out, addr)
		}
	}
	return out
}

// sourceError returns libvirt's message without wrapping, for display to users.
func sourceError(err error) string {
	if libvirtErr, ok := errors.AsType[libvirt.Error](err); ok {
		return libvirtErr.Message
	}
	return "not supported by this libvirt"
}

// newestLease narrows addrs to those whose lease expires last. An earlier boot may have left
// another lease for the same MAC.
func newestLease(leases []libvirt.NetworkDhcpLease, addrs []netip.Addr) []netip.Addr {
	var last int64
	var out []netip.Addr
	for _, l := range leases {
		addr, err := netip.ParseAddr(l.Ipaddr)
		if err != nil || !slices.Contains(addrs, addr) || l.Expirytime < last {
			continue
		}
		if l.Expirytime > last {
			last, out = l.Expirytime, nil
		}
		out = append(out, addr)
	}
	if len(out) == 0 {
		return addrs
	}
	return out
}
