package teardown

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

// Gaps is what a listing does not cover.
type Gaps struct {
	Unread  []string // locations or IDs
	Pending []string // creates whose outcome is not known yet
}

// Err returns nil if the listing is complete.
func (g Gaps) Err() error {
	switch {
	case len(g.Unread) > 0:
		return errors.New("cannot read " + strings.Join(g.Unread, ", "))
	case len(g.Pending) > 0:
		return errors.New("these creates have not finished: " + strings.Join(g.Pending, ", "))
	default:
		return nil
	}
}

// ListResources returns instances and leftovers such as disks.
func ListResources(ctx context.Context, p providers.Provider) (listed []providers.Instance, _ Gaps, _ error) {
	full, ok := providers.As[providers.Inventorier](p)
	if !ok {
		instances, err := p.ListByTag(ctx)
		return instances, Gaps{}, err
	}
	inventory, err := full.Inventory(ctx)
	listed = inventory.Instances
	for _, l := range inventory.Leftovers {
		listed = append(listed, providers.Instance{ID: l.ID, UID: l.UID, Owner: l.Owner})
	}
	isPending := func(entry string) bool { return slices.Contains(inventory.Pending, entry) }
	return listed, Gaps{slices.DeleteFunc(slices.Clone(inventory.Omitted), isPending), inventory.Pending}, err
}
