package aws

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// maxTokens limits the client tokens of one attempt. A token is spent once its instance is
// terminated, and the workflow repeats an attempt whose instance it never saw.
const maxTokens = 8

// launchInRegion tries the next zone only after a definite refusal. After a timeout, the instance
// may exist.
func (c *creation) launchInRegion(ctx context.Context, region string) (*instance, error) {
	subnets, image, err := c.resolve(ctx, region)
	if err != nil {
		return nil, err
	}
	var refusal error
	for _, subnet := range c.unsupported.moveLast(subnets, c.req.Placement.MachineType) {
		launched, err := c.launchInSubnet(ctx, region, subnet, image)
		if hasCode(err, notOfferedCodes...) {
			c.unsupported.add(subnet, c.req.Placement.MachineType)
		}
		if !isZonal(err) {
			return launched, err
		}
		refusal = preferQuota(refusal, err)
	}
	return nil, refusal
}

func (c *creation) resolve(ctx context.Context, region string) ([]types.Subnet, types.Image, error) {
	subnets, err := c.subnetsFor(ctx, region, c.req)
	if err != nil {
		return nil, types.Image{}, err
	}
	q := imageQuery{region, c.req.Placement.Image, c.req.Placement.MachineType}
	image, err := c.images.Load(ctx, time.Now, q, cacheTTL, func() (types.Image, error) { return c.lookUpImage(ctx, q) })
	return subnets, image, err
}

func (c *creation) launchInSubnet(ctx context.Context, region string, subnet types.Subnet, image types.Image,
) (*instance, error) {
	for n := range maxTokens {
		in := c.runInput(region, subnet, image)
		in.ClientToken = new(c.tokenPrefix() + strconv.Itoa(n))
		id, err := c.runWithGroup(ctx, region, sdk.ToString(subnet.VpcId), in)
		if hasCode(err, "IdempotentInstanceTerminated") {
			continue
		}
		// A mismatch means that the token already has an instance, for example from an older image.
		if err := ignoreCodes(err, "IdempotentParameterMismatch"); err != nil {
			return nil, err
		}
		if launched, err := c.await(ctx, ref{region, c.req.Name, id}, *in.ClientToken); launched != nil || err != nil {
			return launched, err
		}
	}
	return nil, providerkit.Transientf("%d instances were terminated as soon as they were launched", maxTokens)
}

// await waits until the instance is listed, and then chooses among those with its name. After a
// mismatch r.resource is empty. It returns nil if the token is spent.
func (c *creation) await(ctx context.Context, r ref, token string) (*instance, error) {
	var named []instance
	var err error
	listed := c.poll.until(ctx, func() bool {
		named, err = c.find(ctx)
		return err != nil || slices.ContainsFunc(named, func(i instance) bool {
			matchesToken := r.resource == "" && i.token == token
			return i.resource == r.resource || matchesToken
		})
	})
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	if listed || r.resource == "" {
		return c.choose(ctx, named)
	}
	// A failed launch may have lost its tags already, and then only its ID leads to the reason.
	found, err := c.describeOne(ctx, r)
	launchFailed := found != nil && found.launchError() != nil
	if err != nil || launchFailed {
		return found, err
	}
	return nil, providerkit.Transientf("%s was launched, but EC2 does not list it yet", r.resource)
}

// runWithGroup launches the instance in the managed security group and returns its ID. It retries
// while the group is too new to be visible, or if another worker has just deleted it as unused.
func (c *creation) runWithGroup(ctx context.Context, region, vpc string, in *ec2.RunInstancesInput,
) (id string, err error) {
	if c.settings.Firewall == cloudapi.FirewallManual {
		return c.runInstance(ctx, region, in)
	}
	settled := c.poll.until(ctx, func() bool {
		var group string
		if group, err = c.ensureGroup(ctx, region, vpc, c.req.Port); err != nil {
			return !hasCode(err, codeGroupNotFound, codeGroupExists)
		}
		in.NetworkInterfaces[0].Groups = append([]string{group}, c.settings.SecurityGroups[region]...)
		id, err = c.runInstance(ctx, region, in)
		return !hasCode(err, codeGroupNotFound, "InvalidSecurityGroupID.NotFound") || !strings.Contains(err.Error(), group)
	})
	if !settled {
		return "", providerkit.WithClass(providers.ErrTransient, err)
	}
	return id, err
}

func (c *creation) runInstance(ctx context.Context, region string, in *ec2.RunInstancesInput) (string, error) {
	out, err := c.ec2.runInstances(ctx, region, in)
	if err != nil {
		return "", withoutUserData(err, c.req.CloudInit)
	}
	if len(out.Instances) == 0 || out.Instances[0].InstanceId == nil {
		return "", providerkit.Transientf("RunInstances in %s: the response has no instance", region)
	}
	return *out.Instances[0].InstanceId, nil
}

func (c *creation) runInput(region string, subnet types.Subnet, image types.Image) *ec2.RunInstancesInput {
	tags := c.instanceTags(c.req)
	in := &ec2.RunInstancesInput{
		MinCount: sdk.Int32(1), MaxCount: sdk.Int32(1),
		ImageId: image.ImageId, InstanceType: types.InstanceType(c.req.Placement.MachineType),
		BlockDeviceMappings: c.blockDevices(image),
		NetworkInterfaces: []types.InstanceNetworkInterfaceSpecification{{
			DeviceIndex: sdk.Int32(0), SubnetId: subnet.SubnetId, Groups: c.settings.SecurityGroups[region],
			AssociatePublicIpAddress: new(true), DeleteOnTermination: new(true),
		}},
		MetadataOptions: &types.InstanceMetadataOptionsRequest{
			HttpEndpoint: types.InstanceMetadataEndpointStateEnabled, // cloud-init reads user-data from it
			HttpTokens:   types.HttpTokensStateRequired, HttpPutResponseHopLimit: sdk.Int32(1),
			// An account can enable this by default, and EC2 then rejects tag keys with a slash or a space.
			InstanceMetadataTags: types.InstanceMetadataTagsStateDisabled,
		},
		TagSpecifications: []types.TagSpecification{
			tagSpecification(types.ResourceTypeInstance, tags), tagSpecification(types.ResourceTypeVolume, tags),
		},
	}

	if len(c.req.CloudInit) > 0 {
		in.UserData = new(base64.StdEncoding.EncodeToString(c.req.CloudInit))
	}
	// A guest that has been abandoned powers itself off. By default EC2 would only stop it, and go on billing its volume.
	// A one-time spot instance, or one without an EBS root, cannot be stopped, and may be refused with this field.
	if !c.settings.Spot && image.RootDeviceType == types.DeviceTypeEbs {
		in.InstanceInitiatedShutdownBehavior = types.ShutdownBehaviorTerminate
	}
	if c.settings.Spot { // a persistent request would launch a successor that nothing tracks
		in.InstanceMarketOptions = &types.InstanceMarketOptionsRequest{
			MarketType: types.MarketTypeSpot,
			SpotOptions: &types.SpotMarketOptions{
				SpotInstanceType:             types.SpotInstanceTypeOneTime,
				InstanceInterruptionBehavior: types.InstanceInterruptionBehaviorTerminate,
			},
		}
	}
	return in
}
