package clientenv

import (
	"context"
	"net/netip"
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

func exemptionOf(ip netip.Addr, port uint16) Exemption {
	return Exemption{Network: netip.PrefixFrom(ip, ip.BitLen()), Port: port}
}
