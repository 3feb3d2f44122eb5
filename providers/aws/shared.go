package aws

import (
	"context"
	"errors"
	"slices"

	sdk "github.com/aws/aws-sdk-go-v2/aws"

	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// PruneShared deletes the managed security groups that are unused, and names those that are left.
func (p *Provider) PruneShared(ctx context.Context) ([]string, error) {
	if p.settings.Firewall == cloudapi.FirewallManual {
		return nil, nil
	}
	if _, err := p.ListByTag(ctx); err != nil { // a listing deletes them
		return nil, err
	}
	names, errs := inRegions(p.settings.Regions, func(region string) (names []string, _ error) {
		groups, err := p.managedGroups(ctx, region)
		for _, group := range groups {
			names = append(names, "security group "+sdk.ToString(group.GroupName)+" in "+region)
		}
		return names, err
	})
	return slices.Concat(names...), errors.Join(errs...)
}
