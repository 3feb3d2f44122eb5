package gcp

import (
	"cmp"
	"encoding/base64"
	"maps"
	"strconv"
	"unicode/utf8"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// User-data is one metadata value of at most 256 KiB. JSON cannot carry invalid UTF-8, so binary
// data is base64-encoded, which leaves three quarters of that.
// https://cloud.google.com/compute/docs/metadata/setting-custom-metadata#limitations
const (
	maxUserData       = 256 << 10
	maxBinaryUserData = maxUserData / 4 * 3

	keyUserData = "user-data"
	// keyEncoding tells cloud-init how to decode the value.
	// https://cloudinit.readthedocs.io/en/latest/reference/datasources/gce.html
	keyEncoding = "user-data-encoding"
)

// checkRequest validates req without calling the API.
func checkRequest(req providers.CreateRequest) error {
	if err := providerkit.CheckRequest(req); err != nil {
		return err
	}
	if !resourceNameRE.MatchString(req.Name) {
		return providerkit.Permanentf("name: %q must start with a letter", req.Name)
	}
	if m := req.Placement.MachineType; m != "" && !resourceNameRE.MatchString(m) {
		return providerkit.Permanentf("placement.machineType: %q is not a machine type, such as e2-small", m)
	}
	return checkUserData(req.CloudInit)
}

// CheckUserData implements providers.UserDataChecker.
func (*Provider) CheckUserData(userData []byte) error { return checkUserData(userData) }

func checkUserData(data []byte) error {
	if utf8.Valid(data) && len(data) > maxUserData {
		return providerkit.Permanentf("cloudInit: %d bytes exceeds Compute Engine's limit of %d", len(data), maxUserData)
	}
	if !utf8.Valid(data) && len(data) > maxBinaryUserData {
		return providerkit.Permanentf("cloudInit: %d bytes exceeds Compute Engine's limit of %d for non-UTF-8 data, "+
			"which is sent as base64", len(data), maxBinaryUserData)
	}
	return nil
}

// buildInstance returns the resource to insert. It includes the marks, so an instance never
// exists without an owner.
func (p *Provider) buildInstance(req providers.CreateRequest, zone string) (*computepb.Instance, error) {
	image, err := imagePath(p.settings.Project, cmp.Or(req.Placement.Image, p.settings.Image))
	if err != nil {
		return nil, providerkit.Permanentf("placement.image: %w", err)
	}
	nic, err := p.networkInterface(zone)
	if err != nil {
		return nil, err
	}
	description, err := diskDescription(req)
	if err != nil {
		return nil, err
	}

	marks := markLabels(p.name, req)
	zonePrefix := "zones/" + zone + "/"
	return &computepb.Instance{
		Name:        &req.Name,
		MachineType: proto.String(zonePrefix + "machineTypes/" + p.machineType(req)),
		Labels:      p.labels(req, marks),
		Metadata:    metadata(p.name, req),
		Tags:        &computepb.Tags{Items: p.instanceTags()},
		Scheduling:  scheduling(p.settings.Spot),
		Disks: []*computepb.AttachedDisk{{
			Boot: proto.Bool(true), AutoDelete: proto.Bool(true),
			InitializeParams: &computepb.AttachedDiskInitializeParams{
				DiskName: &req.Name, SourceImage: &image, DiskSizeGb: &p.settings.DiskSizeGb,
				DiskType: proto.String(zonePrefix + "diskTypes/" + p.settings.DiskType), Labels: marks, Description: &description,
			},
		}},
		NetworkInterfaces: []*computepb.NetworkInterface{nic},
		ServiceAccounts:   serviceAccounts(p.settings.ServiceAccount),
	}, nil
}

func (p *Provider) machineType(req providers.CreateRequest) string {
	return cmp.Or(req.Placement.MachineType, p.settings.MachineType)
}

func (p *Provider) networkInterface(zone string) (*computepb.NetworkInterface, error) {
	network, err := networkPath(p.settings.Project, p.settings.Network)
	if err != nil {
		return nil, providerkit.Permanentf("network: %w", err)
	}
	subnetwork, err := subnetworkPath(p.settings.networkProject(), p.settings.Subnetwork, regionOf(zone))
	if err != nil {
		return nil, providerkit.Permanentf("subnetwork: %w", err)
	}
	nic := &computepb.NetworkInterface{Network: &network}
	if subnetwork != "" {
		nic.Subnetwork = &subnetwork
	}
	if p.settings.Addressing == addressingExternal {
		nic.AccessConfigs = []*computepb.AccessConfig{{
			Name: proto.String("External NAT"), Type: proto.String("ONE_TO_ONE_NAT"),
		}}
	}
	return nic, nil
}

// labels merges marks, Proxy labels and configured labels, in that order of precedence. Labels
// that Compute Engine would reject are dropped, because they are only informational.
func (p *Provider) labels(req providers.CreateRequest, marks map[string]string) map[string]string {
	all := maps.Clone(marks)
	for _, source := range []map[string]string{req.Labels, p.settings.Labels} {
		for key, value := range sortedEntries(source) {
			_, exists := all[key]
			if !exists && len(all) < maxLabels && checkLabel("labels", key, value) == nil {
				all[key] = value
			}
		}
	}
	return all
}

// metadata returns the user-data and the marks in full, which labels cannot always hold.
func metadata(provider string, req providers.CreateRequest) *computepb.Metadata {
	values := map[string]string{
		providers.MarkUID:          req.UID,
		providers.MarkInstallation: req.Installation,
		providers.MarkOwner:        req.Owner,
		providers.MarkSpec:         req.SpecMark,
		markProvider:               provider,
		markPort:                   strconv.Itoa(req.Port),
	}
	if len(req.CloudInit) > 0 {
		values[keyUserData] = string(req.CloudInit)
		if !utf8.Valid(req.CloudInit) {
			values[keyUserData], values[keyEncoding] = base64.StdEncoding.EncodeToString(req.CloudInit), "base64"
		}
	}
	out := new(computepb.Metadata)
	for key, value := range sortedEntries(values) {
		out.Items = append(out.Items, &computepb.Items{Key: &key, Value: &value})
	}
	return out
}

func serviceAccounts(email string) []*computepb.ServiceAccount {
	if email == "" {
		return nil
	}
	return []*computepb.ServiceAccount{{Email: &email, Scopes: []string{oauthScope}}}
}

// scheduling makes preemption stop a spot instance rather than delete it, so that Get can report
// the reason.
func scheduling(spot bool) *computepb.Scheduling {
	if !spot {
		return nil
	}
	return &computepb.Scheduling{
		ProvisioningModel: proto.String(provisioningSpot), InstanceTerminationAction: proto.String("STOP"),
		AutomaticRestart: proto.Bool(false), OnHostMaintenance: proto.String("TERMINATE"),
	}
}
