package clientenv

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/config"
)

// bundleVariables each name a PEM file of trusted certificates. No one of them is enough: requests ignores
// SSL_CERT_FILE, and git and Node read only their own.
func (env variables) bundleVariables() []string {
	names := []string{
		"SSL_CERT_FILE", "CURL_CA_BUNDLE", "REQUESTS_CA_BUNDLE", "GIT_SSL_CAINFO", "NODE_EXTRA_CA_CERTS",
		"PERL_LWP_SSL_CA_FILE",
	}
	// The clients that read these fall back on one of the above, so they matter only if the user has set them.
	for _, name := range []string{"AWS_CA_BUNDLE", "PIP_CERT"} {
		if env[name] != "" {
			names = append(names, name)
		}
	}
	return names
}

// systemBundles are where systems keep their roots. Package x509 knows them too, but does not list its certificates.
func systemBundles() []string {
	return []string{
		"/etc/ssl/certs/ca-certificates.crt",                // Debian, Ubuntu, Arch, Gentoo
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", // Fedora, RHEL
		"/etc/ssl/ca-bundle.pem",                            // openSUSE
		"/etc/ssl/cert.pem",                                 // Alpine, macOS
	}
}

type trustFiles struct{ bundle, javaStore string }

// trust makes the clients trust a CA.
//
// Most of the variables replace a client's usual roots, which it still needs for the hosts that it reaches directly. So
// the files also have the system's roots, and those that the variables named before.
func (env variables) trust(o Options) (trustFiles, error) {
	ca := parseCertificates(o.CA)
	if len(ca) == 0 {
		return trustFiles{}, errors.New("the CA is no certificate")
	}
	var bundle []byte
	var entries []pkcs12.TrustStoreEntry
	seen := map[string]bool{}
	for _, certificate := range slices.Concat(ca, env.trustedAlready(o)) {
		if seen[string(certificate.Raw)] {
			continue
		}
		seen[string(certificate.Raw)] = true
		bundle = append(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})...)
		entries = append(entries, pkcs12.TrustStoreEntry{Cert: certificate, FriendlyName: strconv.Itoa(len(entries))})
	}
	// The store holds nothing secret, and the JVM would print a password with its other options.
	store, err := pkcs12.Passwordless.EncodeTrustStoreEntries(entries, "")
	if err != nil {
		return trustFiles{}, fmt.Errorf("the trust store for Java: %w", err)
	}

	files := trustFiles{bundle: filepath.Join(o.Dir, "roots.pem"), javaStore: filepath.Join(o.Dir, "roots.p12")}
	for _, name := range env.bundleVariables() {
		env[name] = files.bundle
	}
	env[config.EnvRunCA] = filepath.Join(o.Dir, "ca.pem")
	keyHash := sha256.Sum256(ca[0].RawSubjectPublicKeyInfo)
	env[config.EnvRunCAKeyHash] = base64.StdEncoding.EncodeToString(keyHash[:])
	return files, errors.Join(
		os.WriteFile(files.bundle, bundle, fileMode),
		os.WriteFile(files.javaStore, store, fileMode),
		os.WriteFile(env[config.EnvRunCA], o.CA, fileMode),
	)
}

func (env variables) trustedAlready(o Options) (roots []*x509.Certificate) {
	for _, path := range systemBundles() {
		roots = parseCertificates(o.read(path))
		if len(roots) > 0 {
			break
		}
	}
	read := map[string]bool{"": true}
	for _, name := range env.bundleVariables() {
		if path := env[name]; !read[path] {
			read[path] = true
			roots = append(roots, parseCertificates(o.read(path))...)
		}
	}
	return roots
}

func parseCertificates(text []byte) (certificates []*x509.Certificate) {
	text = plaintext.Decode(text)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			certificates = append(certificates, certificate)
		}
	}
	return certificates
}
