package kvm

import (
	"maps"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/image"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// maxCloudInit limits user-data, in bytes, because the seed image is built in memory.
const maxCloudInit = 4 << 20

// createPlan is a request with its placement resolved against the configuration.
type createPlan struct {
	providers.CreateRequest
	machine machine
	image   image.Entry
	hosts   []*host // candidates, in configuration order
}

// plan validates req and resolves its placement without contacting any host.
func (p *Provider) plan(req providers.CreateRequest) (createPlan, error) {
	if err := checkRequest(req); err != nil {
		return createPlan{}, err
	}
	plan := createPlan{CreateRequest: req, hosts: p.candidates(req.Placement)}
	if len(plan.hosts) == 0 {
		return createPlan{}, p.noHostError(req.Placement)
	}
	m, known := p.settings.machines[req.Placement.MachineType]
	if !known {
		return createPlan{}, unknownValueError("placement.machineType", req.Placement.MachineType,
			slices.Sorted(maps.Keys(p.settings.machines)))
	}
	i, known := p.settings.images[req.Placement.Image]
	if !known {
		return createPlan{}, unknownValueError("placement.image", req.Placement.Image,
			slices.Sorted(maps.Keys(p.settings.images)))
	}
	plan.machine = m
	plan.image = i.entry(req.Placement.Image)
	return plan, nil
}

func unknownValueError(field, value string, known []string) error {
	return providerkit.Permanentf("%s: %q is not configured; use one of: %s", field, value, strings.Join(known, ", "))
}

func checkRequest(req providers.CreateRequest) error {
	if err := providerkit.CheckRequest(req); err != nil {
		return err
	}
	return checkUserData(req.CloudInit)
}

// CheckUserData implements providers.UserDataChecker.
func (*Provider) CheckUserData(userData []byte) error { return checkUserData(userData) }

func checkUserData(userData []byte) error {
	if len(userData) > maxCloudInit {
		return providerkit.Permanentf("cloudInit: %d bytes exceeds the limit of %d", len(userData), maxCloudInit)
	}
	return nil
}

// candidates returns the hosts that match placement. It includes retired hosts, which may
// already have the instance.
func (p *Provider) candidates(placement providers.Placement) (matches []*host) {
	for _, h := range p.hosts {
		zone := placement.Zone == "" || placement.Zone == h.Name || placement.Zone == h.Zone
		region := placement.Region == "" || placement.Region == h.Region
		if zone && region {
			matches = append(matches, h)
		}
	}
	return matches
}

// noHostError explains why no host matches placement.
func (p *Provider) noHostError(placement providers.Placement) error {
	zones, regions := map[string]bool{}, map[string]bool{}
	for _, h := range p.hosts {
		zones[h.Name] = true
		for set, value := range map[*map[string]bool]string{&zones: h.Zone, &regions: h.Region} {
			if value != "" {
				(*set)[value] = true
			}
		}
	}
	switch {
	case placement.Zone != "" && !zones[placement.Zone]:
		return unknownValueError("placement.zone", placement.Zone, slices.Sorted(maps.Keys(zones)))
	case placement.Region != "" && !regions[placement.Region]:
		return unknownValueError("placement.region", placement.Region, slices.Sorted(maps.Keys(regions)))
	default:
		return providerkit.Permanentf("placement: no host is both in zone %q and in region %q",
			placement.Zone, placement.Region)
	}
}
