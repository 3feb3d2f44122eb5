package fleet

import (
	"context"
	"fmt"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
)

// List returns the proxies of a namespace, or of all namespaces for "", sorted by namespace and
// name. It is eventually consistent. A workflow started without a memo, as by the Temporal CLI,
// is omitted until a worker has run it.
func (c *Client) List(ctx context.Context, namespace string) ([]v1.Proxy, error) {
	if err := checkName("metadata.namespace", namespace); namespace != "" && err != nil {
		return nil, err
	}
	var all []v1.Proxy
	for info, err := range c.reader.Scan(ctx, visibility.OpenRuns(namespace)) {
		if err != nil {
			return nil, err
		}
		p, err := c.reader.Proxy(info)
		switch {
		case err == nil:
			all = append(all, p)
		case codec.IsUnreadable(err):
			// A missing codec key could hide most of the fleet, so fail the whole list.
			return nil, err
		default: // skip a corrupt memo; Get reports the error
		}
	}
	return visibility.SortUnique(all), nil
}

// OfProvider returns a provider's proxies in every phase. It is eventually consistent and
// skips undecodable proxies.
func (c *Client) OfProvider(ctx context.Context, provider string) ([]v1.Proxy, error) {
	return AllPhases(ctx, c, provider, func(p v1.Proxy) v1.Proxy { return p })
}

// AllPhases returns project(p) for each of a provider's proxies.
func AllPhases[T any](ctx context.Context, c *Client, provider string, project func(v1.Proxy) T) ([]T, error) {
	if err := checkName("provider", provider); err != nil {
		return nil, err
	}
	query := fmt.Sprintf("%s AND ProxyProvider = '%s'", visibility.OpenRuns(""), provider)
	return visibility.Collect(ctx, c.reader, query, project)
}

func checkName(field, name string) error {
	if !v1.IsName(name) {
		return &v1.FieldError{Field: field, Value: name, Problem: "is not a DNS label"}
	}
	return nil
}
