package config

import (
	"crypto/x509"
	"fmt"
	"log/slog"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
)

const (
	keyIntercept            = "gateway.intercept"
	keyInterceptCertificate = keyIntercept + ".certificate"
	keyInterceptKey         = keyIntercept + ".key"
	keySiteCA               = keyIntercept + ".siteCA"
)

// Intercept names the files with which the gateway serves clients that ask for tls-intercept.
type Intercept struct {
	CA     TLS
	SiteCA string // optional; roots for sites, in addition to the system's
}

// Enabled reports whether a CA is set.
func (i Intercept) Enabled() bool { return i.CA != TLS{} }

// Open loads the files. The issuer is nil without a CA, and the roots are nil without SiteCA.
func (i Intercept) Open(log *slog.Logger) (issuer *ca.Issuer, siteRoots *x509.CertPool, err error) {
	if i.SiteCA != "" {
		roots, err := reload.Open(i.SiteRootsSource(), nil)
		if err != nil {
			return nil, nil, err
		}
		siteRoots = roots.Current()
	}
	if !i.Enabled() { // the gateway still verifies the sites whose robots.txt it fetches
		return nil, siteRoots, nil
	}
	issuer, err = ca.Open(i.CAFiles(), log)
	return issuer, siteRoots, err
}

// CAFiles returns the files of the CA.
func (i Intercept) CAFiles() keypair.Files {
	return keypair.Files{
		Certificate: i.CA.Certificate, CertificateSetting: keyInterceptCertificate,
		Key: i.CA.Key, KeySetting: keyInterceptKey,
	}
}

// SiteRootsSource returns SiteCA for reload.Open.
func (i Intercept) SiteRootsSource() reload.Source[*x509.CertPool] {
	return reload.Source[*x509.CertPool]{
		Name:  "file of " + keySiteCA,
		Paths: []string{i.SiteCA},
		Read: func() (reload.Texts, error) {
			text, err := keypair.ReadPEM(i.SiteCA)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", keySiteCA, err)
			}
			return reload.Texts{text}, nil
		},
		Parse: func(texts reload.Texts) (*x509.CertPool, error) {
			roots, err := ca.SiteRoots(texts[0])
			if err != nil {
				return nil, fmt.Errorf("%s: %s: %w", keySiteCA, i.SiteCA, err)
			}
			return roots, nil
		},
		Recover: reload.Without[*x509.CertPool]("only the system's roots verify sites"),
	}
}

func (i Intercept) validate() error { return i.CA.validate(keyIntercept) }

func interceptSettings() []setting {
	return []setting{
		{
			keyInterceptCertificate, "gateway-intercept-certificate", "", "PEM certificate of the CA for clients with " +
				"tls-intercept in their user name, reloaded on change; unset refuses them",
			func(c *Config, v string) error { c.Gateway.Intercept.CA.Certificate = v; return nil },
		},
		{
			keyInterceptKey, "gateway-intercept-key", "", "PEM private key for " + keyInterceptCertificate,
			func(c *Config, v string) error { c.Gateway.Intercept.CA.Key = v; return nil },
		},
		{
			keySiteCA, "gateway-intercept-site-ca", "", "PEM roots that verify sites for interception and robots.txt, " +
				"in addition to the system's, reloaded on change",
			func(c *Config, v string) error { c.Gateway.Intercept.SiteCA = v; return nil },
		},
	}
}
