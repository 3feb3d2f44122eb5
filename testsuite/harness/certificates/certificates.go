// Package certificates generates TLS certificates for tests.
package certificates

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const lifetime = time.Hour

// Certificate is a self-signed client and server certificate for 127.0.0.1.
type Certificate struct {
	PEM, KeyPEM []byte
	SHA256      string // in hex
	pair        tls.Certificate
}

// Generate returns a certificate that is valid until notAfter, and also for any further addresses.
func Generate(notAfter time.Time, addresses ...net.IP) (c Certificate, _ error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return c, err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), NotAfter: notAfter,
		IPAddresses: append([]net.IP{net.IPv4(127, 0, 0, 1)}, addresses...), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return c, err
	}
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	return Certificate{
		PEM:    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		KeyPEM: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw}),
		SHA256: fmt.Sprintf("%x", sha256.Sum256(der)),
		pair:   tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key},
	}, err
}

// New returns a certificate that expires after d, which may be negative.
func New(t testing.TB, d time.Duration) Certificate {
	t.Helper()
	c, err := Generate(time.Now().Add(d))
	require.NoError(t, err)
	return c
}

// Server returns a new configuration that serves c.
func (c Certificate) Server() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{c.pair}}
}

// Issue returns a server certificate that c has signed, for localhost and an address.
func (c Certificate) Issue(t testing.TB, ip string) tls.Certificate {
	t.Helper()
	parent, err := x509.ParseCertificate(c.pair.Certificate[0])
	require.NoError(t, err)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: ip}, NotAfter: parent.NotAfter,
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.ParseIP(ip)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), c.pair.PrivateKey)
	require.NoError(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// Roots returns a pool that trusts c.
func (c Certificate) Roots() *x509.CertPool {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.PEM)
	return roots
}

// Write generates a certificate, writes it and its key as PEM, and returns a pool that trusts it.
func Write(t testing.TB, certificateFile, keyFile string) *x509.CertPool {
	t.Helper()
	c := New(t, lifetime)
	write(t, certificateFile, c.PEM)
	write(t, keyFile, c.KeyPEM)
	return c.Roots()
}

func write(t testing.TB, file string, text []byte) {
	t.Helper()
	const ownerOnly = 0o600
	require.NoError(t, os.WriteFile(file, text, ownerOnly))
}

// RequireHTTP2 is a GetConfigForClient that answers a client without HTTP/2 with the alert no_application_protocol,
// as Node.js does. With only "h2" in NextProtos, crypto/tls would let it in.
func RequireHTTP2(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if slices.Contains(hello.SupportedProtos, "h2") {
		return nil, nil
	}
	return &tls.Config{NextProtos: []string{"none"}}, nil
}
