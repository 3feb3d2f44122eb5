// Package ca creates the certificate authority with which the gateway intercepts TLS, and issues
// the certificates that the gateway presents in place of a site's.
package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/base/reload"
)

const (
	// The log warns during the last quarter of a CA's life, but for no longer than maxExpiryNotice.
	maxExpiryNotice = 30 * 24 * time.Hour
	warnInterval    = time.Hour
)

// ErrNotPermitted reports a host that the CA's name constraints rule out.
var ErrNotPermitted = errors.New("outside the name constraints of the gateway's CA")

// Issuer signs certificates with a CA that it reloads on change. It is safe for concurrent use.
// The errors of its methods name no paths, so they may be shown to the gateway's clients.
type Issuer struct {
	files   keypair.Files
	log     *slog.Logger
	leafKey crypto.Signer             // shared by all leaves, and never stored
	current *reload.Value[*authority] // holds nil after a start without a CA
	fixed   *authority                // in place of current, for a CA without files

	nextWarning atomic.Int64 // Unix time
}

// Open loads a CA. The certificate file holds the signing CA, optionally followed by its issuers.
// If the files later change to something that Open would reject, the previous CA stays in use.
func Open(files keypair.Files, log *slog.Logger) (*Issuer, error) {
	return open(files, log, nil, false)
}

// OpenAtStart is Open for a gateway that starts. It also accepts what a running gateway would have borne: a CA that is
// out of date, or files that have worked before and are now unusable. The Issuer then refuses every host until the
// files are corrected.
func OpenAtStart(files keypair.Files, log *slog.Logger, memory reload.Memory) (*Issuer, error) {
	return open(files, log, memory, true)
}

// FromPEM returns an Issuer for a CA that is in no file. It has no State.
func FromPEM(certificate, key []byte) (*Issuer, error) {
	i, err := newIssuer(keypair.Files{}, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	pair, err := i.files.Parse(reload.Texts{certificate, key})
	if err != nil {
		return nil, err
	}
	i.fixed, err = i.load(pair, false)
	return i, err
}

func newIssuer(files keypair.Files, log *slog.Logger) (*Issuer, error) {
	leafKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate the key for intercepted sites: %w", err)
	}
	return &Issuer{files: files, log: log, leafKey: leafKey}, nil
}

func open(files keypair.Files, log *slog.Logger, memory reload.Memory, anyDate bool) (*Issuer, error) {
	i, err := newIssuer(files, log)
	if err != nil {
		return nil, err
	}

	i.current, err = reload.Open(reload.Source[*authority]{
		Name:  "CA for tls-intercept",
		Paths: []string{files.Certificate, files.Key},
		Read:  files.Read,
		Parse: func(texts reload.Texts) (*authority, error) {
			pair, err := files.Parse(texts)
			if err != nil {
				return nil, err
			}
			a, err := i.load(pair, anyDate)
			if err != nil {
				return nil, fmt.Errorf("%s %s: %w", files.CertificateSetting, files.Certificate, err)
			}
			return a, nil
		},
		Retry:   true, // a CA may not be valid yet
		Recover: reload.Without[*authority]("tls-intercept is refused"),
		Log:     log,
	}, memory)
	if err != nil {
		return nil, err
	}

	anyDate = false // an edit must not replace the CA with one that is out of date
	return i, nil
}

// Check returns nil if Certificate would return a certificate that clients accept. It signs nothing.
func (i *Issuer) Check(host string) error {
	_, _, err := i.authorityFor(host, wallClock())
	return err
}

// Certificate returns a certificate for a DNS name or an IP address, followed by the CA's chain.
// The caller must not modify it.
func (i *Issuer) Certificate(host string) (*tls.Certificate, error) {
	now := wallClock()
	a, parsed, err := i.authorityFor(host, now)
	if err != nil {
		return nil, err
	}
	return a.certificate(parsed, now)
}

// State implements reload.File.
func (i *Issuer) State() reload.State { return i.current.State() }

// Validity returns that of the CA in use, or false if there is none.
func (i *Issuer) Validity() (notBefore, notAfter time.Time, ok bool) {
	a := i.inUse()
	if a == nil {
		return time.Time{}, time.Time{}, false
	}
	return a.valid.from, a.valid.until, true
}

func (i *Issuer) inUse() *authority {
	if i.fixed != nil {
		return i.fixed
	}
	return i.current.Current()
}

// wallClock drops the monotonic reading, which stands still while a laptop sleeps and certificates age.
func wallClock() time.Time { return time.Now().Round(0) }

// authorityFor returns the current CA, if it can vouch for host.
func (i *Issuer) authorityFor(host string, now time.Time) (*authority, hostname.Host, error) {
	a := i.inUse()
	if a == nil {
		return nil, hostname.Host{}, errors.New("the gateway cannot load its CA; `egressfleet status` says why")
	}
	i.warnOfExpiry(a.valid, now)
	parsed, err := hostname.Parse(host)
	switch {
	case err != nil:
	case now.After(a.valid.until):
		err = fmt.Errorf("the gateway's CA expired at %s; replace %s and its key, as with `egressfleet ca create`",
			timestamp(a.valid.until), i.files.CertificateSetting)
	case now.Before(a.valid.from):
		err = fmt.Errorf("the gateway's CA is not valid before %s; correct the gateway's clock", timestamp(a.valid.from))
	case !a.chain.permits(parsed):
		err = fmt.Errorf("%s is %w; connect without tls-intercept, or set %s to a CA that covers it",
			parsed.Name, ErrNotPermitted, i.files.CertificateSetting)
	}
	return a, parsed, err
}

// load validates a CA. With anyDate, it need not be valid now.
func (i *Issuer) load(pair keypair.Pair, anyDate bool) (*authority, error) {
	certificates, err := parseCertificates(pair.PEM[0])
	if err != nil {
		return nil, err
	}
	ch, now := chain(certificates), wallClock()
	validAt := now
	if anyDate {
		validAt = ch.validity().until
	}
	if err := ch.validate(validAt); err != nil {
		return nil, err
	}
	a := &authority{
		chain: ch, valid: ch.validity(), key: pair.Certificate.PrivateKey, leafKey: i.leafKey,
		leaves: lru.New[string, leaf](maxLeaves),
	}
	// Some keys load but cannot sign, such as RSA keys below 1024 bits.
	if _, err := a.sign(hostname.Host{Name: "test.invalid"}, validAt); err != nil {
		return nil, err
	}
	i.log.Info("loaded the CA for tls-intercept", slog.String("subject", ch[0].Subject.String()),
		slog.String("expires", timestamp(a.valid.until)))
	i.nextWarning.Store(0)
	i.warnOfExpiry(a.valid, now)
	return a, nil
}

// warnOfExpiry logs at most once per warnInterval.
func (i *Issuer) warnOfExpiry(valid period, now time.Time) {
	notice := min(maxExpiryNotice, valid.until.Sub(valid.from)/4)
	next := i.nextWarning.Load()
	if valid.until.Sub(now) > notice || now.Unix() < next ||
		!i.nextWarning.CompareAndSwap(next, now.Add(warnInterval).Unix()) {
		return
	}
	setting := slog.String("setting", i.files.CertificateSetting)
	expires := slog.String("expires", timestamp(valid.until))
	if now.After(valid.until) {
		i.log.Error("the CA has expired, so tls-intercept is refused; replace it", setting, expires)
		return
	}
	i.log.Warn("the CA for tls-intercept expires soon; let clients trust a new one, then replace it", setting, expires)
}
