package instance

import (
	"context"
	"errors"
	"slices"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/providers"
)

// confirmGone checks a NotFound from Get against the provider's listing. The listing
// exposes a false NotFound, and an instance of the same UID that the workflow does not
// know about, for example after a workflow reset.
func (a *Activities) confirmGone(ctx context.Context, ref Ref) (Observation, error) {
	owned := func(i providers.Instance) bool { return i.UID == ref.UID }
	all, err := a.listAfterNotFound(ctx, ref, owned)
	i := slices.IndexFunc(all.Instances, owned)
	if err != nil || i < 0 {
		return Observation{Gone: true, Unlisted: err == nil && len(all.Omitted) == 0}, nil
	}
	if id := all.Instances[i].ID; id != ref.ID {
		other, err := a.GetInstance(ctx, Ref{Provider: ref.Provider, ID: id})
		if !other.Gone && other.CreateFailed == nil {
			return other, err
		}
		if other.CreateFailed != nil { // it will never run, and orphan collection removes it
			return Observation{Gone: true}, nil
		}
	}
	return Observation{Gone: true, StillListed: true}, nil
}

// listAfterNotFound lists ref's provider, as far as its listingGate allows. Only a delete waits for
// a batch, so that the successor of a lost instance is not delayed.
func (a *Activities) listAfterNotFound(
	ctx context.Context, ref Ref, owned func(providers.Instance) bool,
) (providers.Inventory, error) {
	stored, _ := a.listingGates.LoadOrStore(ref.Provider, new(listingGate))
	gate, _ := stored.(*listingGate)
	list := func(ctx context.Context) (providers.Inventory, error) {
		return call(ctx, a, ref.Provider, invoke.Inventory)
	}
	all, shared, err := gate.shared(ctx, list)
	if shared && slices.ContainsFunc(all.Instances, owned) {
		// That listing may have started before the instance was gone. The next one cannot.
		all, _, err = gate.shared(ctx, list)
	}
	if ref.Deleting && errors.Is(err, errListingCooldown) {
		return gate.batched(ctx, list)
	}
	return all, err
}
