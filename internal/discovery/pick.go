package discovery

import (
	"hash/fnv"
	"math"
	"math/rand/v2"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Relative shares of traffic.
const (
	weightHealthy   = 1.0
	weightUnprobed  = 0.25
	weightUnhealthy = 0.01 // only if the filter includes unhealthy proxies
)

func weight(e v1.Endpoint) float64 {
	switch {
	case !e.Healthy:
		return weightUnhealthy
	case e.Unprobed:
		return weightUnprobed
	default:
		return weightHealthy
	}
}

// Pick chooses an endpoint by weight, or returns nil if there is none. It skips endpoints with
// LeaveAt set. An empty key picks at random. Any other key uses weighted rendezvous hashing
// (Schindelhauer and Schomaker 2005), so a key moves only to a new proxy or away from a removed
// one.
func Pick(all []v1.Endpoint, key string) *v1.Endpoint {
	best, score := -1, math.Inf(-1)
	for i, e := range all {
		if !e.LeaveAt.IsZero() {
			continue
		}
		u := rand.Float64() //nolint:gosec // not security-sensitive
		if key != "" {
			u = hashToUnit(key, e.Namespace+"/"+e.Name)
		}
		// Maximising ln(u)/weight selects in proportion to weight.
		if s := math.Log(u) / weight(e); best < 0 || s > score {
			best, score = i, s
		}
	}
	if best < 0 {
		return nil
	}
	picked := all[best]
	return &picked
}

// hashToUnit maps a key and a proxy name into (0, 1). Hashing the name lets a proxy keep its
// keys when its instance is replaced.
func hashToUnit(key, name string) float64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key))
	_, _ = h.Write([]byte{0})
	_, _ = h.Write([]byte(name))
	return (float64(mix(h.Sum64())>>11) + 0.5) / (1 << 53)
}

// mix is the SplitMix64 finalizer. FNV alone clusters similar inputs.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
