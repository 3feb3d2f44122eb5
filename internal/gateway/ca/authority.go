package ca

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
	"github.com/egressfleet/egressfleet/internal/base/lru"
)

const (
	// clockSkew is how far a client's clock may be off. A wrong time zone stays within it.
	clockSkew = 24 * time.Hour
	// renewAfter is how long a leaf is served. It is valid for clockSkew longer at both ends.
	renewAfter = 24 * time.Hour

	maxLeaves     = 4096 // about 1 KiB each
	maxCommonName = 64   // ub-common-name in RFC 5280
)

// authority is one loaded CA with the leaves that it has signed. A reload replaces it as a whole,
// so no leaf outlives its CA in the cache.
type authority struct {
	chain   chain
	valid   period
	key     crypto.PrivateKey
	leafKey crypto.Signer

	mu     sync.Mutex
	leaves *lru.Cache[string, leaf]
}

// leaf is signed by the first call of get. Only handshakes for the same host wait for it.
type leaf struct {
	fresh period
	get   func() (*tls.Certificate, error)
}

// certificate returns the cached leaf for host, or a new one.
func (a *authority) certificate(host hostname.Host, now time.Time) (*tls.Certificate, error) {
	a.mu.Lock()
	l, ok := a.leaves.Get(host.Name)
	if !ok || !l.fresh.contains(now) {
		// Concurrent callers arrive out of order, so a leaf is also fresh just before now.
		l.fresh = period{now.Add(-time.Minute), now.Add(renewAfter)}
		l.get = sync.OnceValues(func() (*tls.Certificate, error) { return a.sign(host, now) })
		a.leaves.Add(host.Name, l)
	}
	a.mu.Unlock()
	return l.get()
}

func (a *authority) sign(host hostname.Host, now time.Time) (*tls.Certificate, error) {
	valid := a.valid.intersect(period{now.Add(-clockSkew), now.Add(renewAfter + clockSkew)})
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"egressfleet gateway"}},
		NotBefore: valid.from, NotAfter: valid.until,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	if host.IP.IsValid() {
		// No common name: OpenSSL would check the address against the CA's DNS constraints.
		template.IPAddresses = []net.IP{host.IP.AsSlice()}
	} else {
		template.DNSNames = []string{host.Name}
		if len(host.Name) <= maxCommonName {
			template.Subject.CommonName = host.Name
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.chain[0], a.leafKey.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("the CA's key cannot sign: %w; make a new CA with `egressfleet ca create`", err)
	}
	// The root is sent too, so that a client can trust it by the hash of its key, as Chromium can.
	certificate := &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: a.leafKey}
	for _, c := range a.chain {
		certificate.Certificate = append(certificate.Certificate, c.Raw)
	}
	return certificate, nil
}
