package ownership

import (
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// KindInstance is the Kind of a Resource that is an instance.
const KindInstance = "instance"

// Values of Decision.Reason. Only the first three prove that a resource is an orphan.
const (
	ReasonOwnerClosed   = "OwnerClosed"   // the owner's workflow has closed
	ReasonOwnerReplaced = "OwnerReplaced" // the owner's workflow runs with another UID
	ReasonOwnerMissing  = "OwnerMissing"  // no workflow, and the resource is newer than the installation record

	ReasonAdoptable    = "Adoptable"    // no workflow, but the resource may predate the database
	ReasonNoUID        = "NoUID"        // the UID mark is missing
	ReasonNoOwner      = "NoOwner"      // the owner mark is missing
	ReasonNotPublished = "NotPublished" // the owner's workflow has not published its UID yet
	ReasonOtherClosed  = "OtherClosed"  // the owner's latest workflow closed with another UID
	ReasonLookupFailed = "NotAsked"     // the owner lookup failed

	ReasonForeign = "Foreign" // the resource belongs to another installation
	ReasonTooNew  = "Young"   // the resource is below the minimum age
	ReasonListed  = "Listed"  // Visibility lists the owner as running
	ReasonRunning = "Runs"    // the owner's workflow runs with this UID
)

// Resource is a listed instance or something that an instance left behind, such as a disk.
type Resource struct {
	ID, Kind, UID, Installation, Owner string
	CreatedAt                          time.Time
}

// ResourceOf converts an instance to a Resource.
func ResourceOf(i providers.Instance) Resource {
	return Resource{i.ID, KindInstance, i.UID, i.Installation, i.Owner, i.CreatedAt}
}

// Decision is the classification of a resource.
type Decision struct {
	Reason    string
	Orphan    bool
	Uncertain bool // keep the resource, but report it
	Detail    string
	// Ended is true if Temporal has the closed run of the very proxy that created the resource.
	Ended bool
}

// Classify decides whether res is an orphan, given the state of its owner.
func (s Snapshot) Classify(res Resource, o State) Decision {
	switch {
	case !o.Found:
		return s.classifyUnowned(res)
	case o.Running && o.UID == res.UID:
		return Decision{Reason: ReasonRunning}
	case o.Running && o.UID == "":
		return Decision{Reason: ReasonNotPublished, Uncertain: true, Detail: "no worker has started its owner's workflow yet"}
	case o.Running:
		return Decision{
			Reason: ReasonOwnerReplaced, Orphan: true, Ended: o.Ended,
			Detail: fmt.Sprintf("the workflow of %s runs with UID %s", res.Owner, o.UID),
		}
	case o.Ended:
		return Decision{
			Reason: ReasonOwnerClosed, Orphan: true, Ended: true,
			Detail: fmt.Sprintf("the workflow of %s with this UID is %s", res.Owner, o.Status),
		}
	default:
		return Decision{
			Reason: ReasonOtherClosed, Uncertain: true,
			Detail: fmt.Sprintf("the latest workflow of %s is %s with UID %q; there is no record of this UID",
				res.Owner, o.Status, o.UID),
		}
	}
}

// classifyUnowned finds an orphan only if the current database must once have held its workflow.
// MinAge allows for clock skew between the backend and Temporal.
func (s Snapshot) classifyUnowned(res Resource) Decision {
	switch {
	case res.CreatedAt.IsZero():
		return Decision{
			Reason: ReasonAdoptable, Uncertain: true,
			Detail: fmt.Sprintf("%s has no workflow, and the creation time is unknown", res.Owner),
		}
	case s.InstalledAt.IsZero() || !res.CreatedAt.After(s.InstalledAt.Add(s.MinAge)):
		return Decision{
			Reason: ReasonAdoptable, Uncertain: true,
			Detail: fmt.Sprintf("%s has no workflow, and the resource may predate the installation record", res.Owner),
		}
	default:
		return Decision{
			Reason: ReasonOwnerMissing, Orphan: true,
			Detail: fmt.Sprintf("%s has no workflow, and the resource is newer than the installation record (%s)",
				res.Owner, s.InstalledAt.UTC().Format(time.RFC3339)),
		}
	}
}
