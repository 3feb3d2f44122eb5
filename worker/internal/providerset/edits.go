package providerset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

// This file refuses an edit of the providers file after which a proxy's instance could not be found. The proxy would
// take it for lost and create another, and the first would go on being billed outside any ceiling or budget.
//
// The proxies say which instances there are, and not the backend. That gives someone who has lost the account a way
// out, because a proxy that is deleted with skipCleanup no longer counts. The backend's listing stands in only while
// Temporal cannot be read, which includes the start of every worker.
//
// If it cannot be told whether the instances would be found, the edit is refused too. Like any failed load, it is tried
// again every few seconds.

const (
	// proxiesTimeout bounds a read of the proxies, and backendTimeout the calls to the backend for one provider. A start
	// waits for them if the file has been edited.
	proxiesTimeout = 10 * time.Second
	backendTimeout = 20 * time.Second
)

// lostAccountStep is the way out of every refusal. The status quotes 400 characters of an error, which must include it.
const lostAccountStep = `If the account or the instances are gone for good, ` +
	`run "egressfleet delete [pool] NAME --skip-cleanup --reason WHY"`

// admit is a registry.LiveOptions.Admit.
func (t *tracker) admit(ctx context.Context, edits []registry.Edit) error {
	ctx = upkeep.Skip(ctx)
	admitted := map[string]placement{}
	for _, edit := range edits {
		before := t.placement(edit.Name)
		if before.places == nil {
			before.places = cloudapi.PlacesOf(edit.Before)
		}
		after := placement{places: cloudapi.PlacesOf(edit.After), isVerified: before.isVerified}
		if !covers(after.places, before.places) {
			if err := t.checkEdit(ctx, edit); err != nil {
				return err
			}
			after.isVerified = true
		}
		admitted[edit.Name] = after
	}
	for name, after := range admitted {
		t.update(name, func(p *placement) {
			p.places = after.places
			p.isVerified = after.isVerified
			p.moved = nil
		})
	}
	return nil
}

// covers reports whether a provider with the places of after is sure to find what it found with those of before.
func covers(after, before []string) bool {
	isLost := func(place string) bool { return !slices.Contains(after, place) }
	return before != nil && !slices.ContainsFunc(before, isLost)
}

// checkEdit returns nil if the edited provider finds every instance that there is.
func (t *tracker) checkEdit(ctx context.Context, edit registry.Edit) error {
	proxies, proxiesErr := t.readProxies(ctx, edit.Name)
	ctx, cancel := context.WithTimeout(ctx, backendTimeout)
	defer cancel()

	var instances []providers.Instance
	isComplete := true
	if proxiesErr == nil {
		instances = append(InstancesOf(proxies), beingCreated(ctx, edit.Before, proxies)...)
	} else {
		instances, isComplete = listAll(ctx, edit.Before)
	}

	if len(instances) > 0 {
		if err := checkFound(ctx, edit, instances); err != nil {
			return err
		}
	}
	if !isComplete {
		return fmt.Errorf("provider %q may still have instances, and neither Temporal nor its backend can be read; "+
			"the edit is tried again by itself", edit.Name)
	}
	return nil
}

// checkFound returns nil if edit.After finds each of the instances that still exists.
func checkFound(ctx context.Context, edit registry.Edit, instances []providers.Instance) error {
	refusal := func(fault string) error {
		return fmt.Errorf(`provider %q still has instances, %s. `+
			`Undo the edit, run "egressfleet drain --provider %s --yes", edit again, and apply your Pools. %s`,
			edit.Name, fault, edit.Name, lostAccountStep)
	}
	if edit.After == nil {
		return refusal("so it cannot be renamed or removed")
	}

	listed, _ := listAll(ctx, edit.After) // only saves calls of Get
	for _, instance := range instances {
		if slices.ContainsFunc(listed, sameAs(instance)) {
			continue
		}
		// A provider may read more than it lists, such as an instance in a region that its settings no longer name.
		_, err := edit.After.Get(ctx, instance.ID)
		switch {
		case err == nil || isGone(ctx, edit.Before, instance.ID):
		case providers.ClassOf(err) == providers.ErrNotFound:
			return refusal("and its new settings lead to another place")
		default:
			// The provider has logged err. It is left out here, because each new text would be announced again.
			return refusal(`and cannot read them with its new settings (see "egressfleet doctor")`)
		}
	}
	return nil
}

// isGone reports whether the backend says that an instance does not exist. p may be nil.
func isGone(ctx context.Context, p providers.Provider, id string) bool {
	if p == nil {
		return false
	}
	_, err := p.Get(ctx, id)
	return providers.ClassOf(err) == providers.ErrNotFound || providers.IsCreateFailed(err)
}

// beingCreated returns the listed instances whose proxies have yet to learn their IDs. It ignores a failed listing.
// Otherwise the owner could not correct a provider whose settings have never worked.
func beingCreated(ctx context.Context, p providers.Provider, proxies []*v1.Proxy) []providers.Instance {
	waiting := map[string]bool{}
	for _, proxy := range proxies {
		if proxy.Status.ProviderID == "" {
			waiting[proxy.Metadata.UID] = true
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, backendTimeout/2) // leaves time for the edited provider
	defer cancel()
	listed, _ := listAll(ctx, p)
	return slices.DeleteFunc(listed, func(i providers.Instance) bool { return !waiting[i.UID] })
}

// listAll returns what p lists, and whether that covers every location that p may use. p may be nil.
func listAll(ctx context.Context, p providers.Provider) (_ []providers.Instance, isComplete bool) {
	if p == nil {
		return nil, false
	}
	listing, err := inventory(ctx, p)
	mayHaveMore := slices.ContainsFunc(listing.Omitted, func(entry string) bool { return cloudapi.MayCreateIn(p, entry) })
	return listing.Instances, err == nil && !mayHaveMore
}

func inventory(ctx context.Context, p providers.Provider) (providers.Inventory, error) {
	if full, ok := providers.As[providers.Inventorier](p); ok {
		return full.Inventory(ctx)
	}
	instances, err := p.ListByTag(ctx)
	return providers.Inventory{Instances: instances}, err
}

func sameAs(instance providers.Instance) func(providers.Instance) bool {
	return func(other providers.Instance) bool { return other.ID == instance.ID && other.UID == instance.UID }
}

// InstancesOf returns the ID and the UID of each proxy's instance. It leaves out the ID of a create that has failed,
// which a proxy keeps for as long as it backs off.
func InstancesOf(proxies []*v1.Proxy) (instances []providers.Instance) {
	for _, p := range proxies {
		provisioned, _ := p.Status.Condition(v1.ConditionProvisioned)
		if p.Status.ProviderID != "" && provisioned.Reason != v1.ReasonCreateFailed {
			instances = append(instances, providers.Instance{ID: p.Status.ProviderID, UID: p.Metadata.UID})
		}
	}
	return instances
}

// causeOf returns the error of a provider's call without the name of that call.
func causeOf(err error) error {
	if failure, ok := errors.AsType[*providers.Error](err); ok {
		return failure.Err
	}
	return err
}
