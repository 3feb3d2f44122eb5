package fleetview

import (
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// MissingPools returns the Pools that have members but no workflow, as after a terminate or an
// adoption. Applying such a Pool takes its members back.
func MissingPools(pools []v1.Pool, proxies []*v1.Proxy) (missing []v1.MissingPool) {
	type key struct{ namespace, name string }
	exists := make(map[key]bool, len(pools))
	for _, p := range pools {
		exists[key{p.Metadata.Namespace, p.Metadata.Name}] = true
	}
	for _, p := range proxies {
		k := key{p.Metadata.Namespace, p.Metadata.Pool}
		if k.name == "" || exists[k] || p.Status.Phase == v1.PhaseDeleting {
			continue
		}
		i := slices.IndexFunc(missing, func(m v1.MissingPool) bool { return key{m.Namespace, m.Name} == k })
		if i < 0 {
			i, missing = len(missing), append(missing, v1.MissingPool{Namespace: k.namespace, Name: k.name})
		}
		missing[i].Members++
	}
	return missing
}
