package fleetview

import (
	"cmp"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Listing is a list of all proxies with an open workflow.
type Listing struct {
	// Revision changes whenever Proxies does. It is local to one cache; 0 means unknown.
	Revision int64
	Proxies  []*v1.Proxy // sorted by namespace and name; read-only
}

// NewListing returns a Listing that points into proxies.
func NewListing(proxies []v1.Proxy, revision int64) Listing {
	l := Listing{Revision: revision, Proxies: make([]*v1.Proxy, len(proxies))}
	for i := range proxies {
		l.Proxies[i] = &proxies[i]
	}
	return l
}

// ComparePools orders Pools by namespace and name.
func ComparePools(a, b v1.Pool) int {
	return cmp.Or(
		strings.Compare(a.Metadata.Namespace, b.Metadata.Namespace), strings.Compare(a.Metadata.Name, b.Metadata.Name))
}
