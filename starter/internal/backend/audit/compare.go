package audit

import (
	"context"

	"github.com/egressfleet/egressfleet/activities/ownership"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
)

// cause is why a resource needs attention.
type cause string

const (
	inUse        cause = ""
	unrecorded   cause = "unrecorded"   // the database has no record of its UID
	abandoned    cause = "abandoned"    // its proxy was deleted, or has another instance
	unmarked     cause = "unmarked"     // it names no owner
	unmanaged    cause = "unmanaged"    // the providers file no longer leads to it
	stranded     cause = "stranded"     // as unmanaged, but a proxy still has it
	outside      cause = "outside"      // as stranded, but its provider can still read and delete it
	ofSecondCopy cause = "ofSecondCopy" // it is unrecorded or abandoned, and another copy is creating instances
)

// finding is a resource that no proxy uses, or that no current provider lists.
type finding struct {
	inventory.Resource
	cause cause
	proxy v1.Metadata // of one that is stranded or outside
}

// compare returns the resources that no proxy uses. It leaves out test instances, and those that are being deleted.
func compare(ctx context.Context, db Database, l inventory.Listing) (findings []finding, _ error) {
	if len(l.Resources) == 0 {
		return nil, nil
	}

	openUIDs, err := db.OpenUIDs(ctx)
	if err != nil {
		return nil, err
	}
	instances := map[string]int{} // by UID
	for _, r := range l.Resources {
		if !r.Leftover {
			instances[r.UID]++
		}
	}

	for _, r := range l.Resources {
		_, _, named := v1.NamesOf(r.Owner)
		hasTwin := !r.Leftover && instances[r.UID] > 1
		c := inUse
		switch {
		case r.Deleting, trial.IsTest(r.Instance):
		case r.Former && l.CurrentErr() != nil: // the provider that has not answered may list it too
		case r.Former:
			c = unmanaged
		case !named || r.UID == "":
			c = unmarked
		case openUIDs[r.UID] && !hasTwin: // saves a lookup; the list lags, so it can only show that a UID is in use
		default:
			owner, err := db.Owner(ctx, r.Owner, r.UID)
			if err != nil {
				return nil, err
			}
			c = causeFromOwner(r, owner, hasTwin)
		}
		if c != inUse {
			findings = append(findings, finding{Resource: r, cause: c})
		}
	}
	return findings, nil
}

// causeFromOwner classifies r by the latest workflow with its owner's name. hasTwin is true if another instance has the
// same UID.
//
// It follows orphan collection, but gives that no time of installation. An instance without a workflow is then never an
// orphan, however new it is: a restored database lacks exactly the newest instances, and must take them back.
func causeFromOwner(r inventory.Resource, owner ownership.State, hasTwin bool) cause {
	decision := ownership.Snapshot{}.Classify(ownership.ResourceOf(r.Instance), ownership.State(owner))
	usesAnother := hasTwin && owner.InstanceID != "" && owner.InstanceID != r.ID
	switch {
	case decision.Orphan:
		return abandoned
	case decision.Reason == ownership.ReasonRunning && usesAnother:
		return abandoned
	case decision.Reason == ownership.ReasonRunning:
		return inUse
	case decision.Reason == ownership.ReasonNotPublished: // just started or taken back
		return inUse
	default:
		return unrecorded
	}
}
