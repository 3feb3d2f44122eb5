package config

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/contrib/envconfig"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// reloadCredentials makes s reread the API key and client certificate from their files.
// Temporal's loader has already validated the certificate.
func (t Temporal) reloadCredentials(s *Server, profile envconfig.ClientConfigProfile, log *slog.Logger) error {
	o := &s.Options
	if err := t.useAPIKeyFile(s, profile.APIKey != "", log); err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(o.HostPort)
	if o.Credentials != nil && o.ConnectionOptions.TLSDisabled && !isLoopback(host) { // allow TLS sidecars
		return fmt.Errorf("TEMPORAL_TLS: an API key is not sent to %s in plain text; enable TLS or remove the key",
			o.HostPort)
	}
	if profile.TLS == nil || o.ConnectionOptions.TLS == nil || profile.TLS.ClientCertPath == "" {
		return nil
	}
	files := keypair.Files{
		Certificate: profile.TLS.ClientCertPath, CertificateSetting: "TEMPORAL_TLS_CLIENT_CERT_PATH",
		Key: profile.TLS.ClientKeyPath, KeySetting: "TEMPORAL_TLS_CLIENT_KEY_PATH",
	}
	pair, err := reload.Open(files.Source("client certificate for Temporal", log), nil)
	if err != nil {
		return err
	}
	s.Files = append(s.Files, pair)
	o.ConnectionOptions.TLS.Certificates = nil
	o.ConnectionOptions.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return pair.Current().Certificate, nil
	}
	return nil
}

func (t Temporal) useAPIKeyFile(s *Server, hasStaticKey bool, log *slog.Logger) error {
	switch {
	case t.APIKeyFile == "":
		return nil
	case hasStaticKey:
		return fmt.Errorf("temporal.apiKeyFile: %q conflicts with the key in TEMPORAL_API_KEY or the profile; set only one",
			t.APIKeyFile)
	}
	key, err := reload.Open(apiKeySource(t.APIKeyFile, log), nil)
	if err != nil {
		return err
	}
	s.Files = append(s.Files, key)
	o := &s.Options
	o.Credentials = client.NewAPIKeyDynamicCredentials(func(context.Context) (string, error) {
		return key.Current(), nil
	})
	if o.ConnectionOptions.TLS == nil && !o.ConnectionOptions.TLSDisabled {
		o.ConnectionOptions.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return nil
}

func apiKeySource(path string, log *slog.Logger) reload.Source[string] {
	return reload.Source[string]{
		Name:  "Temporal API key",
		Paths: []string{path},
		Read: func() (reload.Texts, error) {
			text, err := limitfile.Read(path, limitfile.MaxToken)
			if err != nil {
				return nil, fmt.Errorf("temporal.apiKeyFile: %w", err)
			}
			return reload.Texts{text}, nil
		},
		Parse: func(texts reload.Texts) (string, error) {
			key := strings.TrimSpace(string(plaintext.Decode(texts[0])))
			if key == "" || strings.ContainsFunc(key, unprintable) {
				return "", fmt.Errorf("temporal.apiKeyFile: %s: must contain the key on a single line", path)
			}
			return key, nil
		},
		Log: log,
	}
}

// unprintable reports whether r is invalid in a bearer token.
func unprintable(r rune) bool { return r <= ' ' || r > '~' }
