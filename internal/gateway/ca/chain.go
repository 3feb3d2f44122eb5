package ca

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
)

// chain is the signing CA followed by its issuers. Clients apply the limits of each of them.
type chain []*x509.Certificate

// validate returns an error if clients would reject every certificate that the chain signs.
func (ch chain) validate(now time.Time) error {
	for i, c := range ch {
		if err := checkAuthority(c, now); err != nil {
			return fmt.Errorf("certificate %q %w; use a valid CA, or make one with `egressfleet ca create`", c.Subject, err)
		}
		if i == 0 {
			continue
		}
		if err := ch[i-1].CheckSignatureFrom(c); err != nil {
			return fmt.Errorf("certificate %q is not signed by the next one, %q: %w; "+
				"list the signing CA first, and then only its issuers, in order", ch[i-1].Subject, c.Subject, err)
		}
		if c.MaxPathLen >= 0 && c.MaxPathLen < i {
			return fmt.Errorf("certificate %q allows %d CAs below it, and the file has %d; "+
				"use a CA that its path length allows", c.Subject, c.MaxPathLen, i)
		}
	}
	return nil
}

// checkAuthority returns why c cannot vouch for a server, as the rest of a sentence.
func checkAuthority(c *x509.Certificate, now time.Time) error {
	switch {
	case !c.IsCA:
		return errors.New("is not a CA: it lacks the basic constraint CA:TRUE")
	case c.KeyUsage&x509.KeyUsageCertSign == 0:
		return errors.New("may not sign certificates: it lacks the key usage keyCertSign")
	case !allowsServers(c):
		return errors.New("may not sign for servers: its extended key usage lacks serverAuth")
	case len(c.UnhandledCriticalExtensions) > 0:
		return fmt.Errorf("has the critical extension %s in a form that is not supported", c.UnhandledCriticalExtensions[0])
	case now.After(c.NotAfter):
		return fmt.Errorf("expired at %s", timestamp(c.NotAfter))
	case now.Before(c.NotBefore):
		return fmt.Errorf("is not valid before %s", timestamp(c.NotBefore))
	}
	return nil
}

func allowsServers(c *x509.Certificate) bool {
	unrestricted := len(c.ExtKeyUsage) == 0 && len(c.UnknownExtKeyUsage) == 0
	return unrestricted || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// validity returns the period in which every certificate is valid.
func (ch chain) validity() period {
	p := period{ch[0].NotBefore, ch[0].NotAfter}
	for _, c := range ch[1:] {
		p = p.intersect(period{c.NotBefore, c.NotAfter})
	}
	return p
}

// permits reports whether host satisfies all name constraints (RFC 5280, 4.2.1.10).
func (ch chain) permits(host hostname.Host) bool {
	hasName := func(domain string) bool { return inDomain(host.Name, domain) }
	hasAddress := func(network *net.IPNet) bool { return network.Contains(host.IP.AsSlice()) }
	return !slices.ContainsFunc(ch, func(c *x509.Certificate) bool {
		if host.IP.IsValid() {
			return violates(c.PermittedIPRanges, c.ExcludedIPRanges, hasAddress)
		}
		return violates(c.PermittedDNSDomains, c.ExcludedDNSDomains, hasName)
	})
}

func violates[T string | *net.IPNet](permitted, excluded []T, matches func(T) bool) bool {
	outsidePermitted := len(permitted) > 0 && !slices.ContainsFunc(permitted, matches)
	return outsidePermitted || slices.ContainsFunc(excluded, matches)
}

// inDomain matches as Go, OpenSSL and Chromium do: a leading dot means only the subdomains, and
// an empty domain means every name.
func inDomain(name, domain string) bool {
	domain = strings.ToLower(domain)
	if domain == "" || domain[0] == '.' {
		return strings.HasSuffix(name, domain)
	}
	return name == domain || strings.HasSuffix(name, "."+domain)
}

// period includes both of its ends, like a certificate's validity.
type period struct{ from, until time.Time }

func (p period) contains(t time.Time) bool { return !t.Before(p.from) && !t.After(p.until) }

func (p period) intersect(other period) period {
	if other.from.After(p.from) {
		p.from = other.from
	}
	if other.until.Before(p.until) {
		p.until = other.until
	}
	return p
}

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
