package fleet

import (
	"context"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

// Follow is like List for all namespaces, but caches the result and queries only for changes.
func (c *Client) Follow(ctx context.Context) (fleetview.Listing, error) { return c.cache.Follow(ctx) }

// Cached is like AllPhases, but reads the result of Follow. A worker that looks at the whole fleet
// every few minutes then needs a few Visibility calls instead of one per page, and the projections
// share their strings with the cache.
func Cached[T any](ctx context.Context, c *Client, provider string, project func(v1.Proxy) T) ([]T, error) {
	matching, err := c.Shared(ctx, provider)
	if err != nil {
		return nil, err
	}
	all := make([]T, len(matching))
	for i, p := range matching {
		all[i] = project(*p)
	}
	return all, nil
}

// Shared returns a provider's proxies in every phase, without copying them from the result of Follow.
// The caller must not modify the proxies.
func (c *Client) Shared(ctx context.Context, provider string) ([]*v1.Proxy, error) {
	listing, err := c.Follow(ctx)
	if codec.IsUnreadable(err) { // one memo with a missing codec key must not stop the work on all others
		return AllPhases(ctx, c, provider, func(p v1.Proxy) *v1.Proxy { return &p })
	}
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(listing.Proxies), func(p *v1.Proxy) bool {
		return p.Spec.Provider != provider
	}), nil
}

// CachedUIDs is like OpenUIDs, but reads the result of Follow, which omits undecodable proxies.
func CachedUIDs(ctx context.Context, c *Client) (map[string]bool, error) {
	listing, err := c.Follow(ctx)
	if codec.IsUnreadable(err) {
		return c.OpenUIDs(ctx)
	}
	if err != nil {
		return nil, err
	}
	uids := make(map[string]bool, len(listing.Proxies))
	for _, p := range listing.Proxies {
		uids[p.Metadata.UID] = true
	}
	return uids, nil
}

// Pages splits the serving proxies into pages for a health round, and returns their tokens.
func (c *Client) Pages(ctx context.Context, size int) ([][]byte, error) {
	return c.cache.Pages(ctx, size)
}

// Page returns the proxies for a token from Pages.
func (c *Client) Page(ctx context.Context, size int, token []byte) ([]v1.Proxy, error) {
	return c.cache.Page(ctx, size, token)
}
