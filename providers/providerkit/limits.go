package providerkit

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

// This file keeps a broken endpoint, or a broken relay before it, from exhausting the memory. Each limit ends in an
// error and never in a shorter answer, because orphan collection and drift sweeps act on what a listing lacks.

// MaxResponseBytes limits the body of a response from a cloud's API. The largest real one is a page of 100 Compute
// Engine instances, each with up to 512 KiB of metadata.
const MaxResponseBytes = 64 << 20

// MaxCredentialsBytes limits the body of a response from a service that issues tokens or keys.
const MaxCredentialsBytes = 1 << 20

// The limits of one listing. The smallest pages, Hetzner's, have 50 entries.
const (
	maxPages   = 2000
	maxEntries = 100_000
)

// LimitResponses applies LimitBody to each response of next. If next decompresses, the limit is on the result.
func LimitResponses(next http.RoundTripper, limit int64) http.RoundTripper {
	return limitingTransport{next, limit}
}

type limitingTransport struct {
	next  http.RoundTripper
	limit int64
}

func (t limitingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	LimitBody(response, t.limit)
	return response, nil
}

// LimitBody makes the body of response fail with an ErrTransient if it has more than limit bytes.
func LimitBody(response *http.Response, limit int64) {
	response.Body = &limitedBody{ReadCloser: response.Body, limit: limit}
}

type limitedBody struct {
	io.ReadCloser
	limit, read int64
}

func (b *limitedBody) Read(p []byte) (int, error) {
	if b.read > b.limit {
		return 0, b.tooLarge()
	}
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	if b.read > b.limit {
		return 0, b.tooLarge()
	}
	return n, err
}

func (b *limitedBody) tooLarge() error {
	return brokenEndpoint("the response is larger than the limit of " + limitfile.Size(b.limit))
}

// Paging ends a listing that would never end by itself. Use a zero value for each listing.
type Paging struct {
	seen map[[sha256.Size]byte]bool // digests, because a token may be as long as a response
}

// Continue must be called before asking for each page after the first. token is what names that page, such as its
// number, and entries is how many the listing holds so far. After an error, which is an ErrTransient, the caller must
// discard those entries.
func (p *Paging) Continue(token string, entries int) error {
	digest := sha256.Sum256([]byte(token))
	if p.seen[digest] {
		return ErrRepeatedPage
	}
	if p.seen == nil {
		p.seen = map[[sha256.Size]byte]bool{}
	}
	p.seen[digest] = true
	return CheckListing(1+len(p.seen), entries)
}

// ErrRepeatedPage is the ErrTransient for a page that points to itself, or to an earlier one.
var ErrRepeatedPage = brokenEndpoint("the listing repeats a page")

// CheckListing applies the limits of Paging to a listing whose pages are not read in order.
func CheckListing(pages, entries int) error {
	switch {
	case pages > maxPages:
		return brokenEndpoint(fmt.Sprintf("the listing has more than %d pages", maxPages))
	case entries > maxEntries:
		return brokenEndpoint(fmt.Sprintf("the listing has more than %d entries", maxEntries))
	}
	return nil
}

func brokenEndpoint(problem string) error {
	return Transientf("%s; check the API's endpoint, and any proxy before it", problem)
}
