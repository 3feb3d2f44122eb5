package pooluse

import (
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/api/access"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Selector selects Pools by the attributes of their members. An empty field matches all, and
// Region matches in any case.
type Selector struct{ Pool, Namespace, Provider, Region string }

// Match returns the Pools that can have members which s selects and grant sees. They are shared
// and must not be modified.
func (r *Reporter) Match(s Selector, grant *access.Grant) (matched []*v1.Pool) {
	pools, _ := r.view.Pools()
	for i := range pools {
		if p := &pools[i]; s.selects(p) && grant.Sees(p.Metadata.Namespace, p.Spec.Template.Labels) {
			matched = append(matched, p)
		}
	}
	return matched
}

func (s Selector) selects(p *v1.Pool) bool {
	match := func(want, have string) bool { return want == "" || want == have }
	return match(s.Pool, p.Metadata.Name) && match(s.Namespace, p.Metadata.Namespace) &&
		slices.ContainsFunc(p.Spec.Entries(), func(e v1.SpreadEntry) bool {
			return match(s.Provider, e.Provider) && (s.Region == "" || strings.EqualFold(s.Region, e.Placement.Region))
		})
}

// Starting reports whether p is about to get more ready members, provided that it is used. Only
// such a Pool is worth waiting for.
func Starting(p *v1.Pool) bool {
	phase := p.Status.Phase
	return p.Spec.Size() > 0 && phase != v1.PoolDeleting && (p.Asleep() || phase == v1.PoolProgressing)
}
