package probe

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// defaultPort is the only port that most stock proxies tunnel to.
const defaultPort = 443

const (
	maxPort     = 65535
	maxHostName = 253
)

// hostName also allows underscores and a trailing dot.
var hostName = regexp.MustCompile(`^\w([\w-]*\w)?(\.\w([\w-]*\w)?)*\.?$`)

// Target is the TLS server that a probe connects to through the proxy. The zero value yields the
// verdict NoTarget without any traffic.
type Target struct {
	Host string // a name or an IP address, without brackets
	Port int
	// Path is the request path. It defaults to "/".
	Path string
	// Roots holds the trusted CAs. If nil, the system's are used.
	Roots *x509.CertPool
}

// ParseTarget parses "host", "host:port" or "[ipv6]:port". The port defaults to 443. An empty
// string yields the zero Target.
func ParseTarget(text string) (Target, error) {
	if text == "" {
		return Target{}, nil
	}
	host, port := text, defaultPort
	if h, p, err := net.SplitHostPort(text); err == nil {
		host = h
		if port, err = strconv.Atoi(p); err != nil {
			return Target{}, fmt.Errorf("target %q: port %q is not a whole number", text, p)
		}
	}
	t := Target{Host: strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"), Port: port}
	if err := t.validate(); err != nil {
		return Target{}, fmt.Errorf("target %q: %w", text, err)
	}
	return t, nil
}

// IsZero reports whether there is no target.
func (t Target) IsZero() bool { return t.Host == "" }

// Address returns host:port, with an IPv6 host in brackets.
func (t Target) Address() string { return net.JoinHostPort(t.Host, strconv.Itoa(t.Port)) }

// validate also prevents header injection through the host or path.
func (t Target) validate() error {
	if _, err := netip.ParseAddr(t.Host); err != nil && (len(t.Host) > maxHostName || !hostName.MatchString(t.Host)) {
		return fmt.Errorf("host %q is neither a host name nor an IP address", t.Host)
	}
	if strings.Contains(t.Host, "%") {
		return fmt.Errorf("host %q has an IPv6 zone, which a proxy cannot use; remove it", t.Host)
	}
	if t.Port < 1 || t.Port > maxPort {
		return fmt.Errorf("port \"%d\" is out of range; use 1 to %d", t.Port, maxPort)
	}
	if strings.ContainsFunc(t.Path, func(r rune) bool { return r <= ' ' || r > '~' }) ||
		t.Path != "" && !strings.HasPrefix(t.Path, "/") {
		return errors.New("the path must start with / and contain only printable ASCII")
	}
	return nil
}

func (t Target) path() string {
	if t.Path == "" {
		return "/"
	}
	return t.Path
}

// Proxy is the endpoint to probe.
type Proxy struct {
	Address string // host:port, an IPv6 host in brackets
	// Credentials are sent by Basic authentication, unless they are empty.
	Credentials Credentials
}
