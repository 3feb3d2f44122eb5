// Package keypair loads a TLS certificate and key, and reloads them when their files change.
package keypair

import (
	"crypto/tls"
	"fmt"
	"log/slog"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// Files holds the paths of the PEM files, and the names of their settings for errors.
type Files struct {
	Certificate, Key   string // paths
	CertificateSetting string // "api.tls.certificate"
	KeySetting         string // "api.tls.key"
}

// Read returns the texts of the certificate and the key, in that order.
func (f Files) Read() (reload.Texts, error) {
	chain, err := ReadPEM(f.Certificate)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.CertificateSetting, err)
	}
	key, err := ReadPEM(f.Key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.KeySetting, err)
	}
	return reload.Texts{chain, key}, nil
}

// Pair is a certificate with its key.
type Pair struct {
	Certificate *tls.Certificate
	PEM         reload.Texts // as Files.Read returns it
}

// Parse checks that what Read has returned belongs together. Errors name the files and contain no key material.
func (f Files) Parse(texts reload.Texts) (Pair, error) {
	certificate, err := tls.X509KeyPair(texts[0], texts[1])
	if err != nil {
		return Pair{}, fmt.Errorf("%s %s with %s %s: %w; use a PEM certificate and its own PEM key, without a passphrase",
			f.CertificateSetting, f.Certificate, f.KeySetting, f.Key, err)
	}
	return Pair{Certificate: &certificate, PEM: texts}, nil
}

// Source returns the files for reload.Open. While they do not match, as during a rotation, the previous pair stays.
func (f Files) Source(name string, log *slog.Logger) reload.Source[Pair] {
	return reload.Source[Pair]{Name: name, Paths: []string{f.Certificate, f.Key}, Read: f.Read, Parse: f.Parse, Log: log}
}

// ReadPEM returns the text of a PEM file.
func ReadPEM(path string) ([]byte, error) {
	text, err := limitfile.Read(path, limitfile.MaxPEM)
	return plaintext.Decode(text), err
}
