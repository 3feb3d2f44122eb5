package target

import (
	"net/netip"
	"slices"
	"strings"
)

// loopbackNames are localhost and its aliases in the default hosts files of Linux distributions.
var loopbackNames = []string{
	"localhost", "localhost.localdomain", "ip6-localhost", "ip6-loopback",
	"localhost4", "localhost4.localdomain4", "localhost6", "localhost6.localdomain6",
}

// standIns is the range for benchmarks (RFC 2544). VPN clients such as Clash, Surge and sing-box answer every lookup
// with an address from it, and pass a connection to that address on to the name's real host.
var standIns = netip.MustParsePrefix("198.18.0.0/15")

// reserved lists the non-public ranges that netip counts as global unicast.
var reserved = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"),      // this network
	netip.MustParsePrefix("100.64.0.0/10"),  // carrier-grade NAT
	netip.MustParsePrefix("192.0.0.0/24"),   // protocol assignments
	standIns,                                // benchmarking
	netip.MustParsePrefix("240.0.0.0/4"),    // class E
	netip.MustParsePrefix("64:ff9b:1::/48"), // local NAT64
	netip.MustParsePrefix("2001::/32"),      // Teredo, which reaches hosts behind a NAT
	netip.MustParsePrefix("fec0::/10"),      // site-local
}

// embeddings lists the IPv6 prefixes that are followed by an IPv4 address. Parse unmaps ::ffff:0:0/96.
var embeddings = []netip.Prefix{
	netip.MustParsePrefix("::/96"),           // IPv4-compatible
	netip.MustParsePrefix("::ffff:0:0:0/96"), // IPv4-translated
	netip.MustParsePrefix("64:ff9b::/96"),    // NAT64
	netip.MustParsePrefix("2002::/16"),       // 6to4
}

// Private reports whether the host is localhost or an address outside the public internet.
// Other names may still resolve to such an address; the upstream must filter those.
func (t Target) Private() bool {
	if t.ip.IsValid() {
		return privateIP(t.ip)
	}
	return isLoopbackName(t.Host)
}

func isLoopbackName(name string) bool {
	return slices.Contains(loopbackNames, name) || strings.HasSuffix(name, ".localhost")
}

func privateIP(ip netip.Addr) bool {
	if !ip.IsGlobalUnicast() || ip.IsPrivate() || ip.Zone() != "" {
		return true
	}
	for _, prefix := range embeddings {
		if prefix.Contains(ip) {
			return privateIP(netip.AddrFrom4([4]byte(ip.AsSlice()[prefix.Bits()/8:])))
		}
	}
	return slices.ContainsFunc(reserved, func(prefix netip.Prefix) bool { return prefix.Contains(ip) })
}
