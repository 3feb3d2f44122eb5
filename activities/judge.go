package activities

import (
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// Resource is a listed instance or something that an instance left behind, such as a disk.
type resource struct {
	ID, Kind, UID, Installation, Owner string
	CreatedAt                          time.Time
}

const kindInstance = "instance"

func resourcesOf(all providers.Inventory) []resource {
	out := make([]resource, 0, len(all.Instances)+len(all.Leftovers))
	for _, i := range all.Instances {
		out = append(out, resource{i.ID, kindInstance, i.UID, i.Installation, i.Owner, i.CreatedAt})
	}
	for _, l := range all.Leftovers {
		out = append(out, resource{l.ID, l.Kind, l.UID, l.Installation, l.Owner, l.CreatedAt})
	}
	return out
}

// Values of Decision.Reason. Only the first three prove that a resource is an orphan.
const (
	WhyOwnerClosed   = "OwnerClosed"   // the owner's workflow has closed
	WhyOwnerReplaced = "OwnerReplaced" // the owner's workflow runs with another UID
	WhyOwnerMissing  = "OwnerMissing"  // no workflow, and the resource is newer than the installation record

	WhyAdoptable    = "Adoptable"    // no workflow, but the resource may predate the database
	WhyNoUID        = "NoUID"        // the UID mark is missing
	WhyNoOwner      = "NoOwner"      // the owner mark is missing
	WhyNotPublished = "NotPublished" // the owner's workflow has not published its UID yet
	WhyOtherClosed  = "OtherClosed"  // the owner's latest workflow closed with another UID
	WhyNotAsked     = "NotAsked"     // the owner lookup failed

	whyForeign = "Foreign"
	whyYoung   = "Young"
	whyListed  = "Listed" // Visibility lists the owner as running
	whyRuns    = "Runs"   // the owner's workflow runs with this UID
)

// Decision is the classification of a resource.
type decision struct {
	Reason    string
	Orphan    bool
	Uncertain bool // keep the resource, but report it
	Detail    string
}

// policy decides which resources a sweep deletes.
type policy struct {
	installation string
	now, birth   time.Time
	minAge       time.Duration
	living       map[string]bool
	provider     string
	duplicates   duplicates
	// unproven also deletes resources whose UID Temporal has no record of.
	unproven bool
}

// shouldKeep reports whether a resource is kept without an owner lookup. Visibility lags, so it
// can justify keeping a resource but never deleting one.
func (p policy) shouldKeep(res resource) (decision, bool) {
	switch {
	case res.Installation != p.installation:
		return decision{Reason: whyForeign}, true
	case res.UID == "":
		return decision{Reason: WhyNoUID, Uncertain: true, Detail: "it has no UID mark"}, true
	case !res.CreatedAt.IsZero() && p.now.Sub(res.CreatedAt) < p.minAge:
		return decision{Reason: whyYoung}, true
	case p.living[res.UID] && !p.duplicates.has(res):
		return decision{Reason: whyListed}, true
	case res.Owner == "":
		return decision{Reason: WhyNoOwner, Uncertain: true, Detail: "it has no owner mark"}, true
	default:
		return decision{}, false
	}
}

// decide classifies a resource by its owner's workflow. Without proof the resource is kept,
// unless p.unproven is set.
func (p policy) decide(res resource, o OwnerState) decision {
	d := p.Classify(res, o)
	if p.duplicates.has(res) {
		if d.Reason == whyRuns {
			return p.duplicates.decide(res, p.provider, o)
		}
		if p.living[res.UID] { // having a duplicate must not weaken this protection
			return decision{Reason: whyListed}
		}
	}
	if p.unproven && (d.Reason == WhyAdoptable || d.Reason == WhyOtherClosed) {
		d.Orphan, d.Uncertain = true, false
	}
	return d
}

func (p policy) Classify(res resource, o OwnerState) decision {
	switch {
	case !o.Found:
		return p.classifyUnowned(res)
	case o.Running && o.UID == res.UID:
		return decision{Reason: whyRuns}
	case o.Running && o.UID == "":
		return decision{Reason: WhyNotPublished, Uncertain: true, Detail: "no worker has started its owner's workflow yet"}
	case o.Running:
		return decision{
			Reason: WhyOwnerReplaced, Orphan: true,
			Detail: fmt.Sprintf("the workflow of %s runs with UID %s", res.Owner, o.UID),
		}
	case o.Ended:
		return decision{
			Reason: WhyOwnerClosed, Orphan: true,
			Detail: fmt.Sprintf("the workflow of %s with this UID is %s", res.Owner, o.Status),
		}
	default:
		return decision{
			Reason: WhyOtherClosed, Uncertain: true,
			Detail: fmt.Sprintf("the latest workflow of %s is %s with UID %q; there is no record of this UID",
				res.Owner, o.Status, o.UID),
		}
	}
}

// classifyUnowned finds an orphan only if the current database must once have held its workflow.
// MinAge allows for clock skew between the backend and Temporal.
func (p policy) classifyUnowned(res resource) decision {
	switch {
	case res.CreatedAt.IsZero():
		return decision{
			Reason: WhyAdoptable, Uncertain: true,
			Detail: fmt.Sprintf("%s has no workflow, and the creation time is unknown", res.Owner),
		}
	case p.birth.IsZero() || !res.CreatedAt.After(p.birth.Add(p.minAge)):
		return decision{
			Reason: WhyAdoptable, Uncertain: true,
			Detail: fmt.Sprintf("%s has no workflow, and the resource may predate the installation record", res.Owner),
		}
	default:
		return decision{
			Reason: WhyOwnerMissing, Orphan: true,
			Detail: fmt.Sprintf("%s has no workflow, and the resource is newer than the installation record (%s)",
				res.Owner, p.birth.UTC().Format(time.RFC3339)),
		}
	}
}

const (
	minDeleteLimit     = 5
	deleteLimitPercent = 10
)

// deleteLimit returns how many of the listed resources one sweep may delete.
func deleteLimit(listed int) int { return max(minDeleteLimit, listed*deleteLimitPercent/100) }

// checkDeleteLimit returns why the sweep must be refused, or "". Instances are also checked on
// their own, so that many leftovers cannot raise their limit.
func checkDeleteLimit(resources []resource, decisions []decision) string {
	var instances, orphanInstances, all, orphans int
	for i, d := range decisions {
		if d.Reason == whyForeign {
			continue
		}
		orphan := 0
		if d.Orphan {
			orphan = 1
		}
		all, orphans = all+1, orphans+orphan
		if resources[i].Kind == kindInstance {
			instances, orphanInstances = instances+1, orphanInstances+orphan
		}
	}
	const text = "%d of %d %s would be deleted, but the limit per sweep is %d; " +
		"review the findings, then delete them with `starter gc run --force`"
	switch {
	case orphanInstances > deleteLimit(instances):
		return fmt.Sprintf(text, orphanInstances, instances, "listed instances", deleteLimit(instances))
	case orphans > deleteLimit(all):
		return fmt.Sprintf(text, orphans, all, "listed", deleteLimit(all))
	default:
		return ""
	}
}
