// Package rest implements the proxy, Pool, provider and health operations of the HTTP API.
package rest

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/auth"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

// Fleet is the part of *fleet.Client that the handlers use.
type Fleet interface {
	Apply(ctx context.Context, p v1.Proxy, r fleet.Request) (applied v1.Proxy, created bool, err error)
	Get(ctx context.Context, namespace, name string) (v1.Proxy, error)
	Delete(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	LeaveBehind(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	Replace(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	Retry(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	Hold(ctx context.Context, namespace, name string, h v1.Hold, r fleet.Request) (v1.Proxy, error)
	Resume(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
	Timeline(ctx context.Context, namespace, name string) ([]v1.Event, error)
	PoolFleet
	LastChecks(ctx context.Context) (time.Time, map[string]v1.ProviderCheck, error)
	Ready(ctx context.Context) error
}

// Handler has one method per OpenAPI operation. Callers must check the token's scope and
// namespace first; the methods check its label selector.
type Handler struct {
	*Catalog

	fleet     Fleet
	poolFleet PoolFleet
	proxies   *resource[v1.Proxy]
	pools     *resource[v1.Pool]
	view      *fleetview.View
	clock     fleetview.Clock
	shutdown  <-chan struct{}
	waitSlots auth.WaitSlots

	refreshWaiters atomic.Int64
}

// New returns a Handler that records its writes in view. Closing shutdown ends all waits.
func New(
	f Fleet, view *fleetview.View, clock fleetview.Clock,
	providers func() (v1.ProviderList, bool), shutdown <-chan struct{},
) *Handler {
	h := &Handler{poolFleet: f, view: view, clock: clock, shutdown: shutdown}
	h.Catalog = NewCatalog(f.LastChecks, clock, providers)
	h.proxies, h.pools = proxyResource(f, view), h.poolResource()
	h.fleet = writeThrough{f, view, h.proxies}
	return h
}
