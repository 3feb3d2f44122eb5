package clientenv

import (
	"context"
	"net/netip"
	"slices"
	"time"
)

const lookupTimeout = 5 * time.Second

// Addresses tells whether an address belongs to a NoProxy. It is not safe for concurrent use.
type Addresses struct {
	List NoProxy
	// Lookup returns the addresses of a name.
	Lookup func(ctx context.Context, name string) ([]netip.Addr, error)

	found map[Exemption]bool // every answer so far, because a service may give other addresses each time
}

// Has looks the list's domains up, unless it knows the address already. It cannot look up their subdomains.
func (a *Addresses) Has(ctx context.Context, address netip.AddrPort) bool {
	wanted := exemptionOf(address.Addr(), address.Port())
	isFound := func() bool { return a.found[wanted] || a.found[exemptionOf(address.Addr(), 0)] }
	if a.List.includes(wanted) || isFound() {
		return true
	}
	if a.found == nil {
		a.found = map[Exemption]bool{}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, e := range a.List {
		if e.Domain == "" {
			continue
		}
		ips, _ := a.Lookup(ctx, e.Domain) // a domain need not have an address itself
		for _, ip := range ips {
			a.found[exemptionOf(ip.Unmap(), e.Port)] = true
		}
	}
	return isFound()
}

// MayMiss reports whether the list may have public addresses with a port that Has cannot find. Any domain may: a socket
// does not show the name that a client has looked up, which may be a subdomain, or get another answer each time. The
// exception is localhost, all of whose subdomains are on loopback (RFC 6761, section 6.3).
func (a *Addresses) MayMiss(port uint16) bool {
	localhost := Exemption{Domain: "localhost"}
	return slices.ContainsFunc(a.List, func(e Exemption) bool {
		hasPort := e.Port == 0 || e.Port == port
		return hasPort && e.Domain != "" && !localhost.includes(e)
	})
}

func exemptionOf(ip netip.Addr, port uint16) Exemption {
	return Exemption{Network: netip.PrefixFrom(ip, ip.BitLen()), Port: port}
}
