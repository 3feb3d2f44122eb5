package gcp

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"
	"unique"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

// insertWindow is the age at which an unattached disk counts as a leftover. It is several times
// the longest insert.
const insertWindow = 10 * time.Minute

const leftoverKind = "disk"

// ListByTag returns the instances that Inventory finds.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	inventory, err := p.Inventory(ctx)
	return inventory.Instances, err
}

// Inventory lists the installation's instances and leftover disks, and names unreachable zones
// in Omitted. It fails if no zone responds or any page fails.
func (p *Provider) Inventory(ctx context.Context) (providers.Inventory, error) {
	info := callInfo{op: providers.OpList}
	if ctx.Err() != nil {
		return providers.Inventory{}, p.fail(ctx, info, "", context.Cause(ctx))
	}
	// The order of these steps keeps the peak of memory low. The disks come in large pages, but few are kept. The
	// instances are all kept, and the inventory is a second copy of them.
	disks, err := p.listLeftovers(ctx)
	if err != nil {
		return providers.Inventory{}, p.fail(ctx, info, "", err)
	}
	instances, err := p.api.listInstances(ctx, p.filter(), 0, p.toEntry)
	if err != nil {
		return providers.Inventory{}, p.fail(ctx, info, "", err)
	}
	// An instance that went between the two listings may have left its disk, and a teardown would not look again.
	hasInstances := slices.ContainsFunc(instances.found, func(f zoned[listEntry]) bool { return f.item.owned })
	if upkeep.IsStopped(ctx) && !hasInstances {
		if disks, err = p.listLeftovers(ctx); err != nil {
			return providers.Inventory{}, p.fail(ctx, info, "", err)
		}
	}
	if !upkeep.IsSkipped(ctx) {
		p.maintainFirewall(ctx, instances)
	}
	all := buildInventory(instances, disks)
	if len(all.Omitted) > 0 {
		p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "gcp list omitted unreachable zones",
			slog.String("omitted", strings.Join(all.Omitted, ", ")), slog.Int("zones", len(all.Omitted)))
	}
	p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "gcp list",
		slog.Int("instances", len(all.Instances)), slog.Int("leftovers", len(all.Leftovers)),
		slog.Int("omitted", len(all.Omitted)))
	return all, nil
}

// filter returns the server-side label filter. Results are checked again locally.
func (p *Provider) filter() string {
	return fmt.Sprintf("(labels.%s = %q) AND (labels.%s = %q)", providers.MarkManaged, providers.MarkManagedYes,
		providers.MarkInstallation, asLabel(p.installation))
}

// listEntry is the part of a listed instance that stays in memory.
type listEntry struct {
	providers.Instance

	owned     bool // belongs to this installation
	needsRule bool // depends on this provider's firewall rules
	stopping  bool
	port      string // value of markPort
	// newTags holds the tags to set if the instance lacks the provider's own, and is nil otherwise.
	newTags *computepb.Tags
}

type (
	instanceConverter func(instanceRef, *computepb.Instance) (listEntry, bool)
	diskConverter     func(instanceRef, *computepb.Disk) (providers.Leftover, bool)
)

// toEntry converts i and reports whether the inventory or the firewall rule needs it.
func (p *Provider) toEntry(ref instanceRef, i *computepb.Instance) (e listEntry, ok bool) {
	marks := metadataMap(i)
	e = listEntry{
		Instance: toInstance(ref, i, p.settings.Addressing),
		owned:    p.inInstallation(holder(i.GetLabels(), marks)), needsRule: p.needsRule(i), port: marks[markPort],
		stopping: isStopping(i),
	}
	if e.owned && e.needsRule {
		e.newTags = p.withOwnTag(i.GetTags())
	}
	// Thousands of instances may have these in common.
	for _, text := range []*string{&e.SpecMark, &e.Installation, &e.MachineType, &e.port} {
		*text = unique.Make(*text).Value()
	}
	return e, e.owned || e.needsRule
}

func (p *Provider) listLeftovers(ctx context.Context) (listing[providers.Leftover], error) {
	isStopped := upkeep.IsStopped(ctx)
	return p.api.listDisks(ctx, p.filter(), func(ref instanceRef, d *computepb.Disk) (providers.Leftover, bool) {
		isAttached := len(d.GetUsers()) > 0
		if isAttached || (!isStopped && p.mayBeInserting(d)) { // nearly every disk is attached, so do not parse its marks
			return providers.Leftover{}, false
		}
		return p.toLeftover(ref, d)
	})
}

// toLeftover converts d and reports whether it belongs to this installation.
func (p *Provider) toLeftover(ref instanceRef, d *computepb.Disk) (l providers.Leftover, ok bool) {
	owner := diskHolder(d)
	return providers.Leftover{
		ID: ref.id(), Kind: leftoverKind, UID: owner.UID, Installation: p.installation,
		Owner: diskMarks(d)[providers.MarkOwner], CreatedAt: parseTime(d.GetCreationTimestamp()),
	}, p.inInstallation(owner)
}

func buildInventory(instances listing[listEntry], disks listing[providers.Leftover]) (all providers.Inventory) {
	all.Instances = make([]providers.Instance, 0, len(instances.found))
	for _, found := range instances.found {
		if found.item.owned {
			all.Instances = append(all.Instances, found.item.Instance)
		}
	}
	for _, found := range disks.found {
		all.Leftovers = append(all.Leftovers, *found.item)
	}
	all.Omitted = append(all.Omitted, instances.omitted...)
	all.Omitted = append(all.Omitted, disks.omitted...)
	slices.Sort(all.Omitted)
	all.Omitted = slices.Compact(all.Omitted)
	return all
}

// inInstallation ignores the UID, so that instances without one are still listed.
func (p *Provider) inInstallation(h providers.Holder) bool {
	return h.Installation == p.installation || h.Installation == asLabel(p.installation)
}

// mayBeInserting reports whether d is new enough to belong to a running insert.
func (p *Provider) mayBeInserting(d *computepb.Disk) bool {
	return !createdBefore(d.GetCreationTimestamp(), p.now().Add(-insertWindow))
}
