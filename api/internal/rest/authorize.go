package rest

import (
	"cmp"
	"context"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

// Get returns a redacted proxy. One that the token may not see is reported as not found.
func (h *Handler) Get(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	if err := checkNames(namespace, name); err != nil {
		return v1.Proxy{}, err
	}
	p, err := h.fleet.Get(ctx, namespace, name)
	if err == nil && !access.Of(ctx).Sees(p.Metadata.Namespace, p.Metadata.Labels) {
		return v1.Proxy{}, fleet.ErrNotFound
	}
	return redacted(p), err
}

// checkVisible checks a proxy against the token's label selector, if it has one.
func (h *Handler) checkVisible(ctx context.Context, namespace, name string) error {
	if !access.Of(ctx).Labelled() {
		return nil
	}
	_, err := h.Get(ctx, namespace, name)
	return err
}

// authorizeApply checks the desired secrets and labels. guardLabels checks the existing labels.
func authorizeApply(ctx context.Context, desired v1.Proxy) error {
	grant := access.Of(ctx)
	if err := cmp.Or(
		authorizeSecret(grant, "spec.cloudInit.secretRef", desired.Spec.CloudInit.SecretRef),
		authorizeSecret(grant, "spec.authRef", desired.Spec.AuthRef),
		authorizeSecret(grant, "spec.healthCheck.proxyAuthRef", desired.Spec.HealthCheck.ProxyAuthRef),
	); err != nil {
		return err
	}
	if grant.Labelled() && !grant.Sees(desired.Metadata.Namespace, desired.Metadata.Labels) {
		return problem.Forbidden.ForField("metadata.labels", grant.Labels(),
			"is the selector of token "+grant.Name+"; set labels that match it")
	}
	return nil
}

// authorizeSecret checks a shared reference. ValidateIn confines the others to the proxy's namespace.
func authorizeSecret(grant *access.Grant, field string, ref *v1.SecretRef) error {
	if ref == nil || ref.Namespace != "" || grant.MayUseSharedSecret(ref.Name, ref.Key) {
		return nil
	}
	return problem.Forbidden.ForField(field, ref.Name+"/"+ref.Key,
		"is not in the sharedSecrets of the token "+grant.Name+"; add it, or use a secret of the proxy's namespace")
}
