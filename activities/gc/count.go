package gc

import (
	"context"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/providers"
)

// Census finds the instances without a proxy for the drift sweep, by the rules of orphan collection.
//
// It deletes only those whose proxy has ended with its job. That is their owner's wish, and their own closed workflow
// is the proof. So it needs neither the minimum age nor the limit that guard against a wrong or lost database.
type Census struct {
	Owners       ownership.Reader
	Installation string
	Provider     string
	// OpenUIDs has UIDs that are known to have a proxy, which saves their lookups.
	OpenUIDs map[string]bool
	Plan     bool // dry run
}

// Take examines the instances that p has listed. endedWithJobs counts those that it deletes, or would in a dry
// run. unowned counts those that are left without a proxy, by machine type, and is nil if it cannot tell.
func (c Census) Take(
	ctx context.Context, p providers.Provider, instances []providers.Instance,
) (endedWithJobs int, unowned map[string]int) {
	s := &sweeper{
		Activities: &Activities{Owners: c.Owners},
		in:         Input{Provider: c.Provider},
		provider:   p,
		resources:  resourcesOf(providers.Inventory{Instances: instances}),
		policy: policy{
			Snapshot: ownership.Snapshot{Installation: c.Installation, OpenUIDs: c.OpenUIDs},
			now:      time.Now(), provider: c.Provider, duplicates: duplicatesOf(instances, c.Installation),
		},
	}
	s.decideAll(ctx)
	findings := s.findings()
	due, others := c.splitByJob(ctx, findings)
	if !c.Plan {
		s.deleteAll(ctx, due)
	}
	for _, f := range due {
		others = append(others, *f) // count leaves it out if it was deleted
	}
	return len(due), c.count(ctx, p, others, instances)
}

// splitByJob returns the orphans that have drained since their job has ended, and the findings that have no such job.
// One that is still draining is in neither.
func (c Census) splitByJob(ctx context.Context, findings []entry) (due []*entry, others []entry) {
	for i, f := range findings {
		var drained time.Time
		if f.Reason == ownership.ReasonOwnerClosed || f.Reason == ownership.ReasonOwnerReplaced {
			drained, _ = c.Owners.DrainedAfterJob(ctx, f.Owner, f.UID) // the next sweep asks again
		}
		switch {
		case drained.IsZero():
			others = append(others, f)
		case drained.Before(time.Now()):
			due = append(due, &findings[i])
		}
	}
	return due, others
}

func (c Census) count(
	ctx context.Context, p providers.Provider, findings []entry, instances []providers.Instance,
) map[string]int {
	if slices.ContainsFunc(findings, func(f entry) bool { return f.Reason == ownership.ReasonLookupFailed }) {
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
