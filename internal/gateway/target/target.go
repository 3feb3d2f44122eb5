// Package target validates and classifies the destinations that clients request. It makes no lookups.
package target

import (
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
)

// The errors omit the input, which may hold a password, so they are safe in headers and logs.
var (
	errPort     = errors.New("the port is missing or invalid; use host:port with a port from 1 to 65535")
	errBrackets = errors.New("the address is invalid; use host:port, with an IPv6 address in brackets")
)

// Target is a destination returned by Parse.
type Target struct {
	// Host is a lower-case ASCII name without a trailing dot, or an IP address in standard form.
	Host string
	Port uint16

	ip netip.Addr // zero for a name
}

// Parse parses host or host:port. A defaultPort of 0 makes the port required.
//
// Every spelling of an IP address becomes the standard one, so that an upstream cannot read
// String differently from Private.
func Parse(hostport string, defaultPort uint16) (Target, error) {
	host, portText := hostport, ""
	if i := strings.LastIndexByte(hostport, ':'); i > strings.LastIndexByte(hostport, ']') {
		host, portText = hostport[:i], hostport[i+1:]
	}
	if strings.Contains(host, ":") && (!strings.HasPrefix(host, "[") || !strings.HasSuffix(host, "]")) {
		return Target{}, errBrackets
	}
	parsed, err := hostname.Parse(host)
	if err != nil {
		return Target{}, err
	}
	t := Target{Host: parsed.Name, Port: defaultPort, ip: parsed.IP}
	if portText != "" {
		port, err := strconv.ParseUint(portText, 10, 16)
		if err != nil {
			return Target{}, errPort
		}
		t.Port = uint16(port)
	}
	if t.Port == 0 {
		return Target{}, errPort
	}
	return t, nil
}

// String returns host:port, which is safe to write into a request line.
func (t Target) String() string { return net.JoinHostPort(t.Host, strconv.Itoa(int(t.Port))) }

// Site returns the registrable domain, or the host if it has none.
func (t Target) Site() string { return hostname.Host{Name: t.Host, IP: t.ip}.Site() }

// IsAddress reports whether the host is an IP address.
func (t Target) IsAddress() bool { return t.ip.IsValid() }
