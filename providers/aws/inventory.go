package aws

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

const (
	pageSize = 1000
	// minLeftoverAge excludes the volumes of a launch in progress.
	minLeftoverAge = 10 * time.Minute
)

// ListByTag returns the installation's instances in the regions that respond.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	inventory, err := p.Inventory(ctx)
	return inventory.Instances, err
}

// Inventory lists instances and detached volumes. It also updates the managed security groups,
// because it is the only call that the fleet makes at regular intervals.
func (p *Provider) Inventory(ctx context.Context) (providers.Inventory, error) {
	regions := p.settings.Regions
	parts, errs := inRegions(regions, func(region string) (providers.Inventory, error) {
		return p.listRegion(ctx, region)
	})
	if ctx.Err() != nil || !slices.Contains(errs, nil) {
		return providers.Inventory{}, p.fail(ctx, providers.OpList, "", cmp.Or(ctx.Err(), errs[0]))
	}
	var all providers.Inventory
	for i, part := range parts {
		if errs[i] != nil {
			p.warn(ctx, "aws listing omits a region", regions[i], errs[i])
			all.Omitted = append(all.Omitted, regions[i])
		}
		all.Instances = append(all.Instances, part.Instances...)
		all.Leftovers = append(all.Leftovers, part.Leftovers...)
	}
	p.reporter.Success(ctx, providers.OpList, "", slog.Int("instances", len(all.Instances)))
	return all, nil
}

func (p *Provider) warn(ctx context.Context, message, region string, err error) {
	p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, message,
		slog.String("region", region), slog.String("error", err.Error()))
}

func (p *Provider) listRegion(ctx context.Context, region string) (out providers.Inventory, err error) {
	all, err := p.describe(ctx, region, ec2.DescribeInstancesInput{
		Filters: p.installationFilters(), MaxResults: sdk.Int32(pageSize),
	})
	if err != nil {
		return out, err
	}
	volumes, err := p.detachedVolumes(ctx, region)
	if err != nil {
		return out, err
	}
	out.Leftovers = slices.SortedFunc(maps.Values(volumes), func(a, b providers.Leftover) int {
		return cmp.Compare(a.ID, b.ID)
	})
	groupsInUse := map[string]bool{}
	for _, i := range slices.DeleteFunc(all, instance.gone) {
		out.Instances = append(out.Instances, i.export())
		for _, id := range i.groups {
			groupsInUse[id] = true
		}
	}
	if upkeep.IsSkipped(ctx) {
		return out, nil
	}
	if err := p.maintainGroups(ctx, region, groupsInUse); err != nil && ctx.Err() == nil {
		p.warn(ctx, "aws security groups could not be updated", region, err)
	}
	return out, nil
}

// detachedVolumes returns the volumes that outlived their instance, because someone detached them
// or cleared DeleteOnTermination. Without MaxResults, EC2 returns a single page.
func (p *Provider) detachedVolumes(ctx context.Context, region string) (map[ref]providers.Leftover, error) {
	out, err := p.ec2.describeVolumes(ctx, region, &ec2.DescribeVolumesInput{
		Filters: p.installationFilters(filter("status", "available")),
	})
	if err != nil {
		return nil, err
	}
	volumes := map[ref]providers.Leftover{}
	for _, v := range out.Volumes {
		mayBeLaunching := v.CreateTime == nil || time.Since(*v.CreateTime) < minLeftoverAge
		if mayBeLaunching && !upkeep.IsStopped(ctx) {
			continue
		}
		tags := tagMap(v.Tags)
		r := newRef(region, sdk.ToString(v.VolumeId), tags)
		owner, _ := marks.Instance(tags)
		volumes[r] = providers.Leftover{
			ID: r.String(), Kind: "volume", UID: owner.UID, Installation: owner.Installation, Owner: owner.Owner,
			CreatedAt: sdk.ToTime(v.CreateTime),
		}
	}
	return volumes, nil
}
