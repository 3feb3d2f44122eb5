package gcp

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// candidates are the zones that a placement allows.
type candidates struct {
	region string   // set if its zones must be looked up
	zones  []string // unordered
}

// candidateZones returns the zones that both the placement and the configuration allow.
func candidateZones(p providers.Placement, configured []string) (candidates, error) {
	switch {
	case p.Zone != "":
		return explicitZone(p, configured)
	case p.Region != "":
		if !regionRE.MatchString(p.Region) {
			return candidates{}, providerkit.Permanentf("placement.region: %q is not a region, such as us-central1", p.Region)
		}
		if len(configured) == 0 {
			return candidates{region: p.Region}, nil
		}
		inRegion := slices.DeleteFunc(slices.Clone(configured), func(z string) bool { return regionOf(z) != p.Region })
		if len(inRegion) == 0 {
			return candidates{}, providerkit.Permanentf("placement.region: %q contains none of the configured zones: %s",
				p.Region, strings.Join(configured, ", "))
		}
		return candidates{zones: inRegion}, nil
	case len(configured) > 0:
		return candidates{zones: configured}, nil
	}
	return candidates{}, providerkit.Permanentf(`placement.zone: "" and placement.region: "" are both empty; ` +
		`set one, or configure the provider's zones`)
}

// MayCreateIn reports whether the setting zones allows a location such as "zones/us-central1-a". A listing covers every
// zone of the project, so it can omit one that has never had an instance.
func (p *Provider) MayCreateIn(location string) bool {
	return len(p.settings.Zones) == 0 || slices.Contains(p.settings.Zones, zoneOf(location))
}

func explicitZone(p providers.Placement, configured []string) (candidates, error) {
	switch {
	case !zoneRE.MatchString(p.Zone):
		return candidates{}, providerkit.Permanentf("placement.zone: %q is not a zone, such as us-central1-a", p.Zone)
	case p.Region != "" && p.Region != regionOf(p.Zone):
		return candidates{}, providerkit.Permanentf("placement.region: %q does not contain zone %q", p.Region, p.Zone)
	case len(configured) > 0 && !slices.Contains(configured, p.Zone):
		return candidates{}, providerkit.Permanentf("placement.zone: %q is not configured; use one of %s",
			p.Zone, strings.Join(configured, ", "))
	}
	return candidates{zones: []string{p.Zone}}, nil
}

// orderZones sorts zones by preference for a name. Workers agree on the order, names spread
// evenly, and sold-out zones come last.
func orderZones(name string, zones []string, soldOut func(zone string) bool) []string {
	sorted := slices.Clone(zones)
	slices.SortFunc(sorted, func(a, b string) int {
		return cmp.Or(boolToInt(soldOut(a))-boolToInt(soldOut(b)),
			cmp.Compare(weight(name, b), weight(name, a)), cmp.Compare(a, b))
	})
	return sorted
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// weight implements rendezvous hashing, so adding a zone moves only the names that it wins.
func weight(name, zone string) uint64 {
	sum := sha256.Sum256([]byte(name + "/" + zone))
	return binary.BigEndian.Uint64(sum[:8])
}

// requestID derives the idempotency key of one attempt in one zone. The API requires a UUID.
func requestID(uid, zone string, attempt int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\n%s\n%d", uid, zone, attempt))
	const version, variant = 0x80, 0x80 // RFC 9562 version 8
	sum[6], sum[8] = sum[6]&0x0f|version, sum[8]&0x3f|variant
	return fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16])
}

// stockouts caches the zones that recently ran out of capacity. It affects only the order of
// zones, so losing it is harmless.
type stockouts struct {
	ttl   time.Duration
	mu    sync.Mutex
	until map[string]time.Time // by zone
}

func newStockouts(ttl time.Duration) *stockouts {
	return &stockouts{ttl: ttl, until: map[string]time.Time{}}
}

func (s *stockouts) record(zone string, when time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if until := when.Add(s.ttl); until.After(s.until[zone]) {
		s.until[zone] = until
	}
}

// soldOut reports whether the zone had a stockout within the TTL.
func (s *stockouts) soldOut(zone string, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	until, known := s.until[zone]
	if known && !now.Before(until) {
		delete(s.until, zone)
		known = false
	}
	return known
}
