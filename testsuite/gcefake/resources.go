package gcefake

import (
	"fmt"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
)

func defaultZones() []string {
	return []string{
		"us-central1-a", "us-central1-b", "us-central1-c", "us-central1-f",
		"europe-west1-b", "europe-west1-c", "europe-west1-d",
	}
}

// defaultMachineTypes maps machine types to their CPU counts.
// https://cloud.google.com/compute/docs/general-purpose-machines
func defaultMachineTypes() map[string]int32 {
	return map[string]int32{
		"e2-micro": 2, "e2-small": 2, "e2-medium": 2, "e2-standard-2": 2, "e2-standard-4": 4, "n2-standard-2": 2,
		"t2a-standard-1": 1,
	}
}

// isSharedCore reports whether a machine type gets only a share of its CPUs' time.
// https://cloud.google.com/compute/docs/general-purpose-machines#sharedcore
func isSharedCore(machineType string) bool {
	return machineType == "e2-micro" || machineType == "e2-small" || machineType == "e2-medium"
}

func newResources(o Options) resources {
	r := resources{
		projects: map[string]bool{}, zones: map[string]bool{}, machines: defaultMachineTypes(),
		images: map[key]*computepb.Image{}, networks: map[string]bool{"default": true},
		instances: map[key]*instance{}, disks: map[key]*disk{}, firewalls: map[key]*computepb.Firewall{},
		limits: map[quotaKey]float64{}, subnetworks: map[subnetworkKey]string{},
	}
	for _, p := range o.Projects {
		r.projects[p] = true
	}
	for _, z := range o.Zones {
		r.zones[z] = true
	}
	r.addImage("debian-cloud", "debian-12", "debian-12-bookworm-v20260115", 10)
	r.addImage("debian-cloud", "debian-11", "debian-11-bullseye-v20260115", 10)
	r.addImage("ubuntu-os-cloud", "ubuntu-2404-lts-amd64", "ubuntu-2404-noble-amd64-v20260117", 10)
	return r
}

func (r *resources) regions() map[string]bool {
	out := map[string]bool{}
	for zone := range r.zones {
		out[regionOf(zone)] = true
	}
	return out
}

// AddImage adds a custom image of 10 GB. Unlike a public image, using it requires
// compute.images.useReadOnly in its project, even if the instance is in the same one.
func (s *Server) AddImage(project, family, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resources.addImage(project, family, name, 10)
	s.resources.projects[project] = true
}

// addImage adds an image, which is public unless its project is one of r.projects.
// https://cloud.google.com/compute/docs/images/os-details
func (r *resources) addImage(project, family, name string, sizeGB int64) {
	k := key{project, "global", name}
	r.images[k] = &computepb.Image{
		Kind: proto.String("compute#image"), Id: proto.Uint64(uint64(1000 + len(r.images))), Name: &name, Family: &family,
		DiskSizeGb: &sizeGB, Status: proto.String("READY"), SelfLink: proto.String(k.link("images")),
		Architecture: proto.String("X86_64"), CreationTimestamp: proto.String("2026-01-17T08:00:00.000-08:00"),
	}
}

func (r *resources) hasImages(project string) bool {
	for k := range r.images {
		if k.project == project {
			return true
		}
	}
	return false
}

// newest returns the family's image with the greatest name, or nil.
func (r *resources) newest(project, family string) *computepb.Image {
	var found *computepb.Image
	for k, image := range r.images {
		if k.project == project && image.GetFamily() == family && image.GetName() > found.GetName() {
			found = image
		}
	}
	return found
}

// image resolves a disk's sourceImage, which has the form
// [projects/P/]global/images/[family/]NAME with an optional host. See
// testdata/create-404-image-family.json.
// https://cloud.google.com/compute/docs/reference/rest/v1/instances/insert
func (c *call) image(source string) (*computepb.Image, error) {
	path := trimHost(source)
	project, rest, ok := cutImage(path)
	if !ok {
		return nil, invalidField("resource.disks[0].initializeParams.sourceImage", source, "The URL is malformed.")
	}
	if project == "" {
		project = c.project
	}
	found := c.resources.images[key{project, "global", rest}]
	if family, hasPrefix := strings.CutPrefix(rest, "family/"); hasPrefix {
		found = c.resources.newest(project, family)
	}
	if found == nil {
		return nil, notFound(fmt.Sprintf("projects/%s/global/images/%s", project, rest))
	}
	const use = "compute.images.useReadOnly"
	if c.resources.projects[project] && !c.granted(use, project) {
		return nil, permissionDenied(use, trimHost(found.GetSelfLink()))
	}
	return found, nil
}

func cutImage(path string) (project, rest string, ok bool) {
	if rest, ok = strings.CutPrefix(path, "global/images/"); ok {
		return "", rest, true
	}
	before, rest, ok := strings.Cut(path, "/global/images/")
	project, hasPrefix := strings.CutPrefix(before, "projects/")
	return project, rest, ok && hasPrefix && !strings.Contains(project, "/")
}

// hasPathSuffix reports whether link ends with the whole segments of path.
func hasPathSuffix(link, path string) bool { return link == path || strings.HasSuffix(link, "/"+path) }

// internalIP and externalIP use unroutable ranges: RFC 1918 and RFC 2544, respectively.
func (s *Server) internalIP(serial uint64, nic int) string {
	return fmt.Sprintf("10.%d.%d.%d", 128+nic, serial/250%250, 2+serial%250)
}

func (s *Server) externalIP(serial uint64, nic int) string {
	if s.addresses != nil {
		return s.addresses(serial)
	}
	// A worker connects to its proxies, and a test must not leave the machine.
	return fmt.Sprintf("127.%d.%d.%d", 18+nic%2, serial/250%250, 2+serial%250)
}

func fingerprint(id *uint64) *string {
	text := fmt.Sprintf("%011x=", *id%0xfffffffffff)
	return &text
}
