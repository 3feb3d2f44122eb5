package server

import (
	"cmp"
	"context"
	"errors"

	"github.com/egressfleet/egressfleet/api/access"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

// seen returns a Proxy that the request's token is for. Any other one is not there.
func (h handlers) seen(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	p, err := h.fleet.Get(ctx, namespace, name)
	if err == nil && !access.Of(ctx).Sees(p.Metadata.Namespace, p.Metadata.Labels) {
		return v1.Proxy{}, fleet.ErrNotFound
	}
	return p, err
}

// mayTouch returns nil for a Proxy that the request's token is for. It asks the fleet
// only where the labels of the Proxy decide.
func (h handlers) mayTouch(ctx context.Context, namespace, name string) error {
	if !access.Of(ctx).Labelled() {
		return nil
	}
	_, err := h.seen(ctx, namespace, name)
	return err
}

// mayApply returns nil where the token is for the Proxy as it is, and as it would be.
func (h handlers) mayApply(ctx context.Context, wanted v1.Proxy) error {
	grant := access.Of(ctx)
	if err := cmp.Or(
		mayUseSecret(grant, "spec.cloudInit.secretRef", wanted.Spec.CloudInit.SecretRef),
		mayUseSecret(grant, "spec.healthCheck.proxyAuthRef", wanted.Spec.HealthCheck.ProxyAuthRef),
	); err != nil {
		return err
	}
	if !grant.Labelled() {
		return nil
	}
	if !grant.Sees(wanted.Metadata.Namespace, wanted.Metadata.Labels) {
		return &problem{
			forbidden, "metadata.labels", grant.Labels(), "is what the labels must match for the token " + grant.Name,
		}
	}
	switch is, err := h.fleet.Get(ctx, wanted.Metadata.Namespace, wanted.Metadata.Name); {
	case errors.Is(err, fleet.ErrNotFound):
		return nil
	case err == nil && !grant.Sees(is.Metadata.Namespace, is.Metadata.Labels):
		return &problem{
			forbidden, "metadata.name", wanted.Metadata.Name, "is a Proxy that the token " + grant.Name + " is not for",
		}
	default:
		return err
	}
}

// mayUseSecret checks a shared reference. ValidateIn confines the others to the proxy's namespace.
func mayUseSecret(grant *access.Grant, field string, ref *v1.SecretRef) error {
	if ref == nil || ref.Namespace != "" || grant.MayUseSharedSecret(ref.Name, ref.Key) {
		return nil
	}
	return &problem{
		forbidden, field, ref.Name + "/" + ref.Key,
		"is not in the sharedSecrets of the token " + grant.Name + "; add it, or use a secret of the proxy's namespace",
	}
}
