package echo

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
	"net"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

const (
	// validFor exceeds any process lifetime. Each start generates a new certificate.
	validFor = 10 * 365 * 24 * time.Hour
	// clockSkew allows for a prober whose clock is behind.
	clockSkew = time.Hour
	// serialBits fits the 20 octets that RFC 5280 allows.
	serialBits = 120
	pemType    = "CERTIFICATE"
	// certificateMode is world-readable, because the certificate is public.
	certificateMode = 0o644
)

func selfSigned(hosts []string) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), serialBits))
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: "egressfleet echo"},
		NotBefore: time.Now().Add(-clockSkew), NotAfter: time.Now().Add(validFor),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}

// WriteCertificate atomically writes the certificate, without its key, for probers in other
// processes.
func (s *Server) WriteCertificate(path string) error {
	text := pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: s.certificate.Certificate[0]})
	if err := atomicfile.Write(path, text, certificateMode); err != nil {
		return err
	}
	// The umask must not apply, because a prober may be another user.
	return os.Chmod(path, certificateMode) //nolint:gosec // a certificate is public
}

// ReadRoots reads a file written by WriteCertificate. Call it before each probe round, because
// the certificate changes when the server restarts.
func ReadRoots(path string) (*x509.CertPool, error) {
	text, err := limitfile.Read(path, limitfile.MaxPEM)
	if err != nil {
		return nil, fmt.Errorf("certificate of the echo target: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("certificate of the echo target: %s holds no certificate in PEM form", path)
	}
	return roots, nil
}
