package fleet

import (
	"context"
	"fmt"

	"go.temporal.io/api/workflowservice/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleet/fleeterr"
	"github.com/egressfleet/egressfleet/internal/fleet/visibility"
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

// Running returns project(p) for each of a provider's proxies in phase Running. Only the
// projections are retained, because there may be thousands. It is eventually consistent.
func Running[T any](ctx context.Context, c *Client, provider string, project func(v1.Proxy) T) ([]T, error) {
	return mapProvider(ctx, c, provider, fmt.Sprintf(" AND ProxyPhase = '%s'", v1.PhaseRunning), project)
}

// AllPhases is like Running, but includes the proxies in every phase.
func AllPhases[T any](ctx context.Context, c *Client, provider string, project func(v1.Proxy) T) ([]T, error) {
	return mapProvider(ctx, c, provider, "", project)
}

func mapProvider[T any](
	ctx context.Context, c *Client, provider, filter string, project func(v1.Proxy) T,
) ([]T, error) {
	if err := checkName("provider", provider); err != nil {
		return nil, err
	}
	query := fmt.Sprintf("%s AND ProxyProvider = '%s'%s", visibility.OpenRuns(""), provider, filter)
	return visibility.Collect(ctx, c.reader, query, project)
}

// Busy counts a provider's proxies that are pending, provisioning or replacing. It is eventually
// consistent.
func (c *Client) Busy(ctx context.Context, provider string) (int, error) {
	if err := checkName("provider", provider); err != nil {
		return 0, err
	}
	n, err := c.temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{
		Query: fmt.Sprintf("%s AND ProxyProvider = '%s' AND ProxyPhase IN ('%s', '%s', '%s')",
			visibility.OpenRuns(""), provider, v1.PhasePending, v1.PhaseProvisioning, v1.PhaseReplacing),
	})
	return int(n.GetCount()), fleeterr.Translate(err)
}

func checkName(field, name string) error {
	if !v1.IsName(name) {
		return &v1.FieldError{Field: field, Value: name, Problem: "is not a DNS label"}
	}
	return nil
}
