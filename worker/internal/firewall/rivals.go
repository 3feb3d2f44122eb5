package firewall

import (
	"context"
	"net/netip"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// compareInterval is how often a worker outside a fleet folder compares a firewall with its own address. It must be
// well below rivals.FightMemory.
const compareInterval = time.Minute

// AdmitRivals makes the firewalls also admit another machine that manages them, and Problems report it. It is for
// the worker of a fleet folder, and must precede Prepare.
func (k *Keeper) AdmitRivals() { k.rivals.ReportOnly = false }

// Problems implements problems.Source. Nothing shows when the other copy stops, so the problem lasts until a restart.
func (k *Keeper) Problems() []v1.FleetProblem {
	addresses, since := k.rivals.Found()
	if len(addresses) == 0 {
		return nil
	}
	return []v1.FleetProblem{{
		Severity: v1.SeverityWarning, Kind: v1.ProblemSecondCopy, Since: since,
		Summary: "Another copy of this folder seems to run at " + joinAddresses(addresses),
		Cause: "Something else has written that address into the fleet's firewall. So that the two do not undo each " +
			"other's work, the firewall now admits both, and orphan collection deletes nothing.",
		Next: `Stop the other copy with Ctrl-C, and never start it again; its "egressfleet down" would delete this ` +
			`fleet's VMs too. Then run "egressfleet restart" here, which closes the firewall to it.`,
	}}
}

// keepComparing updates a provider's firewall at intervals, until ctx is done.
//
// Listings update it too, but Temporal may give them all to one worker. The provider check runs on any worker, so each
// must see for itself that a fight has begun, goes on, or has ended.
func keepComparing(ctx context.Context, all Providers, name string) {
	for sleep.For(ctx, compareInterval) == nil {
		_ = syncOnce(ctx, all, name) // the next listing makes the same calls, and reports a failure
	}
}

// Opponents returns the addresses of the other workers that keep overwriting this one's in a firewall. A fleet folder
// has none, because it admits its rivals.
func (k *Keeper) Opponents() []netip.Addr {
	if !k.rivals.ReportOnly {
		return nil
	}
	return k.rivals.Fighting(time.Now())
}

func joinAddresses(addresses []netip.Addr) string {
	var names []string
	for _, address := range addresses {
		names = append(names, address.String())
	}
	return strings.Join(names, " and ")
}
