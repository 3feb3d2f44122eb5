// Package sitecert verifies the certificates of sites as browsers do. If a site omits an intermediate certificate,
// that is fetched from the URL in its certificate (RFC 5280, section 4.2.2.1).
//
// Verifier.Verify does no I/O. If it returns an *IncompleteChain, the caller closes the connection, calls Complete
// and connects again. A fetched certificate is trusted no more than one that the site sends.
package sitecert

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/keysem"
	"github.com/egressfleet/egressfleet/internal/base/lru"
)

const (
	maxIssuers = 256
	// A certificate whose chain could not be completed maxFailures times is not tried again for failureLifetime.
	// One failure is not enough, because it may be the exit's.
	maxFailures       = 3
	failureLifetime   = time.Minute
	maxFailureRecords = 4096
)

// ErrNegativeSerial is the fault of a certificate that breaks RFC 5280, section 4.1.2.2. By default, crypto/tls fails
// to parse it. go.mod turns that off, so that a site rule can accept the certificate.
var ErrNegativeSerial = errors.New("the certificate has a negative serial number")

// Verifier verifies chains, and remembers the intermediates that have been fetched. It is safe for concurrent use.
type Verifier struct {
	roots    *x509.CertPool
	fetching keysem.Mutex[digest] // by issuer

	mu            sync.Mutex
	intermediates *lru.Cache[digest, []*x509.Certificate] // by issuer; only those that have led to a root
	failures      *lru.Cache[digest, failures]            // by certificate, so that one site cannot block another
}

type digest [sha256.Size]byte

// issuerOf is the same for the certificates that one intermediate has signed.
func issuerOf(c *x509.Certificate) digest {
	urls := strings.Join(c.IssuingCertificateURL, " ")
	return sha256.Sum256(slices.Concat(c.RawIssuer, c.AuthorityKeyId, []byte(urls)))
}

type failures struct {
	count  int
	latest time.Time
}

// NewVerifier returns a Verifier that trusts roots, or the system's if that is nil.
func NewVerifier(roots *x509.CertPool) *Verifier {
	return &Verifier{
		roots:         roots,
		intermediates: lru.New[digest, []*x509.Certificate](maxIssuers),
		failures:      lru.New[digest, failures](maxFailureRecords),
	}
}

// Verify checks the certificates that a site has sent for name, its own first. The error wraps a
// *tls.CertificateVerificationError.
func (v *Verifier) Verify(name string, sent []*x509.Certificate) error {
	_, err := v.chain(name, sent)
	if err == nil {
		return nil
	}
	err = &tls.CertificateVerificationError{UnverifiedCertificates: sent, Err: err}
	if lacksIssuer(err, sent[0]) && len(issuerURLs(sent)) > 0 && v.recentFailures(sent[0]) < maxFailures {
		return &IncompleteChain{error: err, verifier: v, name: name, sent: sent}
	}
	return err
}

// lacksIssuer reports whether another intermediate could mend err. A site may also send one that has expired.
func lacksIssuer(err error, leaf *x509.Certificate) bool {
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		return invalid.Cert != leaf
	}
	return errors.As(err, new(x509.UnknownAuthorityError))
}

// chain returns a path from the first of certificates to a root.
func (v *Verifier) chain(name string, certificates []*x509.Certificate) ([]*x509.Certificate, error) {
	leaf := certificates[0]
	if leaf.SerialNumber.Sign() < 0 {
		return nil, ErrNegativeSerial
	}

	v.mu.Lock()
	known, _ := v.intermediates.Get(issuerOf(leaf))
	v.mu.Unlock()
	pool := x509.NewCertPool()
	for _, c := range slices.Concat(certificates[1:], known) {
		pool.AddCert(c)
	}
	chains, err := leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: v.roots, Intermediates: pool})
	if err != nil {
		return nil, err
	}
	return chains[0], nil
}

func (v *Verifier) remember(chain []*x509.Certificate) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.intermediates.Add(issuerOf(chain[0]), slices.Clone(chain[1:]))
}

func (v *Verifier) recentFailures(leaf *x509.Certificate) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	record, _ := v.failures.Get(sha256.Sum256(leaf.Raw))
	if time.Since(record.latest) >= failureLifetime {
		return 0
	}
	return record.count
}

// addFailure needs the lock of the leaf's issuer in v.fetching.
func (v *Verifier) addFailure(leaf *x509.Certificate) {
	count := v.recentFailures(leaf) + 1
	v.mu.Lock()
	defer v.mu.Unlock()
	v.failures.Add(sha256.Sum256(leaf.Raw), failures{count, time.Now()})
}
