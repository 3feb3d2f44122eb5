package gc

import (
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/providers"
)

func resourcesOf(all providers.Inventory) []ownership.Resource {
	out := make([]ownership.Resource, 0, len(all.Instances)+len(all.Leftovers))
	for _, i := range all.Instances {
		out = append(out, ownership.ResourceOf(i))
	}
	for _, l := range all.Leftovers {
		out = append(out, ownership.Resource{
			ID: l.ID, Kind: l.Kind, UID: l.UID, Installation: l.Installation, Owner: l.Owner, CreatedAt: l.CreatedAt,
		})
	}
	return out
}

// policy decides which resources a sweep deletes.
type policy struct {
	ownership.Snapshot
	now        time.Time
	provider   string
	duplicates duplicates
	// unproven also deletes resources whose UID Temporal has no record of.
	unproven bool
}

// shouldKeep reports whether a resource is kept without an owner lookup. Visibility lags, so it
// can justify keeping a resource but never deleting one.
func (p policy) shouldKeep(res ownership.Resource) (ownership.Decision, bool) {
	switch {
	case res.Installation != p.Installation:
		return ownership.Decision{Reason: ownership.ReasonForeign}, true
	case res.UID == "":
		return ownership.Decision{Reason: ownership.ReasonNoUID, Uncertain: true, Detail: "it has no UID mark"}, true
	case !res.CreatedAt.IsZero() && p.now.Sub(res.CreatedAt) < p.MinAge:
		return ownership.Decision{Reason: ownership.ReasonTooNew}, true
	case p.OpenUIDs[res.UID] && !p.duplicates.has(res):
		return ownership.Decision{Reason: ownership.ReasonListed}, true
	case res.Owner == "":
		return ownership.Decision{Reason: ownership.ReasonNoOwner, Uncertain: true, Detail: "it has no owner mark"}, true
	default:
		return ownership.Decision{}, false
	}
}

// decide classifies a resource by its owner's workflow. Without proof the resource is kept,
// unless p.unproven is set.
func (p policy) decide(res ownership.Resource, o ownership.State) ownership.Decision {
	d := p.Classify(res, o)
	if p.duplicates.has(res) {
		if d.Reason == ownership.ReasonRunning {
			return p.duplicates.decide(res, p.provider, o)
		}
		if p.OpenUIDs[res.UID] { // having a duplicate must not weaken this protection
			return ownership.Decision{Reason: ownership.ReasonListed}
		}
	}
	if p.unproven && (d.Reason == ownership.ReasonAdoptable || d.Reason == ownership.ReasonOtherClosed) {
		d.Orphan = true
		d.Uncertain = false
	}
	return d
}

const (
	minDeleteLimit     = 5
	deleteLimitPercent = 10
)

// deleteLimit returns how many of the listed resources one sweep may delete. A higher count is
// more likely to come from a fault than from real orphans.
func deleteLimit(listed int) int { return max(minDeleteLimit, listed*deleteLimitPercent/100) }

// tally counts resources. Instances also count on their own, so that many leftovers cannot raise their limit.
type tally struct{ all, instances int }

func (t *tally) add(kind string) {
	t.all++
	if kind == ownership.KindInstance {
		t.instances++
	}
}

// tallyOf counts this installation's resources, and the orphans among them.
func tallyOf(resources []ownership.Resource, decisions []ownership.Decision) (listed, orphans tally) {
	for i, d := range decisions {
		if d.Reason != ownership.ReasonForeign {
			listed.add(resources[i].Kind)
		}
		if d.Orphan {
			orphans.add(resources[i].Kind)
		}
	}
	return listed, orphans
}

// checkDeleteLimit returns why one sweep may not delete so many orphans, or "".
func checkDeleteLimit(listed, orphans tally) string {
	const text = "%d of %d %s would be deleted, but the limit per sweep is %d; " +
		"review the findings, then delete them with `egressfleet gc run --force`"
	switch {
	case orphans.instances > deleteLimit(listed.instances):
		return fmt.Sprintf(text, orphans.instances, listed.instances, "listed instances", deleteLimit(listed.instances))
	case orphans.all > deleteLimit(listed.all):
		return fmt.Sprintf(text, orphans.all, listed.all, "listed", deleteLimit(listed.all))
	default:
		return ""
	}
}

// endedWithinLimit returns the orphans that a sweep deletes although there are too many: some of those whose own run
// has closed. A wrong namespace or a lost database can make an owner look missing or replaced, but cannot show that.
func endedWithinLimit(listed tally, orphans []*entry) (chosen []*entry) {
	var taken tally
	for _, f := range orphans {
		next := taken
		next.add(f.Kind)
		if f.ended && checkDeleteLimit(listed, next) == "" {
			taken = next
			chosen = append(chosen, f)
		}
	}
	return chosen
}
