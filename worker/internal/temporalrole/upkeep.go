package temporalrole

import (
	"log/slog"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/firewall"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
)

// Upkeep is the work that follows a change of the providers: updating their firewalls, and unblocking their proxies.
// It has to see the first load too, so it is built before the providers, and a Role after them.
type Upkeep struct {
	firewalls *firewall.Keeper
	releaser  *releaser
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
func (u *Upkeep) Prepare(p providers.Provider) { u.firewalls.Prepare(p) }

// Reloaded implements providerset.Observer.
func (u *Upkeep) Reloaded(o registry.Outcome) {
	u.releaser.reloaded(o)
	u.firewalls.Reloaded(o)
}
