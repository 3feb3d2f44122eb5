package config

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/contrib/envconfig"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

// reloadCredentials makes o reread the API key and client certificate from their files.
// Temporal's loader has already validated the certificate.
func (t Temporal) reloadCredentials(o *client.Options, profile envconfig.ClientConfigProfile, log *slog.Logger) error {
	if err := t.useAPIKeyFile(o, profile.APIKey != "", log); err != nil {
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
	pair, err := keypair.Open(keypair.Files{
		Certificate: profile.TLS.ClientCertPath, CertificateSetting: "TEMPORAL_TLS_CLIENT_CERT_PATH",
		Key: profile.TLS.ClientKeyPath, KeySetting: "TEMPORAL_TLS_CLIENT_KEY_PATH",
	}, log)
	if err != nil {
		return err
	}
	o.ConnectionOptions.TLS.Certificates = nil
	o.ConnectionOptions.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return pair.Current(), nil
	}
	return nil
}

func (t Temporal) useAPIKeyFile(o *client.Options, hasStaticKey bool, log *slog.Logger) error {
	switch {
	case t.APIKeyFile == "":
		return nil
	case hasStaticKey:
		return fmt.Errorf("temporal.apiKeyFile: %q conflicts with the key in TEMPORAL_API_KEY or the profile; set only one",
			t.APIKeyFile)
	}
	key := &keyFile{path: t.APIKeyFile, log: log}
	if err := key.read(); err != nil {
		return err
	}
	o.Credentials = client.NewAPIKeyDynamicCredentials(key.current)
	if o.ConnectionOptions.TLS == nil && !o.ConnectionOptions.TLSDisabled {
		o.ConnectionOptions.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return nil
}

// keyReloadInterval limits file reads, because every Temporal call needs the key.
const keyReloadInterval = time.Second

// keyFile is an API key that is reloaded from a file.
type keyFile struct {
	path string
	log  *slog.Logger

	mu      sync.Mutex
	readAt  time.Time
	key     string
	lastErr string // last logged reload error
}

// current returns the key. A failed reload keeps the previous one.
func (k *keyFile) current(context.Context) (string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.readAt) >= keyReloadInterval {
		k.logOnce(k.read())
	}
	return k.key, nil
}

// logOnce logs err unless the previous reload failed in the same way.
func (k *keyFile) logOnce(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	if text != "" && text != k.lastErr {
		k.log.Error("cannot reload the Temporal API key; keeping the previous one", slog.String("error", text))
	}
	k.lastErr = text
}

func (k *keyFile) read() error {
	k.readAt = time.Now()
	text, err := limitfile.Read(k.path, limitfile.MaxToken)
	if err != nil {
		return fmt.Errorf("temporal.apiKeyFile: %w", err)
	}
	key := strings.TrimSpace(string(text))
	if key == "" || strings.ContainsFunc(key, unprintable) {
		return fmt.Errorf("temporal.apiKeyFile: %s: must contain the key on a single line", k.path)
	}
	k.key = key
	return nil
}

// unprintable reports whether r is invalid in a bearer token.
func unprintable(r rune) bool { return r <= ' ' || r > '~' }
