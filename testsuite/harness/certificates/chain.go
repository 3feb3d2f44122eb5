package certificates

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Node is a certificate in a hierarchy, with its key.
type Node struct {
	*x509.Certificate
	Key crypto.Signer
}

// Request describes a Node.
type Request struct {
	Name       string // a site's if it has a dot, and otherwise an authority's
	IssuerURLs []string
	Expired    bool
	Key        crypto.Signer // nil for a new one
}

// Sign returns a certificate that n has issued. The zero Node issues roots.
func (n Node) Sign(t testing.TB, r Request) Node {
	t.Helper()
	if r.Key == nil {
		var err error
		r.Key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		require.NoError(t, err)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: r.Name}, NotAfter: time.Now().Add(lifetime), IssuingCertificateURL: r.IssuerURLs,
		BasicConstraintsValid: true, IsCA: !strings.Contains(r.Name, "."),
	}
	if !template.IsCA {
		template.DNSNames = []string{r.Name}
	}
	if r.Expired {
		template.NotAfter = time.Now().Add(-lifetime)
	}
	if n.Certificate == nil {
		n = Node{template, r.Key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, n.Certificate, r.Key.Public(), n.Key)
	require.NoError(t, err)
	certificate, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return Node{certificate, r.Key}
}

// Roots returns a pool that trusts n.
func (n Node) Roots() *x509.CertPool {
	roots := x509.NewCertPool()
	roots.AddCert(n.Certificate)
	return roots
}

// Alone returns n for a server that sends no intermediates.
func (n Node) Alone() *tls.Certificate {
	return &tls.Certificate{Certificate: [][]byte{n.Raw}, PrivateKey: n.Key}
}
