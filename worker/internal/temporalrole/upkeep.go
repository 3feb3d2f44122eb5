package temporalrole

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
	"github.com/egressfleet/egressfleet/worker/internal/firewall"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
	"github.com/egressfleet/egressfleet/worker/internal/providerset"
)

// Upkeep is the work that follows a change of the providers: updating their firewalls, and unblocking their proxies.
// It has to see the first load too, so it is built before the providers, and a Role after them.
type Upkeep struct {
	firewalls *firewall.Keeper
	releaser  *releaser
	fleet     atomic.Pointer[fleet.Client] // nil until there is a Role
}

// NewUpkeep returns an Upkeep, which does nothing until a Role runs it.
func NewUpkeep(targets Targets, log *slog.Logger) *Upkeep {
	return &Upkeep{firewalls: firewall.NewKeeper(targets.addressLookup(), log), releaser: newReleaser(log)}
}

// WatchForSecondCopy returns the source of the problem that another copy of a fleet folder is writing to the firewalls.
// It must precede the first load of the providers.
func (u *Upkeep) WatchForSecondCopy() problems.Source {
	u.firewalls.AdmitRivals()
	return u.firewalls
}

// Prepare implements providerset.Observer.
func (u *Upkeep) Prepare(p providers.Provider) {
	u.firewalls.Prepare(p)
	if limit, ok := providers.As[*ceiling.Limit](p); ok {
		limit.CountHeld(u.held)
	}
}

// held is a ceiling.HeldFunc.
func (u *Upkeep) held(ctx context.Context, provider string) ([]providers.Instance, error) {
	proxies, err := u.Proxies(ctx, provider)
	return providerset.InstancesOf(proxies), err
}

// Proxies implements providerset.Observer.
func (u *Upkeep) Proxies(ctx context.Context, provider string) ([]*v1.Proxy, error) {
	client := u.fleet.Load()
	if client == nil {
		return nil, errors.New("the worker has not started")
	}
	if provider != "" {
		return client.Shared(ctx, provider)
	}
	listing, err := client.Follow(ctx)
	return listing.Proxies, err
}

// Reloaded implements providerset.Observer.
func (u *Upkeep) Reloaded(o registry.Outcome) {
	u.releaser.reloaded(o)
	u.firewalls.Reloaded(o)
}
