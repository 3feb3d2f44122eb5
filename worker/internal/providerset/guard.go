package providerset

import (
	"context"
	"fmt"

	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

// guarded is a provider that obeys its supervision.ProviderFlags. Reads always pass, so that the status shows the
// backend's own error.
type guarded struct {
	providers.Provider
	name  string
	flags supervision.ProviderFlags
}

// guard returns p itself in a fleet without flags.
func guard(p providers.Provider, name string, flags supervision.ProviderFlags) providers.Provider {
	if flags.Dir == "" {
		return p
	}
	g := &guarded{Provider: p, name: name, flags: flags}
	var out providers.Provider = g
	if inner, ok := providers.As[providers.Inventorier](p); ok {
		out = &guardedInventory{guarded: g, inner: inner}
	}
	if inner, ok := providers.As[providers.Firewalled](p); ok {
		out = &guardedFirewall{Provider: out, Firewalled: inner, guarded: g}
	}
	return out
}

func (g *guarded) Unwrap() providers.Provider { return g.Provider }

func (g *guarded) isWithheld() bool { return g.flags.Has(g.name, supervision.Withheld) }

// Create refuses with the class that maxInstances uses, after which a Pool turns to its other entries at once, and a
// proxy asks again. A transient error would be retried for minutes first, and a permanent one only after an hour.
func (g *guarded) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	if g.isWithheld() {
		return "", providers.Wrap(providers.ErrQuotaExceeded, providers.OpCreate, g.name, "", providererr.ErrNotListed)
	}
	if err := g.flags.Clear(g.name, supervision.Unused); err != nil {
		err = fmt.Errorf("cannot record that the run uses this provider: %w", err)
		return "", providers.Wrap(providers.ErrTransient, providers.OpCreate, g.name, "", err)
	}
	return g.Provider.Create(ctx, req)
}

func (g *guarded) Delete(ctx context.Context, id string) error {
	if g.isWithheld() {
		return providers.Wrap(providers.ErrTransient, providers.OpDelete, g.name, id, providererr.ErrNotListed)
	}
	return g.Provider.Delete(ctx, id)
}

func (g *guarded) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	return g.Provider.ListByTag(g.forListing(ctx))
}

func (g *guarded) forListing(ctx context.Context) context.Context {
	if g.isWithheld() {
		return upkeep.Skip(ctx)
	}
	return ctx
}

type guardedInventory struct {
	*guarded
	inner providers.Inventorier
}

func (g *guardedInventory) Inventory(ctx context.Context) (providers.Inventory, error) {
	return g.inner.Inventory(g.forListing(ctx))
}

// guardedFirewall keeps this machine's address from replacing that of another copy of the folder.
type guardedFirewall struct {
	providers.Provider
	providers.Firewalled
	guarded *guarded
}

func (g *guardedFirewall) Unwrap() providers.Provider { return g.Provider }

func (g *guardedFirewall) SyncFirewall(ctx context.Context) error {
	if g.guarded.isWithheld() {
		return providererr.ErrNotListed
	}
	return g.Firewalled.SyncFirewall(ctx)
}
