package gcefake

import (
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

// getImage handles images.get.
// https://cloud.google.com/compute/docs/reference/rest/v1/images/get
func getImage(c *call) (any, error) {
	if image, ok := c.resources.images[c.key()]; ok {
		return image, nil
	}
	return nil, notFound(c.key().path("images"))
}

// getFamily handles images.getFromFamily, which returns the family's newest image.
// https://cloud.google.com/compute/docs/reference/rest/v1/images/getFromFamily
func getFamily(c *call) (any, error) {
	if image := c.resources.newest(c.project, c.name); image != nil {
		return image, nil
	}
	return nil, notFound(c.key().path("images/family"))
}

func (c *call) machine(name string) *computepb.MachineType {
	k := key{c.project, c.scope, name}
	architecture := "X86_64"
	if strings.HasPrefix(name, "t2a-") {
		architecture = "ARM64"
	}
	return &computepb.MachineType{
		Kind: proto.String("compute#machineType"), Name: &name, GuestCpus: proto.Int32(c.resources.machines[name]),
		Zone: proto.String(c.zone()), SelfLink: proto.String(k.link("machineTypes")), Architecture: &architecture,
		IsSharedCpu: proto.Bool(isSharedCore(name)),
	}
}

// getMachine handles machineTypes.get.
// https://cloud.google.com/compute/docs/reference/rest/v1/machineTypes/get
func getMachine(c *call) (any, error) {
	if c.resources.machines[c.name] == 0 {
		return nil, notFound(c.key().path("machineTypes"))
	}
	return c.machine(c.name), nil
}

func listMachines(c *call) (any, error) {
	var all []entry
	for name := range c.resources.machines {
		all = append(all, entry{key{c.project, c.scope, name}, c.machine(name)})
	}
	return c.list("compute#machineTypeList", all)
}

func (c *call) zoneMessage(name string) *computepb.Zone {
	status := "UP"
	if c.unreachable[name] {
		status = "DOWN"
	}
	projectURL := host + "projects/" + c.project
	return &computepb.Zone{
		Kind: proto.String("compute#zone"), Name: &name, Status: &status,
		Region:   proto.String(projectURL + "/regions/" + regionOf(name)),
		SelfLink: proto.String(projectURL + "/zones/" + name),
	}
}

// getZone handles zones.get. https://cloud.google.com/compute/docs/reference/rest/v1/zones/get
func getZone(c *call) (any, error) { return c.zoneMessage(c.zone()), nil }

func listZones(c *call) (any, error) {
	var all []entry
	for name := range c.resources.zones {
		all = append(all, entry{key{c.project, "", name}, c.zoneMessage(name)})
	}
	return c.list("compute#zoneList", all)
}

func (c *call) regionMessage(name string) *computepb.Region {
	projectURL := host + "projects/" + c.project
	out := &computepb.Region{
		Kind: proto.String("compute#region"), Name: &name, Status: proto.String("UP"),
		SelfLink: proto.String(projectURL + "/regions/" + name), Quotas: c.quotas(c.project, name),
	}
	for zone := range c.resources.zones {
		if regionOf(zone) == name {
			out.Zones = append(out.Zones, projectURL+"/zones/"+zone)
		}
	}
	slices.Sort(out.Zones)
	return out
}

// getRegion handles regions.get, with the quotas of the region.
// https://cloud.google.com/compute/docs/reference/rest/v1/regions/get
func getRegion(c *call) (any, error) {
	name, _ := cutScope(c.scope, "regions/")
	return c.regionMessage(name), nil
}

func listRegions(c *call) (any, error) {
	var all []entry
	for name := range c.resources.regions() {
		all = append(all, entry{key{c.project, "", name}, c.regionMessage(name)})
	}
	return c.list("compute#regionList", all)
}

// getProject handles projects.get, with the quotas of the project.
// https://cloud.google.com/compute/docs/reference/rest/v1/projects/get
func getProject(c *call) (any, error) {
	return &computepb.Project{
		Kind: proto.String("compute#project"), Name: proto.String(c.project), Id: proto.Uint64(123456789012),
		SelfLink: proto.String(host + "projects/" + c.project), Quotas: c.quotas(c.project, ""),
	}, nil
}
