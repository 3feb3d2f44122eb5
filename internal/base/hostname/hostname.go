// Package hostname parses the hosts that users name: sites, gateway destinations and probe targets.
package hostname

import (
	"errors"
	"net/netip"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"
	"golang.org/x/net/publicsuffix"
)

const (
	maxName  = 253
	maxLabel = 63
)

// idnaProfile maps names as browsers do, which allow underscores and hyphens anywhere.
var idnaProfile = idna.New(idna.MapForLookup(), idna.BidiRule(), idna.Transitional(false),
	idna.StrictDomainName(false), idna.CheckHyphens(false))

// errInvalid omits the input, which may hold a password, so it is safe in headers and logs.
var errInvalid = errors.New("the host is invalid; use a DNS name or an IP address")

// Host is a host in its one standard spelling.
type Host struct {
	// Name is a lower-case ASCII name without a trailing dot, or an IP address without brackets.
	Name string
	IP   netip.Addr // zero for a name
}

// Site returns the registrable domain, so that www.shop.example and static.shop.example are one site.
// An IP address, or a name without such a domain, stands for itself.
func (h Host) Site() string {
	if !h.IP.IsValid() {
		if site, err := publicsuffix.EffectiveTLDPlusOne(h.Name); err == nil {
			return site
		}
	}
	return h.Name
}

// IsPublicSuffix reports whether h is a name such as com or co.uk, under which unrelated sites register.
func (h Host) IsPublicSuffix() bool {
	suffix, icann := publicsuffix.PublicSuffix(h.Name)
	return !h.IP.IsValid() && icann && suffix == h.Name
}

// Parse parses a host name or an IP address. It makes no lookups. An IPv6 address may be in brackets.
func Parse(host string) (Host, error) {
	switch {
	case len(host) > maxName*utf8.UTFMax: // Punycode takes quadratic time
		return Host{}, errInvalid
	case strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]"):
		return parseIPv6(host[1 : len(host)-1])
	case strings.Contains(host, ":"):
		return parseIPv6(host)
	}
	// Validate after mapping, which can produce digits, dots, spaces and slashes.
	name := strings.TrimSuffix(toASCII(host), ".")
	switch {
	case !validName(name):
		return Host{}, errInvalid
	case endsInNumber(name):
		return parseIPv4(name)
	}
	return Host{Name: name}, nil
}

// toASCII returns the lower-case ASCII form of host, or "" if it has none.
func toASCII(host string) string {
	if !strings.ContainsFunc(host, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return strings.ToLower(host)
	}
	name, err := idnaProfile.ToASCII(host)
	if err != nil || !utf8.ValidString(host) {
		return ""
	}
	return name
}

func validName(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > maxLabel || strings.ContainsFunc(label, invalidInLabel) {
			return false
		}
	}
	return len(name) <= maxName
}

func invalidInLabel(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
}

func parseIPv6(host string) (Host, error) {
	ip, err := netip.ParseAddr(host)
	// ParseAddr accepts any bytes in a zone.
	if err != nil || !ip.Is6() || (ip.Zone() != "" && !validName(ip.Zone())) {
		return Host{}, errInvalid
	}
	if ip.Zone() == "" {
		ip = ip.Unmap()
	}
	return Host{Name: ip.String(), IP: ip}, nil
}

// endsInNumber reports whether name must be an IPv4 address, by the rule of the WHATWG URL standard.
func endsInNumber(name string) bool {
	last := name[strings.LastIndexByte(name, '.')+1:]
	if digits, ok := strings.CutPrefix(last, "0x"); ok {
		return strings.TrimLeft(digits, "0123456789abcdef") == ""
	}
	return strings.TrimLeft(last, "0123456789") == ""
}

// parseIPv4 accepts the forms of inet_aton: one to four numbers, of which the last fills the remaining bytes.
func parseIPv4(name string) (Host, error) {
	var octets [4]byte
	parts := strings.Split(name, ".")
	if len(parts) > len(octets) {
		return Host{}, errInvalid
	}
	for i, part := range parts {
		size := 1
		if i == len(parts)-1 {
			size = len(octets) - i
		}
		n, err := parseNumber(part, 8*size)
		if err != nil {
			return Host{}, errInvalid
		}
		for j := i + size - 1; j >= i; j-- {
			octets[j], n = byte(n&0xff), n>>8
		}
	}
	ip := netip.AddrFrom4(octets)
	return Host{Name: ip.String(), IP: ip}, nil
}

func parseNumber(text string, bits int) (uint64, error) {
	switch {
	case strings.HasPrefix(text, "0x"):
		return strconv.ParseUint("0"+text[2:], 16, bits) // a bare 0x is zero
	case strings.HasPrefix(text, "0"):
		return strconv.ParseUint(text, 8, bits)
	}
	return strconv.ParseUint(text, 10, bits)
}
