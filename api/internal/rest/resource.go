package rest

import (
	"context"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

type object interface{ v1.Proxy | v1.Pool }

type objectKey struct{ namespace, name string }

// resource holds what differs between proxies and Pools, for the code that they share.
type resource[T object] struct {
	noun, plural string
	notFound     error

	metadata func(T) v1.Metadata
	// labels returns the labels to which a token's selector applies.
	labels func(T) map[string]string
	redact func(T) T
	// get reads primary storage. reload does too, and updates the view.
	get, reload func(ctx context.Context, namespace, name string) (T, error)
	// settled reports whether ?wait= is over.
	settled func(T) bool
	// changesOthers extends ?wait= to the view's next refresh, so that discovery shows the changes
	// to a Pool's members.
	changesOthers bool
	// authorizeCreate, if set, checks that a token with a selector may create the object.
	authorizeCreate func(context.Context, objectKey) error
}

func proxyResource(f Fleet, view *fleetview.View) *resource[v1.Proxy] {
	return &resource[v1.Proxy]{
		noun: "proxy", plural: "proxies", notFound: fleet.ErrNotFound,
		metadata: proxyMetadata,
		labels:   func(p v1.Proxy) map[string]string { return p.Metadata.Labels },
		redact:   redacted, get: f.Get, reload: view.Reload, settled: v1.Proxy.Settled,
	}
}

func proxyMetadata(p v1.Proxy) v1.Metadata { return p.Metadata }

func (h *Handler) poolResource() *resource[v1.Pool] {
	return &resource[v1.Pool]{
		noun: "pool", plural: "pools", notFound: fleet.ErrNoPool,
		metadata: func(p v1.Pool) v1.Metadata { return p.Metadata },
		labels:   func(p v1.Pool) map[string]string { return p.Spec.Template.Labels },
		redact:   redactedPool, get: h.poolFleet.GetPool, reload: h.reloadPool, settled: poolSettled,
		changesOthers: true, authorizeCreate: h.authorizeTakeover,
	}
}

func (k *resource[T]) key(o T) objectKey {
	m := k.metadata(o)
	return objectKey{m.Namespace, m.Name}
}

// redacted masks inline cloud-init content. The fleet already does so; this is defence in depth.
func redacted(p v1.Proxy) v1.Proxy {
	p.Spec = p.Spec.Redacted()
	return p
}

func redactedPool(p v1.Pool) v1.Pool {
	p.Kind = v1.KindPool
	p.Spec = p.Spec.Redacted()
	return p
}

func checkNames(namespace, name string) error {
	return v1.Metadata{Namespace: namespace, Name: name}.Validate()
}

func checkNamespace(namespace string) error {
	const anyName = "a"
	return checkNames(namespace, anyName)
}
