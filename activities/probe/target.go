package probe

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/hostname"
)

// defaultPort is the only port that most stock proxies tunnel to.
const defaultPort = 443

const maxPort = 65535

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
	t, err := parseTarget(text)
	if err != nil {
		return Target{}, fmt.Errorf("target %.80q: %w", text, err)
	}
	return t, nil
}

func parseTarget(text string) (Target, error) {
	if strings.Contains(text, "/") {
		return Target{}, errors.New("it is a URL; use host or host:port, such as example.com:443")
	}
	t := Target{Host: text, Port: defaultPort}
	if host, port, err := net.SplitHostPort(text); err == nil {
		t.Host = host
		if t.Port, err = strconv.Atoi(port); err != nil {
			return Target{}, fmt.Errorf("port %.80q is not a whole number", port)
		}
	}
	if host, err := hostname.Parse(t.Host); err == nil {
		absolute := strings.HasSuffix(t.Host, ".") && !host.IP.IsValid()
		t.Host = host.Name
		if absolute {
			t.Host += "." // keeps the proxy from trying its search domains
		}
	}
	return t, t.validate()
}

// IsZero reports whether there is no target.
func (t Target) IsZero() bool { return t.Host == "" }

// Address returns host:port, with an IPv6 host in brackets.
func (t Target) Address() string { return net.JoinHostPort(t.Host, strconv.Itoa(t.Port)) }

// validate also prevents header injection through the host or path.
func (t Target) validate() error {
	if _, err := hostname.Parse(t.Host); err != nil {
		return fmt.Errorf("host %.80q is neither a host name nor an IP address", t.Host)
	}
	if strings.Contains(t.Host, "%") {
		return fmt.Errorf("host %.80q has an IPv6 zone, which a proxy cannot use; remove it", t.Host)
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
	// TLS makes the prober connect by TLS, and accept only the certificate whose SHA-256, in hex, is
	// Certificate. Nothing is sent to a proxy that presents another.
	TLS         bool
	Certificate string
}

// ProxyOf returns the endpoint of p's current instance, without credentials.
func ProxyOf(p v1.Proxy) Proxy {
	return Proxy{
		Address: net.JoinHostPort(p.Status.IP, strconv.Itoa(p.InstanceSpec().Port)),
		TLS:     p.ServesTLS(), Certificate: p.Status.Certificate.SHA256,
	}
}
