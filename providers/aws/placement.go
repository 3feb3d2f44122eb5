package aws

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// rank orders locations by a hash. This spreads instances, and makes all workers try the same
// location first, where the client token prevents a duplicate.
func rank(name, a, b string) int {
	x, y := sha256.Sum256([]byte(name+"/"+a)), sha256.Sum256([]byte(name+"/"+b))
	return bytes.Compare(x[:], y[:])
}

// regionsFor returns the regions that req allows, in the order in which to try them.
func (p *Provider) regionsFor(req providers.CreateRequest) ([]string, error) {
	field, region, zone := "region", req.Placement.Region, req.Placement.Zone
	if zone != "" {
		m := zoneRE.FindStringSubmatch(zone)
		switch {
		case m == nil:
			return nil, fmt.Errorf("spec.placement.zone: %q is not an availability zone, such as us-east-1a", zone)
		case region != "" && region != m[1]:
			return nil, fmt.Errorf("spec.placement.zone: %q is not in the region %q; change or remove one", zone, region)
		}
		field, region = "zone", m[1]
	}
	if region == "" {
		return slices.SortedFunc(slices.Values(p.settings.Regions), func(a, b string) int {
			return rank(req.Name, a, b)
		}), nil
	}
	if !slices.Contains(p.settings.Regions, region) {
		return nil, fmt.Errorf("spec.placement.%s: %q is outside the provider's regions; use %s, or add it to regions",
			field, cmp.Or(zone, region), strings.Join(p.settings.Regions, " or "))
	}
	return []string{region}, nil
}

// subnetsFor returns the subnets that req allows, in the order in which to try them. Each attempt
// starts with the next one, because a zone can also fail after it has accepted a launch.
func (p *Provider) subnetsFor(ctx context.Context, region string, req providers.CreateRequest) ([]types.Subnet, error) {
	all, err := p.subnets.Load(ctx, time.Now, region, cacheTTL,
		func() ([]types.Subnet, error) { return p.lookUpSubnets(ctx, region) })
	if err != nil {
		return nil, err
	}
	zone := req.Placement.Zone
	all = slices.DeleteFunc(slices.Clone(all), func(s types.Subnet) bool {
		return zone != "" && zone != sdk.ToString(s.AvailabilityZone)
	})
	if len(all) == 0 {
		return nil, providerkit.Permanentf("spec.placement.zone: %q has no subnet; use another zone, "+
			"or add one to subnets.%s", zone, region)
	}
	slices.SortFunc(all, func(a, b types.Subnet) int {
		return rank(req.Name, sdk.ToString(a.SubnetId), sdk.ToString(b.SubnetId))
	})
	first := max(req.Attempt, 0) % len(all)
	return slices.Concat(all[first:], all[:first]), nil
}

func (p *Provider) lookUpSubnets(ctx context.Context, region string) ([]types.Subnet, error) {
	in := &ec2.DescribeSubnetsInput{SubnetIds: p.settings.Subnets[region]}
	if len(in.SubnetIds) == 0 {
		in = &ec2.DescribeSubnetsInput{Filters: []types.Filter{filter("default-for-az", "true")}}
	}
	out, err := p.ec2.describeSubnets(ctx, region, in)
	if err != nil {
		return nil, err
	}
	if len(out.Subnets) == 0 {
		return nil, providerkit.Permanentf("subnets.%s: is empty and the region has no default VPC; "+
			"list public subnets", region)
	}
	return out.Subnets, nil
}
