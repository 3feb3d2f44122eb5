package gcp

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// regionCache caches each region's zones, which rarely change.
type regionCache struct {
	mu      sync.Mutex
	entries map[string]regionZones
}

type regionZones struct {
	zones   []string
	expires time.Time
}

const regionCacheTTL = time.Hour

func newRegionCache() *regionCache { return &regionCache{entries: map[string]regionZones{}} }

// zonesOf returns the zones of a region, sorted.
func (p *Provider) zonesOf(ctx context.Context, region string) ([]string, error) {
	p.regions.mu.Lock()
	cached, ok := p.regions.entries[region]
	p.regions.mu.Unlock()
	if ok && p.now().Before(cached.expires) {
		return cached.zones, nil
	}
	r, err := p.api.getRegion(ctx, region)
	if err != nil {
		if classify(err, callInfo{providers.OpGet, "regions/" + region}) == providers.ErrNotFound {
			return nil, providerkit.Permanentf("placement.region: %q is not available to this project: %w", region, err)
		}
		return nil, err
	}
	var zones []string
	for _, link := range r.GetZones() {
		if zone := lastSegment(link); zoneRE.MatchString(zone) {
			zones = append(zones, zone)
		}
	}
	if len(zones) == 0 {
		return nil, providerkit.Permanentf("placement.region: %q has no zone", region)
	}
	slices.Sort(zones)
	p.regions.mu.Lock()
	defer p.regions.mu.Unlock()
	p.regions.entries[region] = regionZones{zones, p.now().Add(regionCacheTTL)}
	return zones, nil
}
