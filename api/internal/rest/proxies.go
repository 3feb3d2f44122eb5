package rest

import (
	"context"
	"net/http"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

// ApplyProxy creates or updates a proxy.
func (h *Handler) ApplyProxy(
	ctx context.Context, r openapi.ApplyProxyRequestObject,
) (openapi.ApplyProxyResponseObject, error) {
	if err := checkKey(r.Params.IdempotencyKey); err != nil {
		return nil, err
	}
	metadata, err := desiredMetadata(r.Namespace, r.Name, r.Body.Metadata)
	if err != nil {
		return nil, err
	}
	desired := v1.Proxy{Metadata: metadata, Spec: r.Body.Spec}
	if err := speccheck.Proxy(desired); err != nil {
		return nil, err
	}
	if err := authorizeProxy(ctx, desired); err != nil {
		return nil, err
	}
	req, err := prepareApply(writeHeaders{r.Params.IdempotencyKey, r.Params.IfMatch}, desired)
	if err != nil {
		return nil, err
	}
	applied, created, err := h.fleet.Apply(ctx, desired, req)
	if err != nil {
		return nil, h.proxies.notFoundAsPrecondition(req, err)
	}
	return awaitSettled(ctx, h, r.Params.Wait, h.proxies.respond(applyStatus(created), applied))
}

// GetProxy reads a proxy.
func (h *Handler) GetProxy(
	ctx context.Context, r openapi.GetProxyRequestObject,
) (openapi.GetProxyResponseObject, error) {
	p, err := h.Get(ctx, r.Namespace, r.Name)
	if err != nil {
		return nil, err
	}
	return h.proxies.respond(http.StatusOK, p), nil
}
