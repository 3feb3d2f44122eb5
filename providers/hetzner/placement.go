package hetzner

import (
	"cmp"
	"context"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const regionTTL = time.Hour

// resolvePlacement applies the defaults to a Proxy's placement and validates it. Zone is a location,
// and Region a network zone.
func (s settings) resolvePlacement(want providers.Placement) (providers.Placement, error) {
	want.MachineType, want.Image = cmp.Or(want.MachineType, s.MachineType), cmp.Or(want.Image, s.Image)
	if want.Zone == "" && len(s.Locations) == 0 {
		want.Region = cmp.Or(want.Region, defaultRegion)
	}
	err := cmp.Or(
		checkName("placement.region", cmp.Or(want.Region, defaultRegion), defaultRegion),
		checkName("placement.zone", cmp.Or(want.Zone, "fsn1"), "fsn1"),
		checkName("placement.machineType", want.MachineType, defaultMachineType),
		checkName("placement.image", want.Image, defaultImage),
	)
	if err == nil && want.Zone != "" && len(s.Locations) > 0 && !slices.Contains(s.Locations, want.Zone) {
		err = providerkit.Permanentf("placement.zone: %q is not among the provider's locations; use %s",
			want.Zone, strings.Join(s.Locations, ", "))
	}
	return want, err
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
	first := int(crc32.ChecksumIEEE([]byte(name))>>1) % len(allowed)
	return slices.Concat(allowed[first:], allowed[:first]), nil
}

func (p *Provider) locationsIn(ctx context.Context, region string) ([]string, error) {
	if err := p.lookup.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer p.lookup.Release(1)
	if names, ok := p.regions.get(p.now(), region); ok {
		return names, nil
	}
	all, err := p.client.Location.All(ctx)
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
	p.regions.put(p.now(), region, names, regionTTL)
	return names, nil
}
