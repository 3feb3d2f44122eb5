package fleet

import (
	"context"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet/watch"
)

// Listing is the result of Follow.
type Listing = watch.Listing

// NewListing returns a Listing that points into proxies.
func NewListing(proxies []v1.Proxy, revision int64) Listing {
	l := Listing{Revision: revision, Proxies: make([]*v1.Proxy, len(proxies))}
	for i := range proxies {
		l.Proxies[i] = &proxies[i]
	}
	return l
}

// Follow is like List for all namespaces, but caches the result and queries only for changes.
func (c *Client) Follow(ctx context.Context) (Listing, error) { return c.cache.Follow(ctx) }

// Pages splits the serving proxies into pages for a health round, and returns their tokens.
func (c *Client) Pages(ctx context.Context, size int) ([][]byte, error) {
	return c.cache.Pages(ctx, size)
}

// Page returns the proxies for a token from Pages.
func (c *Client) Page(ctx context.Context, size int, token []byte) ([]v1.Proxy, error) {
	return c.cache.Page(ctx, size, token)
}
