package sitecert

import (
	"context"
	"crypto/x509"
	"errors"
	"net/url"
	"slices"
	"time"
)

const (
	// maxFetches limits the requests for one chain, including redirects.
	maxFetches = 5
	// MaxFileSize is how much of a response a FetchFunc should read.
	MaxFileSize = 64 << 10
)

// FetchFunc requests an http:// URL, and returns either its content or where it redirects to. After a failure it
// returns neither. The URL comes from a certificate that has not been verified, so anyone may have chosen it.
type FetchFunc func(ctx context.Context, u *url.URL) (content []byte, location string)

// IncompleteChain is the error for a certificate that may be valid once its issuer has been fetched.
type IncompleteChain struct {
	error
	verifier *Verifier
	name     string
	sent     []*x509.Certificate
}

func (c *IncompleteChain) Unwrap() error { return c.error }

// Complete fetches what is missing, so that the next Verify can succeed. Callers that need the same issuer take
// turns, and so share the first success.
//
// The wait and the fetching may each take timeout. With one deadline for both, the callers behind a hanging exit would
// start with no time left, and their failures would block the certificate for every exit.
func (c *IncompleteChain) Complete(ctx context.Context, timeout time.Duration, fetch FetchFunc) {
	v, leaf := c.verifier, c.sent[0]
	waiting, stopWaiting := context.WithTimeout(ctx, timeout)
	defer stopWaiting()
	unlock, err := v.fetching.Lock(waiting, issuerOf(leaf))
	if err != nil {
		return
	}
	defer unlock()
	if stillNeeded := errors.As(v.Verify(c.name, c.sent), new(*IncompleteChain)); !stillNeeded {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if chain := c.search(ctx, fetch); chain != nil {
		v.remember(chain)
	} else if !errors.Is(ctx.Err(), context.Canceled) {
		v.addFailure(leaf)
	}
}

// search follows the URLs of issuers, depth first, and returns a verified chain or nil.
func (c *IncompleteChain) search(ctx context.Context, fetch FetchFunc) []*x509.Certificate {
	certificates := slices.Clone(c.sent)
	queue := issuerURLs(c.sent)
	tried := map[string]bool{}
	for len(queue) > 0 && len(tried) < maxFetches && ctx.Err() == nil {
		next := queue[0]
		queue = queue[1:]
		if tried[next.String()] {
			continue
		}
		tried[next.String()] = true

		content, location := fetch(ctx, next)
		if location != "" {
			queue = append(httpURLs(next, location), queue...)
			continue
		}
		fetched := parseCertificates(content)
		certificates = append(certificates, fetched...)
		if chain, err := c.verifier.chain(c.name, certificates); err == nil {
			return chain
		}
		queue = append(issuerURLs(fetched), queue...)
	}
	return nil
}

func issuerURLs(certificates []*x509.Certificate) (urls []*url.URL) {
	for _, c := range certificates {
		urls = append(urls, httpURLs(new(url.URL), c.IssuingCertificateURL...)...)
	}
	return urls
}

// httpURLs resolves references, and keeps the http:// ones as browsers do. Fetching over TLS would need another
// verification.
func httpURLs(base *url.URL, references ...string) (urls []*url.URL) {
	for _, reference := range references {
		if u, err := base.Parse(reference); err == nil && u.Scheme == "http" && u.Host != "" {
			urls = append(urls, u)
		}
	}
	return urls
}
