package aws

import (
	"cmp"
	"context"
	"slices"
	"strings"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

type imageQuery struct{ region, image, machineType string }

// lookUpImage returns the newest matching image that the instance type can boot.
func (p *Provider) lookUpImage(ctx context.Context, q imageQuery) (types.Image, error) {
	machine, err := p.lookUpType(ctx, q.region, q.machineType)
	if err != nil {
		return types.Image{}, err
	}
	in := &ec2.DescribeImagesInput{
		Filters: []types.Filter{filter("architecture", architectures(machine)...), filter("state", "available")},
	}
	if owner, name, ok := strings.Cut(q.image, "/"); ok {
		in.Owners = []string{owner}
		in.Filters = append(in.Filters, filter("name", name))
	} else {
		in.ImageIds = []string{q.image}
	}
	out, err := p.ec2.describeImages(ctx, q.region, in)
	if err != nil {
		return types.Image{}, err
	}
	if len(out.Images) == 0 {
		return types.Image{}, providerkit.Permanentf("image: %q matches no available %s image in %s; "+
			"change it or machineType %q", q.image, strings.Join(architectures(machine), " or "), q.region, q.machineType)
	}
	return slices.MaxFunc(out.Images, func(a, b types.Image) int {
		return cmp.Or(cmp.Compare(sdk.ToString(a.CreationDate), sdk.ToString(b.CreationDate)),
			cmp.Compare(sdk.ToString(a.ImageId), sdk.ToString(b.ImageId)))
	}), nil
}

func (p *Provider) lookUpType(ctx context.Context, region, machineType string) (types.InstanceTypeInfo, error) {
	out, err := p.ec2.describeInstanceTypes(ctx, region, &ec2.DescribeInstanceTypesInput{
		InstanceTypes: []types.InstanceType{types.InstanceType(machineType)},
	})
	if err != nil {
		return types.InstanceTypeInfo{}, err
	}
	if len(out.InstanceTypes) == 0 || out.InstanceTypes[0].ProcessorInfo == nil {
		return types.InstanceTypeInfo{}, providerkit.Permanentf("machineType: %q is not offered in %s; use another",
			machineType, region)
	}
	return out.InstanceTypes[0], nil
}

func architectures(machine types.InstanceTypeInfo) (names []string) {
	for _, architecture := range machine.ProcessorInfo.SupportedArchitectures {
		if architecture != types.ArchitectureTypeI386 { // some older types also boot 32-bit images
			names = append(names, string(architecture))
		}
	}
	return names
}

// blockDevices makes EC2 delete all of the image's volumes with the instance.
func (p *Provider) blockDevices(image types.Image) (devices []types.BlockDeviceMapping) {
	for _, device := range image.BlockDeviceMappings {
		if device.Ebs == nil {
			continue
		}
		ebs := &types.EbsBlockDevice{DeleteOnTermination: new(true)}
		if sdk.ToString(device.DeviceName) == sdk.ToString(image.RootDeviceName) {
			ebs.VolumeType = types.VolumeTypeGp3
			if p.settings.DiskSizeGb > 0 {
				ebs.VolumeSize = &p.settings.DiskSizeGb
			}
		}
		devices = append(devices, types.BlockDeviceMapping{DeviceName: device.DeviceName, Ebs: ebs})
	}
	return devices
}
