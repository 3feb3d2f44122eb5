package gc

import (
	"context"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/providers"
)

// Census counts the instances without a proxy for the drift sweep, by the rules of orphan collection. It deletes
// nothing, and so needs no minimum age.
type Census struct {
	Owners       ownership.Reader
	Installation string
	Provider     string
	// Living has UIDs that are known to have a proxy, which saves their lookups.
	Living map[string]bool
}

// Unowned counts those of the instances, which p has listed, by machine type. It returns nil if it cannot tell.
func (c Census) Unowned(ctx context.Context, p providers.Provider, instances []providers.Instance) map[string]int {
	s := &sweeper{
		Activities: &Activities{Owners: c.Owners},
		resources:  resourcesOf(providers.Inventory{Instances: instances}),
		policy: policy{
			Snapshot: ownership.Snapshot{Installation: c.Installation, Living: c.Living},
			now:      time.Now(), provider: c.Provider, duplicates: duplicatesOf(instances, c.Installation),
		},
	}
	s.decideAll(ctx)
	findings := s.findings()
	if slices.ContainsFunc(findings, func(f entry) bool { return f.Why == ownership.ReasonLookupFailed }) {
		return nil
	}
	counts := countUnowned(findings, instances)
	if len(counts) > 0 {
		// A proxy may have deleted its instance, and closed, between the listing and the lookup.
		later, err := invoke.List(ctx, c.Provider, p)
		if err != nil {
			return nil
		}
		counts = countUnowned(findings, later.Instances)
	}
	if counts == nil {
		return map[string]int{}
	}
	return counts
}
