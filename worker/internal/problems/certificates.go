package problems

import (
	"crypto/tls"
	"log/slog"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/status"
)

// ServerTLS returns the TLS configuration of the settings under section, or nil if they are
// unset. A rotated certificate applies to new handshakes.
func (l *List) ServerTLS(files config.TLS, section string, log *slog.Logger) (*tls.Config, error) {
	if files == (config.TLS{}) {
		return nil, nil // TLS is optional
	}
	pair, err := keypair.Open(keypair.Files{
		Certificate: files.Certificate, CertificateSetting: section + ".certificate",
		Key: files.Key, KeySetting: section + ".key",
	}, log)
	if err != nil {
		return nil, err
	}
	l.Add(Func(func() []v1.FleetProblem { return certificateProblems(section, pair, time.Now()) }))
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair.Current(), nil },
	}, nil
}

func certificateProblems(section string, pair *keypair.Pair, now time.Time) (problems []v1.FleetProblem) {
	if failure := pair.Failure(); failure != "" {
		problems = append(problems, status.InvalidEdit("certificate of "+section, failure))
	}
	if leaf := pair.Current().Leaf; leaf != nil && status.ExpiresSoon(leaf.NotBefore, leaf.NotAfter, now) {
		problems = append(problems, status.Expiring("The certificate of "+section, leaf.NotAfter, now,
			"Replace the files that "+section+" names. They are read again without a restart."))
	}
	return problems
}

// OfIssuer returns the problems of the CA.
func OfIssuer(issuer *ca.Issuer, now time.Time) (problems []v1.FleetProblem) {
	notBefore, notAfter, failure := issuer.State()
	if failure != "" {
		problems = append(problems, status.InvalidEdit("CA for tls-intercept", failure))
	}
	if status.ExpiresSoon(notBefore, notAfter, now) {
		problems = append(problems, status.Expiring("The CA for tls-intercept", notAfter, now,
			`Make a new one with "egressfleet ca create", let the clients trust it, and then name it in gateway.intercept.`))
	}
	return problems
}
