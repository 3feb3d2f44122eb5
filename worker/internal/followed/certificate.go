package followed

import (
	"crypto/tls"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
)

// ServerTLS returns the TLS configuration of the settings under section, or nil if they are
// unset. A rotated certificate applies to new handshakes.
func (f *Files) ServerTLS(cfg config.TLS, section string) (*tls.Config, error) {
	if cfg == (config.TLS{}) {
		return nil, nil // TLS is optional
	}
	files := filesOf(cfg, section)
	source := files.Source("certificate of "+section, f.log)
	// A port cannot go on without its certificate, so this is the one private key that is remembered. That is done only
	// in a fleet folder, which holds secrets anyway.
	if f.life.Instructions().MemoryFile != "" {
		source.Keep = func(p keypair.Pair) reload.Texts { return p.PEM }
	}
	source.Recover = func(last reload.Record, _ reload.Texts) (keypair.Pair, string, error) {
		if len(last.Kept) != len(source.Paths) {
			return keypair.Pair{}, "every handshake on its port fails", nil
		}
		pair, err := files.Parse(last.Kept)
		return pair, "", err
	}
	pair, err := reload.Open(source, f.Fallback())
	if err != nil {
		return nil, err
	}
	f.Add(portCertificate{Value: pair, section: section})
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair.Current().Certificate, nil },
	}, nil
}

// CheckTLS returns the error with which ServerTLS would fail in a worker that has never run.
func CheckTLS(cfg config.TLS, section string) error {
	if cfg == (config.TLS{}) {
		return nil
	}
	_, err := reload.Open(filesOf(cfg, section).Source("certificate of "+section, nil), nil)
	return err
}

func filesOf(cfg config.TLS, section string) keypair.Files {
	return keypair.Files{
		Certificate: cfg.Certificate, CertificateSetting: section + ".certificate",
		Key: cfg.Key, KeySetting: section + ".key",
	}
}

// portCertificate is the certificate that a section of the settings names, such as api.tls.
type portCertificate struct {
	*reload.Value[keypair.Pair]
	section string
}

// Problems implements problems.Source.
func (c portCertificate) Problems() []v1.FleetProblem {
	found := ProblemsOf(c.State())
	certificate := c.Current().Certificate
	if certificate == nil || certificate.Leaf == nil {
		return found
	}
	now := time.Now()
	if leaf := certificate.Leaf; status.ExpiresSoon(leaf.NotBefore, leaf.NotAfter, now) {
		found = append(found, status.Expiring(c.section, "The certificate of "+c.section, leaf.NotAfter, now,
			"Replace the files that "+c.section+" names. They are read again without a restart."))
	}
	return found
}
