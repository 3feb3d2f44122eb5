package discovery

import (
	"math/rand/v2"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Health selects proxies by probe result.
type Health string

// Values of the ?healthy= parameter.
const (
	HealthyOnly   Health = "true" // includes proxies that are not probed
	UnhealthyOnly Health = "false"
	HealthAny     Health = "any"
)

// Healths returns all Health values.
func Healths() []Health { return []Health{HealthyOnly, UnhealthyOnly, HealthAny} }

// Filter selects endpoints. The zero value selects all usable ones.
type Filter struct {
	Namespace, Provider, Region, Zone string          // empty: any
	Labels                            labels.Selector // nil: any
	Health                            Health          // empty: HealthyOnly
	Pool                              string          // empty: any
}

// Keeps reports whether e matches the filter.
func (f Filter) Keeps(e v1.Endpoint) bool {
	for _, field := range []struct{ want, got string }{
		{f.Namespace, e.Namespace}, {f.Provider, e.Provider}, {f.Region, e.Region}, {f.Zone, e.Zone}, {f.Pool, e.Pool},
	} {
		if field.want != "" && field.want != field.got {
			return false
		}
	}
	return f.healthy(e) && (f.Labels == nil || f.Labels.Matches(labels.Set(e.Labels)))
}

func (f Filter) healthy(e v1.Endpoint) bool {
	switch f.Health {
	case HealthAny:
		return true
	case UnhealthyOnly:
		return !e.Healthy
	case HealthyOnly:
		return e.Healthy
	default:
		return e.Healthy
	}
}

// Part returns the endpoints for which keep is true, in order. The result is never nil.
func Part(all []v1.Endpoint, keep func(v1.Endpoint) bool) []v1.Endpoint {
	matching := make([]v1.Endpoint, 0, len(all))
	for _, e := range all {
		if keep(e) {
			matching = append(matching, e)
		}
	}
	return matching
}

// Shuffled returns a copy in random order.
func Shuffled(all []v1.Endpoint) []v1.Endpoint {
	all = slices.Clone(all)
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// First returns the first n endpoints, or all of them if n is 0.
func First(all []v1.Endpoint, n int) []v1.Endpoint {
	if n == 0 || n > len(all) {
		return all
	}
	return all[:n]
}
