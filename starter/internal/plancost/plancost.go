// Package plancost tells what Pools and proxies will cost once they have their instances, and whether the providers'
// ceilings leave room for them.
package plancost

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

const listTimeout = 3 * time.Second

// Provider is what is known of one provider.
type Provider struct {
	Prices       price.Table
	MaxInstances *int
}

// Providers is by name.
type Providers map[string]Provider

// Change is an object before and after an apply. Before is zero for a new one.
type Change struct{ Before, After manifest.Entry }

// Lister is the part of the fleet client that lists the objects of a namespace, or of all.
type Lister interface {
	List(ctx context.Context, namespace string) ([]v1.Proxy, error)
	ListPools(ctx context.Context, namespace string) ([]v1.Pool, error)
}

// Describe returns a line for each change of cost, and a warning for each ceiling that the changed objects run into.
func (all Providers) Describe(ctx context.Context, fleet Lister, changes []Change) (lines []string) {
	var changed []manifest.Entry
	for _, c := range changes {
		changed = append(changed, c.After)
	}
	lines = all.costChanges(changes)
	if len(lines) > 0 {
		lines = append(lines, all.olderMachineTypes(ctx, fleet, changed)...)
	}
	limited := slices.DeleteFunc(slices.Sorted(maps.Keys(NeedsOf(changed))), func(provider string) bool {
		return all[provider].MaxInstances == nil
	})
	if len(limited) == 0 {
		return lines
	}
	needs := NeedsOf(slices.Concat(changed, others(ctx, fleet, changed)))
	for _, provider := range limited {
		if problem, fix := needs[provider].Check(provider, *all[provider].MaxInstances); problem != "" {
			lines = append(lines, "warning: "+problem+"; "+fix)
		}
	}
	return lines
}

// costChanges gives a batch of many objects one line.
func (all Providers) costChanges(changes []Change) (lines []string) {
	const maxLines = 5
	var before, after []manifest.Entry
	for _, c := range changes {
		if text := all.costChange([]manifest.Entry{c.Before}, []manifest.Entry{c.After}); text != "" {
			lines = append(lines, "cost of "+c.After.Name()+": "+text)
			before = append(before, c.Before)
			after = append(after, c.After)
		}
	}
	if len(lines) <= maxLines {
		return lines
	}
	total := cmp.Or(all.costChange(before, after), "unchanged")
	return []string{fmt.Sprintf("cost of %d proxies and pools: %s", len(lines), total)}
}

// costChange is empty if the cost is the same, or nothing is known or billed.
func (all Providers) costChange(before, after []manifest.Entry) string {
	was := all.estimate(before)
	will := all.estimate(after)
	hasPrice := func(e *price.Estimate) bool { return e.Instances() > 0 && !e.Free() && !e.Unknown() }
	switch {
	case !hasPrice(was) && !hasPrice(will), was.Total() == will.Total():
		return ""
	case was.Instances() == 0:
		return will.Monthly()
	default:
		return fmt.Sprintf("%s; it was %s for %d", will.Monthly(), was.Total(), was.Instances())
	}
}

func (all Providers) estimate(objects []manifest.Entry) *price.Estimate {
	var e price.Estimate
	for _, object := range objects {
		for _, p := range partsOf(object) {
			e.Add(all[p.spec.Provider].Prices, p.spec.Placement.MachineType, p.instances)
		}
	}
	return &e
}

// olderMachineTypes corrects the costs of objects whose instances predate an edit of their provider's machine type.
func (all Providers) olderMachineTypes(ctx context.Context, fleet Lister, objects []manifest.Entry) []string {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	proxies, _ := fleet.List(ctx, "")
	var older price.Estimate
	for _, p := range proxies {
		owner := manifest.Entry{Proxy: &p}
		if p.Metadata.Pool != "" {
			owner = manifest.Entry{Pool: &v1.Pool{Metadata: v1.Metadata{Namespace: p.Metadata.Namespace, Name: p.Metadata.Pool}}}
		}
		prices := all[p.Spec.Provider].Prices
		hasDefaultType := p.InstanceSpec().Placement.MachineType == ""
		isKnown := p.Status.MachineType != "" && len(prices.Defaults) > 0
		isOlder := hasDefaultType && isKnown && !slices.Contains(prices.Defaults, p.Status.MachineType)
		if isOlder && slices.ContainsFunc(objects, func(e manifest.Entry) bool { return e.Name() == owner.Name() }) {
			older.Add(prices, p.Status.MachineType, 1)
		}
	}
	if older.Instances() == 0 {
		return nil
	}
	return []string{"those are the prices of new instances; the ones with an earlier machine type cost " +
		older.Monthly()}
}

// others returns the objects of the fleet that are not among known. It returns fewer if the fleet cannot be read.
func others(ctx context.Context, fleet Lister, known []manifest.Entry) (objects []manifest.Entry) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	pools, _ := fleet.ListPools(ctx, "")
	for _, p := range pools {
		if p.Status.Phase != v1.PoolDeleting {
			objects = append(objects, manifest.Entry{Pool: &p})
		}
	}
	proxies, _ := fleet.List(ctx, "")
	for _, p := range proxies {
		if p.Metadata.Pool == "" && p.Status.Phase != v1.PhaseDeleting {
			objects = append(objects, manifest.Entry{Proxy: &p})
		}
	}
	return slices.DeleteFunc(objects, func(object manifest.Entry) bool {
		return slices.ContainsFunc(known, func(e manifest.Entry) bool { return e.Name() == object.Name() })
	})
}
