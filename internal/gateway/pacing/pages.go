package pacing

import (
	"hash/fnv"
	"net/url"
	"time"
)

// maxRefusedPages is how many refused URLs a Pacer remembers, for all sites together. A crawler may retry one hours
// later. One that has been forgotten only counts again.
const maxRefusedPages = 50_000

// hashOf is the same in every process, because gateways tell each other of pages and paths.
func hashOf(parts ...string) uint64 {
	hash := fnv.New64a()
	for _, part := range parts {
		_, _ = hash.Write([]byte(part)) // which never fails
		_, _ = hash.Write([]byte{0})
	}
	return hash.Sum64()
}

// Page is the hash of a URL, which may hold secrets. 0 is an unknown URL.
type Page uint64

// PageOf returns the Page with the path and query of u at a host.
func PageOf(host string, u *url.URL) Page {
	return Page(hashOf(host, u.Path, u.RawQuery))
}

// Path is the hash of a URL without its query. 0 is an unknown one.
type Path uint64

// PathOf returns the Path of a path at a host.
func PathOf(host, path string) Path {
	return Path(hashOf(host, path))
}

// pageKey has an exit only if that has pauses of its own.
type pageKey struct {
	page Page
	exit string
}

// refusedPage is a URL that has not been served since it was refused.
type refusedPage struct {
	firstAt    time.Time
	rateLimits int
}

// backoff returns the pause for the next rate-limit response if the page had been tried again at once each time.
func (r refusedPage) backoff() time.Duration {
	const beyondMaxBackoff = 10 // doublings
	return minBackoff << min(r.rateLimits, beyondMaxBackoff)
}

// noteRefusedPage records a rate-limit response, and returns the earlier ones of its URL. It needs the lock.
func (p *Pacer) noteRefusedPage(exit string, r RateLimit) (earlier refusedPage) {
	if r.Page == 0 {
		return earlier
	}
	key := pageKey{r.Page, exit}
	earlier, found := p.refusedPages.Get(key)
	next := earlier
	if !found {
		next.firstAt = r.At
	}
	next.rateLimits++
	p.refusedPages.Add(key, next)
	return earlier
}
