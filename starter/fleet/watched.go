package fleet

import (
	"context"
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Running returns project(p) for each of a provider's proxies in phase Running. Only the
// projections are retained, because there may be thousands. It is eventually consistent.
func Running[T any](ctx context.Context, c *Client, provider string, project func(v1.Proxy) T) ([]T, error) {
	return mapProvider(ctx, c, provider, fmt.Sprintf(" AND ProxyPhase = '%s'", v1.PhaseRunning), project)
}

// AllPhases is like Running, but includes the proxies in every phase.
func AllPhases[T any](ctx context.Context, c *Client, provider string, project func(v1.Proxy) T) ([]T, error) {
	return mapProvider(ctx, c, provider, "", project)
}

func mapProvider[T any](ctx context.Context, c *Client, provider, filter string, project func(v1.Proxy) T) ([]T, error) {
	if !v1.IsName(provider) {
		return nil, &v1.FieldError{Field: "provider", Value: provider, Problem: "is not a DNS label"}
	}
	return Collect(ctx, c, fmt.Sprintf("%s AND ProxyProvider = '%s'%s", OpenRuns(""), provider, filter), project)
}

// Hint prompts a proxy to observe its instance. It is harmless if the proxy was recreated, and a
// deleted proxy is not an error.
func (c *Client) Hint(ctx context.Context, p v1.Proxy, h proxy.Hint) error {
	return c.signal(ctx, p, proxy.SignalHint, h)
}
