package rest

import (
	"context"
	"net/http"
	"strconv"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/server/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

// ApplyProxy creates or updates a proxy.
func (h *Handler) ApplyProxy(
	ctx context.Context, r openapi.ApplyProxyRequestObject,
) (openapi.ApplyProxyResponseObject, error) {
	if err := checkKey(r.Params.IdempotencyKey); err != nil {
		return nil, err
	}
	desired, err := desiredProxy(r.Namespace, r.Name, *r.Body)
	if err != nil {
		return nil, err
	}
	id, err := requestID(r.Params.IdempotencyKey, desired)
	if err != nil {
		return nil, err
	}
	if err := authorizeApply(ctx, desired); err != nil {
		return nil, err
	}
	generation, err := parseIfMatch(r.Params.IfMatch)
	if err != nil {
		return nil, err
	}
	req := fleet.Request{ID: id, IfGeneration: generation}
	applied, created, err := h.fleet.Apply(ctx, desired, req)
	switch {
	case err != nil:
		return nil, notFoundAsPrecondition(req, err)
	case !created:
		return h.awaitSettled(ctx, r.Params.Wait, proxyResponse{http.StatusOK, applied, ""})
	default:
		return h.awaitSettled(ctx, r.Params.Wait, proxyResponse{http.StatusCreated, applied, proxyPath(r.Namespace, r.Name)})
	}
}

// GetProxy reads a proxy.
func (h *Handler) GetProxy(
	ctx context.Context, r openapi.GetProxyRequestObject,
) (openapi.GetProxyResponseObject, error) {
	p, err := h.Get(ctx, r.Namespace, r.Name)
	if err != nil {
		return nil, err
	}
	return proxyResponse{http.StatusOK, p, ""}, nil
}

// desiredProxy combines the names in the path with a request body, and validates the result.
func desiredProxy(namespace, name string, body v1.Proxy) (v1.Proxy, error) {
	for _, pair := range []struct{ field, body, path string }{
		{"metadata.namespace", body.Metadata.Namespace, namespace},
		{"metadata.name", body.Metadata.Name, name},
	} {
		if pair.body != "" && pair.body != pair.path {
			return v1.Proxy{}, &v1.FieldError{
				Field: pair.field, Value: pair.body,
				Problem: "does not match " + strconv.Quote(problem.Truncate(pair.path, problem.MaxValueRunes)) + " in the path",
			}
		}
	}
	desired := v1.Proxy{
		Metadata: v1.Metadata{Namespace: namespace, Name: name, Labels: body.Metadata.Labels},
		Spec:     body.Spec,
	}
	if err := desired.Metadata.Validate(); err != nil {
		return v1.Proxy{}, err
	}
	return desired, desired.Spec.ValidateIn(namespace)
}

// redacted masks inline cloud-init content. The fleet already does so; this is defence in depth.
func redacted(p v1.Proxy) v1.Proxy {
	p.Spec = p.Spec.Redacted()
	return p
}

func checkNames(namespace, name string) error {
	return v1.Metadata{Namespace: namespace, Name: name}.Validate()
}

func proxyPath(namespace, name string) string {
	return "/v1/namespaces/" + namespace + "/proxies/" + name
}
