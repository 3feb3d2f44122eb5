package aws

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	codeGroupNotFound = "InvalidGroup.NotFound"
	codeGroupExists   = "InvalidGroup.Duplicate"
)

func (p *Provider) groupMarks(port int) map[string]string {
	return map[string]string{
		providers.MarkManaged: providers.MarkManagedYes, providers.MarkInstallation: marks.Value(p.installation),
		tagProvider: p.reporter.Name, tagPort: strconv.Itoa(port),
	}
}

func (p *Provider) groupName(port int) string {
	return fmt.Sprintf("egressfleet/%s/%s/%d", p.installation, p.reporter.Name, port)
}

func (p *Provider) groupInput(vpc string, port int) *ec2.CreateSecurityGroupInput {
	tags := p.groupMarks(port)
	maps.Copy(tags, p.settings.Labels)
	return &ec2.CreateSecurityGroupInput{
		GroupName: new(p.groupName(port)), VpcId: &vpc,
		Description:       new("Managed by egressfleet, which reverts changes to inbound rules"),
		TagSpecifications: []types.TagSpecification{tagSpecification(types.ResourceTypeSecurityGroup, tags)},
	}
}

// ensureGroup returns the ID of the security group for a port. With a group per port, no instance
// has another's port open, and EC2 itself tracks which ports are in use.
func (p *Provider) ensureGroup(ctx context.Context, region, vpc string, port int) (string, error) {
	state := p.groups[region]
	if err := state.lock.Acquire(ctx, shared); err != nil {
		return "", err
	}
	defer state.lock.Release(shared)

	name := p.groupName(port)
	found, err := p.ec2.describeGroups(ctx, region, &ec2.DescribeSecurityGroupsInput{
		Filters: []types.Filter{filter("vpc-id", vpc), filter("group-name", name)},
	})
	if err != nil {
		return "", err
	}

	if len(found.SecurityGroups) > 0 {
		group := found.SecurityGroups[0]
		existing := tagMap(group.Tags)
		for key, value := range p.groupMarks(port) {
			if existing[key] != value {
				return "", providerkit.Permanentf("the security group %q in %s lacks this provider's tags; "+
					"use firewall: manual, or delete it if no other fleet or instance relies on it", name, vpc)
			}
		}
		return sdk.ToString(group.GroupId), p.openGroup(ctx, region, group, port)
	}

	created, err := p.ec2.createGroup(ctx, region, p.groupInput(vpc, port))
	if err != nil {
		return "", err
	}
	state.noteCreated(sdk.ToString(created.GroupId))
	return sdk.ToString(created.GroupId), p.openGroup(ctx, region, types.SecurityGroup{GroupId: created.GroupId}, port)
}

// openGroup is syncRules for a create. The IAM policy allows changes by the group's tag, which may
// not be visible at first, so a denial is retried for a group that is too new to have rules.
func (p *Provider) openGroup(ctx context.Context, region string, group types.SecurityGroup, port int) (err error) {
	p.poll.until(ctx, func() bool {
		err = p.syncRules(ctx, region, group, port)
		return len(group.IpPermissions) > 0 || !hasCode(err, "UnauthorizedOperation")
	})
	return cmp.Or(ctx.Err(), err)
}

// syncRules adds rules before it removes any, so that widening a range interrupts no client. It
// removes rules even if adding fails. The caller holds the lock of regionGroups.
func (p *Provider) syncRules(ctx context.Context, region string, group types.SecurityGroup, port int) error {
	p.settings.sourceRanges.Saw(sdk.ToString(group.GroupId), sourcesOf(group.IpPermissions))
	ranges, err := p.currentRanges()
	if err != nil {
		return err
	}
	missing, extra := diffRules(group.IpPermissions, int32(port), ranges) //nolint:gosec // a port
	var addErr, removeErr error
	if len(missing.IpRanges) > 0 {
		_, addErr = p.ec2.authorizeIngress(ctx, region, &ec2.AuthorizeSecurityGroupIngressInput{
			GroupId: group.GroupId, IpPermissions: []types.IpPermission{missing},
		})
	}
	if len(extra) > 0 {
		_, removeErr = p.ec2.revokeIngress(ctx, region, &ec2.RevokeSecurityGroupIngressInput{
			GroupId: group.GroupId, IpPermissions: extra,
		})
	}
	// These codes mean that another worker made the same change.
	err = cmp.Or(ignoreCodes(addErr, "InvalidPermission.Duplicate"), ignoreCodes(removeErr, "InvalidPermission.NotFound"))
	if err == nil {
		p.settings.sourceRanges.Saw(sdk.ToString(group.GroupId), ranges)
	}
	return err
}

func sourcesOf(rules []types.IpPermission) (sources []string) {
	for _, rule := range rules {
		for _, r := range rule.IpRanges {
			sources = append(sources, sdk.ToString(r.CidrIp))
		}
	}
	return sources
}

// diffRules returns what to add to and remove from rules so that only ranges can reach only port.
func diffRules(rules []types.IpPermission, port int32, ranges []string) (
	missing types.IpPermission, extra []types.IpPermission,
) {
	present := map[string]bool{}
	for _, rule := range rules {
		if sdk.ToString(rule.IpProtocol) == "tcp" && sdk.ToInt32(rule.FromPort) == port && sdk.ToInt32(rule.ToPort) == port {
			rule.IpRanges = slices.DeleteFunc(slices.Clone(rule.IpRanges), func(r types.IpRange) bool {
				present[sdk.ToString(r.CidrIp)] = true
				return slices.Contains(ranges, sdk.ToString(r.CidrIp))
			})
		}
		if len(rule.IpRanges)+len(rule.Ipv6Ranges)+len(rule.PrefixListIds)+len(rule.UserIdGroupPairs) > 0 {
			extra = append(extra, withoutEmptyLists(rule))
		}
	}
	missing = types.IpPermission{IpProtocol: new("tcp"), FromPort: &port, ToPort: &port}
	for _, cidr := range ranges {
		if !present[cidr] {
			present[cidr] = true
			missing.IpRanges = append(missing.IpRanges, types.IpRange{CidrIp: &cidr})
		}
	}
	return missing, extra
}

// withoutEmptyLists makes a rule from a response fit for a request. Appending nothing to nil gives
// nil, which the SDK omits.
func withoutEmptyLists(rule types.IpPermission) types.IpPermission {
	rule.IpRanges = append([]types.IpRange(nil), rule.IpRanges...)
	rule.Ipv6Ranges = append([]types.Ipv6Range(nil), rule.Ipv6Ranges...)
	rule.PrefixListIds = append([]types.PrefixListId(nil), rule.PrefixListIds...)
	rule.UserIdGroupPairs = append([]types.UserIdGroupPair(nil), rule.UserIdGroupPairs...)
	return rule
}
