package aws

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"golang.org/x/sync/semaphore"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// The weights of regionGroups.lock.
const shared, exclusive = 1, math.MaxInt64

// maxGroupLag is how long a new group is expected to be missing from listings at most.
const maxGroupLag = time.Minute

// regionGroups orders this process's changes to the security groups of one region.
//
// A create or a listing may read the source ranges just before the address changes, and write them
// after SyncFirewall has finished, which would admit the old address again. They therefore hold
// lock shared from before they read the ranges until they have written them, and SyncFirewall holds
// it exclusively. A group that such a create made may not be listed yet, so SyncFirewall also waits
// for those in created.
type regionGroups struct {
	lock *semaphore.Weighted // unlike with a mutex, waiting can be cancelled

	mu      sync.Mutex
	created map[string]time.Time // by ID
}

func newRegionGroups(regions []string) map[string]*regionGroups {
	all := map[string]*regionGroups{}
	for _, region := range regions {
		all[region] = &regionGroups{lock: semaphore.NewWeighted(exclusive), created: map[string]time.Time{}}
	}
	return all
}

func (g *regionGroups) noteCreated(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.created, func(_ string, at time.Time) bool { return time.Since(at) > maxGroupLag })
	g.created[id] = time.Now()
}

func (g *regionGroups) noteDeleted(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.created, id)
}

// allNewIn reports whether listed has every group that was created within maxGroupLag.
func (g *regionGroups) allNewIn(listed []types.SecurityGroup) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, at := range g.created {
		found := slices.ContainsFunc(listed, func(l types.SecurityGroup) bool { return sdk.ToString(l.GroupId) == id })
		if !found && time.Since(at) <= maxGroupLag {
			return false
		}
	}
	return true
}

// SourceRanges returns the clients that the managed groups admit, or nil if the firewall is manual.
func (p *Provider) SourceRanges() *providers.SourceRanges { return p.settings.sourceRanges }

// SyncFirewall makes the managed groups admit exactly the current ranges. A region that fails does
// not keep the others from being updated.
func (p *Provider) SyncFirewall(ctx context.Context) error {
	if p.settings.Firewall == cloudapi.FirewallManual {
		return nil
	}
	if _, err := p.currentRanges(); err != nil {
		return err
	}
	_, errs := inRegions(p.settings.Regions, func(region string) (struct{}, error) {
		return struct{}{}, p.syncRegion(ctx, region)
	})
	return errors.Join(errs...)
}

func (p *Provider) syncRegion(ctx context.Context, region string) (err error) {
	state := p.groups[region]
	if err := state.lock.Acquire(ctx, exclusive); err != nil {
		return err
	}
	defer state.lock.Release(exclusive)
	var groups []types.SecurityGroup
	if !p.poll.until(ctx, func() bool {
		groups, err = p.managedGroups(ctx, region)
		return err != nil || state.allNewIn(groups)
	}) {
		err = cmp.Or(ctx.Err(), providerkit.Transientf("EC2 does not list a new security group in %s yet", region))
	}
	for _, group := range groups {
		err = errors.Join(err, p.syncGroup(ctx, region, group))
	}
	return err
}

// maintainGroups deletes the managed groups that are unused and updates the rules of the rest.
// Deletion cannot harm a concurrent create: EC2 refuses it once the instance exists, and until then
// the create makes the group again. It needs no address, which "down" never learns.
func (p *Provider) maintainGroups(ctx context.Context, region string, inUse map[string]bool) error {
	if p.settings.Firewall == cloudapi.FirewallManual {
		return nil
	}
	state := p.groups[region]
	if err := state.lock.Acquire(ctx, shared); err != nil {
		return err
	}
	defer state.lock.Release(shared)
	groups, err := p.managedGroups(ctx, region)
	errs := []error{err}
	for _, group := range groups {
		if id := sdk.ToString(group.GroupId); !inUse[id] && p.creates.Load() == 0 {
			_, err := p.ec2.deleteGroup(ctx, region, &ec2.DeleteSecurityGroupInput{GroupId: &id})
			if ignoreCodes(err, codeGroupNotFound) == nil {
				state.noteDeleted(id)
				continue
			}
			errs = append(errs, ignoreCodes(err, "DependencyViolation"))
		}
		if err := p.syncGroup(ctx, region, group); !errors.Is(err, providers.ErrSourceRangesUnknown) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (p *Provider) managedGroups(ctx context.Context, region string) ([]types.SecurityGroup, error) {
	found, err := p.ec2.describeGroups(ctx, region, &ec2.DescribeSecurityGroupsInput{
		Filters: p.installationFilters(filter("tag:"+tagProvider, p.reporter.Name)),
	})
	if err != nil {
		return nil, err
	}
	return found.SecurityGroups, nil
}

// syncGroup updates the rules of a listed group, unless it is gone or has no port in its tags.
func (p *Provider) syncGroup(ctx context.Context, region string, group types.SecurityGroup) error {
	if port, err := strconv.ParseUint(tagMap(group.Tags)[tagPort], 10, 16); err == nil {
		return ignoreCodes(p.syncRules(ctx, region, group, int(port)), codeGroupNotFound)
	}
	return nil
}

// currentRanges returns the CIDRs to admit. It fails while auto has no address.
func (p *Provider) currentRanges() (cidrs []string, _ error) {
	if p.settings.Firewall == cloudapi.FirewallManual {
		return nil, nil
	}
	prefixes, err := p.settings.sourceRanges.Current()
	if err != nil {
		return nil, providerkit.Transientf("%w", err)
	}
	for _, prefix := range prefixes {
		cidrs = append(cidrs, prefix.String())
	}
	return cidrs, nil
}
