package balancer

import (
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// Candidate is an upstream with its attributes in one table.
type Candidate struct {
	*proxyHealth
	Resource      *v1.Proxy // nil for a list entry
	Attrs         proxyselector.Attributes
	labels        map[string]string
	row           listRow
	ExitID        string // the egress IP as bans know it, or the list entry's ID
	withheld      bool   // held, unhealthy or not probed yet
	retiresEarly  bool   // see markOlderMembers
	isPlaceholder bool   // it only names the upstream of a restored pin
	// exitHash and nameHash are the inputs of rendezvous hashing.
	exitHash, nameHash uint64
}

// listRow holds the labels of a list entry, which follow stricter rules than those of the fleet.
type listRow struct {
	list   *proxylist.File // nil for a proxy of the fleet
	labels *proxylist.Labels
}

// VisibleTo reports whether a token's namespaces and labels allow m.
func (m *Candidate) VisibleTo(grant *access.Grant) bool {
	if m.row.list != nil {
		return m.row.list.Allows(grant, m.row.labels)
	}
	return grant.Sees(m.Attrs.Namespace, m.labels)
}
