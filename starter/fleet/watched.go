package fleet

import (
	"context"
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Running returns what as takes of the proxies of a provider that show themselves as
// running, as Visibility lists them. There may be thousands: no more is held of them.
func Running[T any](ctx context.Context, c *Client, provider string, as func(v1.Proxy) T) ([]T, error) {
	return mapProvider(ctx, c, provider, fmt.Sprintf(" AND ProxyPhase = '%s'", v1.PhaseRunning), as)
}

// AllPhases is like Running, but includes the proxies in every phase.
func AllPhases[T any](ctx context.Context, c *Client, provider string, as func(v1.Proxy) T) ([]T, error) {
	return mapProvider(ctx, c, provider, "", as)
}

func mapProvider[T any](ctx context.Context, c *Client, provider, filter string, as func(v1.Proxy) T) ([]T, error) {
	if !v1.IsName(provider) {
		return nil, &v1.FieldError{Field: "provider", Value: provider, Problem: "is not a DNS label"}
	}
	return shownAs(ctx, c, fmt.Sprintf("%s AND ProxyProvider = '%s'%s", running(""), provider, filter), as)
}

// Hint asks whatever proxy has that name now to look for itself, which is harmless for
// one that was made again meanwhile. One that is gone is no error.
func (c *Client) Hint(ctx context.Context, p v1.Proxy, h proxy.Hint) error {
	return c.signal(ctx, p, proxy.SignalHint, h)
}
