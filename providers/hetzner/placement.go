package hetzner

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

const locationsTTL = time.Hour

// placement is a Proxy's placement with the defaults applied.
type placement struct {
	providers.Placement
	machineTypes []string // MachineType, then its fallbacks
}

// machineTypes returns the provider's own types in order of preference.
func (c Config) machineTypes() []string {
	return slices.Concat([]string{c.MachineType}, c.FallbackMachineTypes)
}

// resolvePlacement applies the defaults to a Proxy's placement and validates it. Zone is a location,
// and Region a network zone. A Proxy that names a machine type gets no other.
func (s settings) resolvePlacement(want providers.Placement) (placement, error) {
	machineTypes := s.machineTypes()
	if want.MachineType != "" {
		machineTypes = []string{want.MachineType}
	}
	want.MachineType, want.Image = cmp.Or(want.MachineType, s.MachineType), cmp.Or(want.Image, s.Image)
	if want.Zone == "" && len(s.Locations) == 0 {
		want.Region = cmp.Or(want.Region, defaultRegion)
	}
	err := cmp.Or(
		cloudapi.CheckName("placement.region", cmp.Or(want.Region, defaultRegion), defaultRegion),
		cloudapi.CheckName("placement.zone", cmp.Or(want.Zone, "fsn1"), "fsn1"),
		cloudapi.CheckName("placement.machineType", want.MachineType, defaultMachineType),
		cloudapi.CheckName("placement.image", want.Image, defaultImage),
	)
	if err == nil && want.Zone != "" && len(s.Locations) > 0 && !slices.Contains(s.Locations, want.Zone) {
		err = providerkit.Permanentf("placement.zone: %q is not among the provider's locations; use %s",
			want.Zone, strings.Join(s.Locations, ", "))
	}
	return placement{want, machineTypes}, err
}

// locationsFor returns the locations to try. A hash of the name selects the first, which spreads a
// Pool over them.
func (p *Provider) locationsFor(ctx context.Context, name string, want providers.Placement) ([]string, error) {
	allowed := p.settings.Locations
	if want.Zone != "" {
		allowed = []string{want.Zone}
	}
	if want.Region != "" {
		inRegion, err := p.locationsIn(ctx, want.Region)
		if err != nil {
			return nil, err
		}
		both := slices.DeleteFunc(slices.Clone(inRegion), func(l string) bool {
			return len(allowed) > 0 && !slices.Contains(allowed, l)
		})
		if len(both) == 0 {
			return nil, providerkit.Permanentf("placement.region: %q contains none of the locations %s; change either",
				want.Region, strings.Join(allowed, ", "))
		}
		allowed = both
	}
	return cloudapi.Spread(name, allowed), nil
}

func (p *Provider) locationsIn(ctx context.Context, region string) ([]string, error) {
	all, err := p.allLocations(ctx)
	if err != nil {
		return nil, err
	}
	var names, regions []string
	for _, location := range all {
		regions = append(regions, string(location.NetworkZone))
		if string(location.NetworkZone) == region {
			names = append(names, location.Name)
		}
	}
	if len(names) == 0 {
		slices.Sort(regions)
		return nil, providerkit.Permanentf("placement.region: %q is not a network zone; use %s",
			region, strings.Join(slices.Compact(regions), ", "))
	}
	slices.Sort(names)
	return names, nil
}

func (p *Provider) allLocations(ctx context.Context) ([]*hcloud.Location, error) {
	return p.locations.Load(ctx, p.now, struct{}{}, locationsTTL, func() ([]*hcloud.Location, error) {
		return allPages(func(opts hcloud.ListOpts) ([]*hcloud.Location, *hcloud.Response, error) {
			return p.client.Location.List(ctx, hcloud.LocationListOpts{ListOpts: opts})
		})
	})
}
