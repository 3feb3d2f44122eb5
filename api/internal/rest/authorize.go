package rest

import (
	"cmp"
	"context"
	"slices"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
)

// Get returns a redacted proxy. One that the token may not see is reported as not found.
func (h *Handler) Get(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	return h.proxies.read(ctx, namespace, name)
}

// Pool is Get for a Pool.
func (h *Handler) Pool(ctx context.Context, namespace, name string) (v1.Pool, error) {
	return h.pools.read(ctx, namespace, name)
}

func (k *resource[T]) read(ctx context.Context, namespace, name string) (none T, err error) {
	if err := checkNames(namespace, name); err != nil {
		return none, err
	}
	switch o, err := k.get(ctx, namespace, name); {
	case err != nil:
		return none, err
	case !k.visible(ctx, o):
		return none, k.notFound
	default:
		return k.redact(o), nil
	}
}

func (k *resource[T]) visible(ctx context.Context, o T) bool {
	return access.Of(ctx).Sees(k.metadata(o).Namespace, k.labels(o))
}

// checkVisible validates the names, and checks the object against the token's label selector.
func (k *resource[T]) checkVisible(ctx context.Context, namespace, name string) error {
	if !access.Of(ctx).Labelled() {
		return checkNames(namespace, name)
	}
	_, err := k.read(ctx, namespace, name)
	return err
}

// authorizeProxy checks the desired secrets and labels. guardLabels checks the existing labels.
func authorizeProxy(ctx context.Context, desired v1.Proxy) error {
	grant, m := access.Of(ctx), desired.Metadata
	return cmp.Or(
		authorizeSecrets(grant, "spec", desired.Spec),
		authorizeLabels(grant, "metadata.labels", m.Namespace, m.Labels),
	)
}

// authorizePool checks the template, because it is what the members get.
func authorizePool(ctx context.Context, desired v1.Pool) error {
	grant, template := access.Of(ctx), desired.Spec.Template
	return cmp.Or(
		authorizeSecrets(grant, "spec.template.spec", template.Spec),
		authorizeLabels(grant, "spec.template.labels", desired.Metadata.Namespace, template.Labels),
	)
}

// authorizeTakeover stops a new Pool from taking back members that the token may not see.
func (h *Handler) authorizeTakeover(ctx context.Context, pool objectKey) error {
	proxies, err := h.view.ListProxies(ctx)
	if err != nil {
		return err
	}
	hidden := func(p *v1.Proxy) bool {
		return p.Metadata.Namespace == pool.namespace && p.Metadata.Pool == pool.name && !h.proxies.visible(ctx, *p)
	}
	if slices.ContainsFunc(proxies, hidden) {
		return problem.Forbidden.ForField("metadata.name", pool.name,
			"has members outside the selector of token "+access.Of(ctx).Name)
	}
	return nil
}

func authorizeLabels(grant *access.Grant, field, namespace string, labels map[string]string) error {
	if grant.Labelled() && !grant.Sees(namespace, labels) {
		return problem.Forbidden.ForField(field, grant.Labels(),
			"is the selector of token "+grant.Name+"; set labels that match it")
	}
	return nil
}

func authorizeSecrets(grant *access.Grant, field string, spec v1.ProxySpec) error {
	return cmp.Or(
		authorizeSecret(grant, field+".cloudInit.secretRef", spec.CloudInit.SecretRef),
		authorizeSecret(grant, field+".authRef", spec.AuthRef),
		authorizeSecret(grant, field+".tls", spec.TLS),
		authorizeSecret(grant, field+".healthCheck.proxyAuthRef", spec.HealthCheck.ProxyAuthRef),
	)
}

// authorizeSecret checks a shared reference. ValidateIn confines the others to the proxy's namespace.
func authorizeSecret(grant *access.Grant, field string, ref *v1.SecretRef) error {
	if ref == nil || ref.Namespace != "" || grant.MayUseSharedSecret(ref.Name, ref.Key) {
		return nil
	}
	return problem.Forbidden.ForField(field, ref.Name+"/"+ref.Key,
		"is not in the sharedSecrets of the token "+grant.Name+"; add it, or use a secret of the proxy's namespace")
}
