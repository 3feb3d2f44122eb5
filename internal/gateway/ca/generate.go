package ca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
)

// lifetimeYears is long, because replacing a CA means changing every client that trusts it.
const lifetimeYears = 5

// Generate returns a new self-signed CA. With domains, clients accept its certificates only for
// those domains and their subdomains, and for no IP address.
func Generate(domains []string, now time.Time) (certificatePEM, keyPEM []byte, err error) {
	template, err := caTemplate(domains, now)
	if err != nil {
		return nil, nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate the CA's key: %w", err)
	}
	certificateDER, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, nil, fmt.Errorf("sign the CA's certificate: %w", err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, fmt.Errorf("encode the CA's key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: certificateDER}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), nil
}

// caTemplate leaves the serial number and the key identifier to CreateCertificate.
func caTemplate(domains []string, now time.Time) (*x509.Certificate, error) {
	template := &x509.Certificate{
		// Clients look an issuer up by its subject, so two installations must not share one.
		Subject:   pkix.Name{Organization: []string{"egressfleet"}, CommonName: "egressfleet CA " + rand.Text()[:10]},
		NotBefore: now.Add(-clockSkew), NotAfter: now.AddDate(lifetimeYears, 0, 0),
		KeyUsage:              x509.KeyUsageCertSign,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	for _, domain := range domains {
		name, err := parseDomain(domain)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(template.PermittedDNSDomains, name) {
			template.PermittedDNSDomains = append(template.PermittedDNSDomains, name)
		}
	}
	if len(domains) > 0 {
		template.PermittedDNSDomainsCritical = true
		// A type of name that the constraints do not mention is unrestricted (RFC 5280, 4.2.1.10).
		for _, size := range []int{net.IPv4len, net.IPv6len} {
			everyAddress := &net.IPNet{IP: make(net.IP, size), Mask: make(net.IPMask, size)}
			template.ExcludedIPRanges = append(template.ExcludedIPRanges, everyAddress)
		}
	}
	return template, nil
}

// parseDomain returns the standard spelling of a domain. It does not quote a URL, which may hold a password.
func parseDomain(domain string) (string, error) {
	host, err := hostname.Parse(domain)
	_, prefixErr := netip.ParsePrefix(domain)
	switch {
	case host.IP.IsValid() || prefixErr == nil:
		return "", fmt.Errorf("%q is an IP address or network; give a domain, such as shop.example, "+
			"or no domains for a CA that also covers addresses", domain)
	case strings.ContainsAny(domain, "/@"):
		return "", errors.New("a URL is not a domain; give only its host name, such as shop.example")
	case strings.Contains(domain, "*") || strings.HasPrefix(domain, "."):
		return "", fmt.Errorf("%q is a wildcard; give the domain alone, such as shop.example, "+
			"which includes its subdomains", domain)
	case err != nil:
		return "", fmt.Errorf("%q is not a domain; give one DNS name without a port, such as shop.example", domain)
	}
	return host.Name, nil
}
