package firewall

import (
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/provider/rivals"
)

// WatchForRivals makes the firewalls also admit another machine that manages them, and Problems report it. It is for
// the worker of a fleet folder, and must precede Prepare.
func (k *Keeper) WatchForRivals() { k.rivals = new(rivals.Watch) }

// Problems implements problems.Source. Nothing shows when the other copy stops, so the problem lasts until a restart.
func (k *Keeper) Problems() []v1.FleetProblem {
	if k.rivals == nil {
		return nil
	}
	addresses, since := k.rivals.Found()
	if len(addresses) == 0 {
		return nil
	}
	var names []string
	for _, address := range addresses {
		names = append(names, address.String())
	}
	other := strings.Join(names, " and ")
	return []v1.FleetProblem{{
		Severity: v1.SeverityWarning, Kind: v1.ProblemSecondCopy, Since: since,
		Summary: "Another copy of this folder seems to run at " + other,
		Cause: "Something else has written that address into the fleet's firewall. So that the two do not undo each " +
			"other's work, the firewall now admits both, and orphan collection deletes nothing.",
		Next: `Stop the other copy with Ctrl-C, and never start it again; its "egressfleet down" would delete this ` +
			`fleet's VMs too. Then run "egressfleet restart" here, which closes the firewall to it.`,
	}}
}
