package instance

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/providers"
)

const (
	// confirmTimeout bounds the listing that confirms a NotFound.
	confirmTimeout = 8 * time.Second
	// A listing that is slow, or has more than largeListing instances, is not repeated for
	// listingCooldown: deleting a fleet would otherwise take quadratic work. Meanwhile the
	// workflow relies on a second NotFound.
	largeListing    = 100
	listingCooldown = time.Minute
)

var errListingCooldown = errors.New("the provider was listed recently")

// confirmGone checks a NotFound from Get against the provider's listing. The listing
// exposes a false NotFound, and an instance of the same UID that the workflow does not
// know about, for example after a workflow reset.
func (a *Activities) confirmGone(ctx context.Context, ref Ref) (Observation, error) {
	owned := func(i providers.Instance) bool { return i.UID == ref.UID }
	all, shared, err := a.sharedInventory(ctx, ref.Provider)
	if shared && slices.ContainsFunc(all.Instances, owned) {
		// That listing may have started before the instance was gone. The next one cannot.
		all, _, err = a.sharedInventory(ctx, ref.Provider)
	}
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

// sharedInventory lists a provider. Concurrent callers share one listing.
func (a *Activities) sharedInventory(ctx context.Context, provider string) (providers.Inventory, bool, error) {
	v, err, shared := a.listings.Do(provider, func() (any, error) {
		start := time.Now()
		stored, _ := a.nextListing.Load(provider)
		if next, ok := stored.(time.Time); ok && start.Before(next) {
			return nil, errListingCooldown
		}
		ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
		defer cancel()
		all, err := call(ctx, a, provider, invoke.Inventory)
		if len(all.Instances) > largeListing || time.Since(start) > confirmTimeout/2 {
			a.nextListing.Store(provider, start.Add(listingCooldown))
		}
		return all, err
	})
	all, _ := v.(providers.Inventory)
	return all, shared, err
}
