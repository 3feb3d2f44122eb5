//go:build tools && linux

package snippets

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// certificate generates the site's certificate and writes it to file for clients to trust.
func certificate(t *testing.T, file string) *tls.Config {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: siteName}, DNSNames: []string{siteName},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw})
	require.NoError(t, os.WriteFile(file, text, 0o600))
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{{Certificate: [][]byte{raw}, PrivateKey: key}},
	}
}

// site serves example.com over HTTP and HTTPS, and responds with the client's address.
type site struct {
	*testsite.Site
	roots    string // path of its certificate
	reported int    // the visits that visitors has returned
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{roots: filepath.Join(t.TempDir(), "roots.pem")}
	s.Site = testsite.Start(t, testsite.Options{
		Answer: greet, IP: siteAddress, StandardPorts: true, TLS: certificate(t, s.roots),
	})
	return s
}

func greet(w http.ResponseWriter, _ *http.Request, v testsite.Visit) {
	w.Header().Set("Content-Type", "text/html")
	_, _ = fmt.Fprintf(w, "hello %s\n", v.Exit())
}

// visitors returns the client addresses since its last call.
func (s *site) visitors() (addresses []string) {
	for _, v := range s.VisitsSince(s.reported) {
		addresses = append(addresses, v.Exit())
	}
	s.reported += len(addresses)
	return addresses
}
