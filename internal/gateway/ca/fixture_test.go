package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/testsuite/harness/filetime"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

const day = 24 * time.Hour

// userCA is a CA that a user made with another tool.
type userCA struct {
	certificate *x509.Certificate
	key         crypto.Signer
	chainPEM    []byte
	keyPEM      []byte
}

// caOptions describes a userCA. The zero value is a P-256 root that is valid for a year.
type caOptions struct {
	key    crypto.Signer
	parent *userCA
	change func(*x509.Certificate)
}

func newUserCA(t *testing.T, o caOptions) *userCA {
	t.Helper()
	var err error
	if o.key == nil {
		o.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		require.NoError(t, err)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: rand.Text()}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(365 * day), KeyUsage: x509.KeyUsageCertSign, IsCA: true, BasicConstraintsValid: true,
	}
	if o.change != nil {
		o.change(template)
	}
	if o.parent == nil {
		o.parent = &userCA{certificate: template, key: o.key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, o.parent.certificate, o.key.Public(), o.parent.key)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(o.key)
	require.NoError(t, err)
	return &userCA{
		certificate: parse(t, der), key: o.key,
		chainPEM: slices.Concat(encode("CERTIFICATE", der), o.parent.chainPEM), keyPEM: encode("PRIVATE KEY", keyDER),
	}
}

func changedCA(t *testing.T, change func(*x509.Certificate)) *userCA {
	t.Helper()
	return newUserCA(t, caOptions{change: change})
}

func generated(t *testing.T, domains ...string) *userCA {
	t.Helper()
	certificatePEM, keyPEM, err := Generate(domains, time.Now())
	require.NoError(t, err)
	block, _ := pem.Decode(certificatePEM)
	return &userCA{certificate: parse(t, block.Bytes), chainPEM: certificatePEM, keyPEM: keyPEM}
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func parse(t *testing.T, der []byte) *x509.Certificate {
	t.Helper()
	c, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return c
}

func tempFiles(t *testing.T) keypair.Files {
	dir := t.TempDir()
	return keypair.Files{
		Certificate: filepath.Join(dir, "ca.crt"), Key: filepath.Join(dir, "ca.key"),
		CertificateSetting: "the.certificate", KeySetting: "the.key",
	}
}

func (u *userCA) write(t *testing.T, files keypair.Files) keypair.Files {
	t.Helper()
	filetime.Write(t, files.Certificate, string(u.chainPEM), time.Now())
	filetime.Write(t, files.Key, string(u.keyPEM), time.Now())
	return files
}

type fixture struct {
	*Issuer
	files keypair.Files
	log   *output.Log
}

func (u *userCA) open(t *testing.T) fixture {
	t.Helper()
	f := fixture{files: u.write(t, tempFiles(t)), log: new(output.Log)}
	var err error
	f.Issuer, err = Open(f.files, slog.New(slog.NewTextHandler(f.log, nil)))
	require.NoError(t, err)
	return f
}

// verify checks a chain as a client does that trusts only u, and whose clock shows at.
func (u *userCA) verify(t *testing.T, sent [][]byte, host string, at time.Time) error {
	t.Helper()
	options := x509.VerifyOptions{
		DNSName: host, CurrentTime: at, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(),
	}
	options.Roots.AddCert(u.certificate)
	for _, der := range sent[1:] {
		options.Intermediates.AddCert(parse(t, der))
	}
	_, err := parse(t, sent[0]).Verify(options)
	return err
}

func (f fixture) issue(t *testing.T, host string) [][]byte {
	t.Helper()
	require.NoError(t, f.Check(host))
	c, err := f.Certificate(host)
	require.NoError(t, err)
	return c.Certificate
}

// refusal returns the error that Check and Certificate must agree on.
func (f fixture) refusal(t *testing.T, host string) error {
	t.Helper()
	_, err := f.Certificate(host)
	require.Error(t, err, host)
	require.Equal(t, err, f.Check(host))
	require.NotContains(t, err.Error(), filepath.Dir(f.files.Key))
	return err
}

// advance moves the clock of a synctest bubble.
func advance(d time.Duration) { <-time.After(d) }
