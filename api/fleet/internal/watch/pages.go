package watch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// servingQuery matches the phases in which a proxy may be serving.
func servingQuery() string {
	return fmt.Sprintf("%s AND ProxyPhase IN ('%s', '%s')", visibility.OpenRuns(""), v1.PhaseRunning, v1.PhaseBlocked)
}

// nameRange identifies a page by sort keys, so that any worker can resolve it.
type nameRange struct {
	From string `json:"from,omitempty"` // inclusive; empty for no bound
	To   string `json:"to,omitempty"`   // exclusive; empty for no bound
}

// rangePrefix distinguishes an encoded nameRange from a Visibility page token.
const rangePrefix = "names:"

func (p nameRange) encode() []byte {
	raw, _ := json.Marshal(p) // cannot fail
	return append([]byte(rangePrefix), raw...)
}

// parseRange decodes a token from Pages.
func parseRange(token []byte) (p nameRange, ok bool) {
	raw, ok := bytes.CutPrefix(token, []byte(rangePrefix))
	return p, ok && json.Unmarshal(raw, &p) == nil
}

func (p nameRange) contains(candidate v1.Proxy) bool {
	key := sortKey(candidate)
	return key >= p.From && (p.To == "" || key < p.To)
}

// sortKey orders like visibility.Compare, because the separator sorts before any name.
func sortKey(p v1.Proxy) string { return p.Metadata.Namespace + "\x00" + p.Metadata.Name }

// Pages splits the serving proxies into pages of the given size and returns their tokens.
func (c *Cache) Pages(ctx context.Context, size int) (pages [][]byte, err error) {
	var from string
	n := 0
	err = c.eachServing(ctx, func(p v1.Proxy) {
		if n == size {
			to := sortKey(p)
			pages, from, n = append(pages, nameRange{from, to}.encode()), to, 0
		}
		n++
	})
	if n > 0 {
		pages = append(pages, nameRange{From: from}.encode())
	}
	return pages, err
}

// Page returns the serving proxies of one page, skipping undecodable ones.
func (c *Cache) Page(ctx context.Context, size int, token []byte) (proxies []v1.Proxy, err error) {
	bounds, ok := parseRange(token)
	if !ok {
		return nil, errors.New("the token is not that of a page")
	}
	proxies = make([]v1.Proxy, 0, max(size, 0))
	err = c.eachServing(ctx, func(p v1.Proxy) {
		if bounds.contains(p) {
			proxies = append(proxies, p)
		}
	})
	return proxies, err
}

// eachServing visits the serving proxies in order. If the cache fails, for example on a missing
// codec key, it lists the decodable proxies directly. It does not when Visibility is throttled or down,
// because every batch of a round would then list the whole fleet.
func (c *Cache) eachServing(ctx context.Context, visit func(v1.Proxy)) error {
	listing, err := c.Follow(ctx)
	if errors.Is(err, fleeterr.ErrUnavailable) {
		return err
	}
	if err != nil {
		all, err := visibility.Collect(ctx, c.reader, servingQuery(), func(p v1.Proxy) v1.Proxy { return p })
		if err != nil {
			return err
		}
		for _, p := range visibility.SortUnique(all) {
			listing.Proxies = append(listing.Proxies, &p)
		}
	}
	for _, p := range listing.Proxies {
		if p.Status.Serving() {
			visit(*p)
		}
	}
	return nil
}
