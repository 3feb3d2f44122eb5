package pooluse

import (
	"slices"

	"github.com/egressfleet/egressfleet/api/access"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// Match returns the Pools that can have members which s selects and grant sees. They are shared
// and must not be modified.
func (r *Reporter) Match(s proxyselector.Selector, grant *access.Grant) (matched []*v1.Pool) {
	pools, _ := r.view.Pools()
	for i := range pools {
		if p := &pools[i]; canHaveMember(p, s) && grant.Sees(p.Metadata.Namespace, p.Spec.Template.Labels) {
			matched = append(matched, p)
		}
	}
	return matched
}

func canHaveMember(p *v1.Pool, s proxyselector.Selector) bool {
	return slices.ContainsFunc(p.Spec.Entries(), func(e v1.SpreadEntry) bool {
		return s.Matches(proxyselector.Attributes{
			Pool: p.Metadata.Name, Namespace: p.Metadata.Namespace, Provider: e.Provider, Region: e.Placement.Region,
		})
	})
}

// Starting reports whether p is about to get more ready members, provided that it is used. Only
// such a Pool is worth waiting for.
func Starting(p *v1.Pool) bool {
	phase := p.Status.Phase
	return p.Spec.Size() > 0 && phase != v1.PoolDeleting && (p.Asleep() || phase == v1.PoolProgressing)
}
