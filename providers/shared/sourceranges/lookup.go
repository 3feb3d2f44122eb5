package sourceranges

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/localhost"
)

const (
	lookupTimeout = 10 * time.Second
	// maxAnswerBytes is enough for an address in JSON, with a few more fields.
	maxAnswerBytes = 1 << 10
	maxHeaderBytes = 16 << 10
)

// Lookup asks the health target at hostPort for this machine's public IPv4 address. It connects
// over IPv4 and ignores HTTPS_PROXY, as connections to the proxies do. It verifies the certificate
// against roots, or the system's if that is nil, and follows no redirect, because the answer
// chooses the address that a firewall will admit.
func Lookup(ctx context.Context, hostPort string, roots *x509.CertPool) (netip.Addr, error) {
	body, err := fetch(ctx, hostPort, roots)
	var address netip.Addr
	if err == nil {
		address, err = parseAnswer(body)
	}
	if err != nil {
		return netip.Addr{}, fmt.Errorf("health.target %s: %w", hostPort, err)
	}
	return address, nil
}

// explainedError has the text of a failure, and also wraps the *localhost.Fault that explains it. The caller words that
// once, in place of its advice about the target.
type explainedError struct {
	error
	fault *localhost.Fault
}

func (e explainedError) Unwrap() []error { return []error{e.error, e.fault} }

// fetch returns the complete body of a GET. Part of an address can be another valid address, so
// a body that is cut short is an error.
func fetch(ctx context.Context, hostPort string, roots *x509.CertPool) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	target := url.URL{Scheme: "https", Host: strings.TrimSuffix(hostPort, ":443"), Path: "/"}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Header.Set("User-Agent", "egressfleet-probe")
	request.Header.Set("Accept", "application/json, text/plain, */*")

	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return (&net.Dialer{Timeout: lookupTimeout}).DialContext(ctx, "tcp4", address)
		},
		TLSClientConfig:     &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout: lookupTimeout, MaxResponseHeaderBytes: maxHeaderBytes,
		DisableKeepAlives: true, DisableCompression: true,
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		if fault := localhost.Explain(err, hostPort, roots); fault != nil {
			return nil, explainedError{error: err, fault: fault}
		}
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()

	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("it returned status %d", response.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes+1))
	if err != nil {
		return nil, fmt.Errorf("its response is incomplete: %w", err)
	}
	return body, nil
}

// notPublic lists the blocks of IANA's IPv4 special-purpose registry that no client on the
// internet has (RFC 6890), and multicast. It omits the documentation blocks of RFC 5737, which
// tests use. They are not routed, so a rule for one admits no client.
var notPublic = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"),
	netip.MustParsePrefix("10.0.0.0/8"),
	netip.MustParsePrefix("100.64.0.0/10"), // carrier-grade NAT
	netip.MustParsePrefix("127.0.0.0/8"),
	netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.0.0.0/24"),
	netip.MustParsePrefix("192.88.99.0/24"),
	netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("198.18.0.0/15"),
	netip.MustParsePrefix("224.0.0.0/4"),
	netip.MustParsePrefix("240.0.0.0/4"),
}

// parseAnswer accepts one public IPv4 address, bare or as {"ip": "203.0.113.7"}. Its errors do not
// quote the body, which is untrusted.
func parseAnswer(body []byte) (netip.Addr, error) {
	text := strings.TrimSpace(string(body))
	var document struct {
		IP string `json:"ip"`
	}
	if json.Unmarshal(body, &document) == nil {
		text = document.IP
	}
	address, err := netip.ParseAddr(text)
	if err != nil || len(body) > maxAnswerBytes {
		return netip.Addr{}, errors.New("its response is not one IP address")
	}
	if address = address.Unmap(); !address.Is4() {
		return netip.Addr{}, errors.New("it responded with an IPv6 address")
	}
	if !IsPublic(address) {
		return netip.Addr{}, fmt.Errorf("it responded with %s, which is not a public address", address)
	}
	return address, nil
}

// IsPublic reports whether address is an IPv4 address that a host on the internet can have.
func IsPublic(address netip.Addr) bool { return address.Is4() && !Contain(notPublic, address) }

// Contain reports whether one of ranges contains address.
func Contain(ranges []netip.Prefix, address netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(address) })
}
