package ec2fake

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
)

// ImageOwner is Canonical's account, which owns every image but one impostor.
const ImageOwner = "099720109477"

// regionalID returns the ID of a resource that the account begins with.
func regionalID(prefix, region, name string) string {
	return fmt.Sprintf("%s-f%08x%08x", prefix, crc32.ChecksumIEEE([]byte(region)), crc32.ChecksumIEEE([]byte(name)))
}

type subnet struct {
	ID      string `xml:"subnetId"`
	VPC     string `xml:"vpcId"`
	Zone    string `xml:"availabilityZone"`
	Default bool   `xml:"defaultForAz"`
}

// Subnet returns the ID of the second VPC's subnet in zone a or b of a region. It assigns no public
// addresses by default.
func Subnet(zone string) string { return regionalID("subnet", zone, "custom") }

// DefaultGroup returns the ID of the default VPC's own security group.
func DefaultGroup(region string) string { return regionalID("sg", region, "default") }

func subnets(region string) (all []subnet) {
	for _, zone := range []string{region + "a", region + "b", region + "c"} {
		all = append(all, subnet{regionalID("subnet", zone, "default"), regionalID("vpc", region, "default"), zone, true})
	}
	for _, zone := range []string{region + "a", region + "b"} {
		all = append(all, subnet{Subnet(zone), regionalID("vpc", region, "custom"), zone, false})
	}
	return all
}

func findSubnet(region, id string) (subnet, *Error) {
	for _, n := range subnets(region) {
		if n.ID == id {
			return n, nil
		}
	}
	return subnet{}, clientError("InvalidSubnetID.NotFound", "The subnet ID '%s' does not exist", id)
}

func (*Server) describeSubnets(q query) (response, *Error) {
	filters, err := q.filters("default-for-az")
	if err != nil {
		return response{}, err
	}
	ids := q.strings("SubnetId")
	for _, id := range ids {
		if _, err := findSubnet(q.region, id); err != nil {
			return response{}, err
		}
	}
	return response{Subnets: &list[subnet]{slices.DeleteFunc(subnets(q.region), func(n subnet) bool {
		return !selected(ids, n.ID) || !filters.match(nil, map[string]string{"default-for-az": fmt.Sprint(n.Default)})
	})}}, nil
}

// selected reports whether an optional list of values allows value.
func selected(values []string, value string) bool {
	return len(values) == 0 || slices.Contains(values, value)
}

type image struct {
	ID           string   `xml:"imageId"`
	Name         string   `xml:"name"`
	Owner        string   `xml:"imageOwnerId"`
	State        string   `xml:"imageState"`
	Architecture string   `xml:"architecture"`
	Created      string   `xml:"creationDate"`
	RootDevice   string   `xml:"rootDeviceName"`
	RootType     string   `xml:"rootDeviceType"`
	Devices      []device `xml:"blockDeviceMapping>item"`
}

type device struct {
	Name    string `xml:"deviceName"`
	Virtual string `xml:"virtualName,omitempty"`
	EBS     *ebs   `xml:"ebs"`
}

type ebs struct {
	Size                int  `xml:"volumeSize"`
	DeleteOnTermination bool `xml:"deleteOnTermination"`
}

// images returns a region's images. Unlike Canonical's, they keep their volumes unless the launch
// says otherwise, as some vendors' images do.
func (s *Server) images(region string) (all []image) {
	add := func(owner, arch, label string, version int) {
		name := fmt.Sprintf("ubuntu/images/hvm-ssd-gp3/ubuntu-noble-24.04-%s-server-202601%02d", label, version)
		all = append(all, image{
			ID: regionalID("ami", region, owner+name), Name: name, Owner: owner, State: "available", Architecture: arch,
			Created: fmt.Sprintf("2026-01-%02dT00:00:00.000Z", version), RootDevice: "/dev/sda1", RootType: "ebs",
			Devices: []device{{Name: "/dev/sda1", EBS: &ebs{Size: 8}}, {Name: "/dev/sdb", Virtual: "ephemeral0"}},
		})
	}
	for version := 1; version <= s.imageVersion; version++ {
		add(ImageOwner, "x86_64", "amd64", version)
		add(ImageOwner, "arm64", "arm64", version)
	}
	add("666666666666", "x86_64", "amd64", 31) // anyone can publish an image under any name
	return all
}

func (s *Server) findImage(region, id string) (image, *Error) {
	for _, i := range s.images(region) {
		if i.ID == id {
			return i, nil
		}
	}
	return image{}, clientError("InvalidAMIID.NotFound", "The image id '[%s]' does not exist", id)
}

func (s *Server) describeImages(q query) (response, *Error) {
	filters, err := q.filters("name", "architecture", "state")
	if err != nil {
		return response{}, err
	}
	ids, owners := q.strings("ImageId"), q.strings("Owner")
	for _, id := range ids {
		if _, err := s.findImage(q.region, id); err != nil {
			return response{}, err
		}
	}
	return response{Images: &list[image]{slices.DeleteFunc(s.images(q.region), func(i image) bool {
		fields := map[string]string{"name": i.Name, "architecture": i.Architecture, "state": i.State}
		return !selected(ids, i.ID) || !selected(owners, i.Owner) || !filters.match(nil, fields)
	})}}, nil
}

type instanceType struct {
	Name          string   `xml:"instanceType"`
	Architectures []string `xml:"processorInfo>supportedArchitectures>item"`
	VCPUs         int      `xml:"vCpuInfo>defaultVCpus"`
	FreeTier      bool     `xml:"freeTierEligible"`
}

var (
	architectures = map[string][]string{"t2": {"i386", "x86_64"}, "t3": {"x86_64"}, "t4g": {"arm64"}, "g5": {"x86_64"}}
	freeTier      = []string{"t3.micro", "t3.small", "t4g.micro", "t4g.small"}
)

// findInstanceType returns a type without architectures if there is none of that name.
func findInstanceType(name string) instanceType {
	family, size, _ := strings.Cut(name, ".")
	found := instanceType{name, architectures[family], 2, slices.Contains(freeTier, name)}
	switch {
	case size == "xlarge":
		found.VCPUs = 4
	case family == "t2" && slices.Contains([]string{"nano", "micro", "small"}, size):
		found.VCPUs = 1
	}
	return found
}

func (*Server) describeInstanceTypes(q query) (response, *Error) {
	found := new(list[instanceType])
	for _, name := range q.strings("InstanceType") {
		machine := findInstanceType(name)
		if machine.Architectures == nil {
			return response{}, clientError("InvalidInstanceType",
				"The following supplied instance types do not exist: [%s]", name)
		}
		found.Items = append(found.Items, machine)
	}
	return response{InstanceTypes: found}, nil
}
