package gc

import (
	"fmt"

	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/providers"
)

// Reasons for an instance that shares its UID with another one.
const (
	ReasonDuplicate        = "Duplicate"        // its proxy runs on the other one; deleted
	ReasonDuplicateUnclear = "DuplicateUnclear" // its proxy may still need it; kept
)

// duplicates holds the instances that share a UID, by UID and ID.
type duplicates map[string]map[string]providers.Instance

func duplicatesOf(instances []providers.Instance, installation string) duplicates {
	first, found := map[string]int{}, duplicates{}
	for i, inst := range instances {
		if inst.Installation != installation {
			continue
		}
		switch j, seen := first[inst.UID]; {
		case !seen:
			first[inst.UID] = i
		case found[inst.UID] != nil:
			found[inst.UID][inst.ID] = inst
		case instances[j].ID != inst.ID:
			found[inst.UID] = map[string]providers.Instance{instances[j].ID: instances[j], inst.ID: inst}
		}
	}
	return found
}

func (d duplicates) has(res ownership.Resource) bool {
	return res.Kind == ownership.KindInstance && d[res.UID] != nil
}

// decide selects a duplicate for deletion only if its running owner has settled on another
// instance, which the same listing shows intact.
func (d duplicates) decide(res ownership.Resource, provider string, o ownership.State) ownership.Decision {
	inst := d[res.UID][res.ID]
	used, listed := d[res.UID][o.InstanceID]
	var detail string
	switch {
	case o.InstanceID == res.ID:
		return ownership.Decision{Reason: ownership.ReasonRunning}
	case o.InstanceID == "":
		detail = res.Owner + " has several instances and has not settled on one"
	case o.Provider != provider:
		detail = fmt.Sprintf("%s belongs to provider %s", res.Owner, o.Provider)
	case !listed || !intact(used):
		detail = fmt.Sprintf("%s uses %s, which is not listed as running", res.Owner, o.InstanceID)
	case inst.IP == used.IP && inst.CreatedAt.Equal(used.CreatedAt):
		// One host configured under two names lists each of its instances twice.
		detail = fmt.Sprintf("it has the address and creation time of %s and may be the same instance", used.ID)
	default:
		return ownership.Decision{
			Reason: ReasonDuplicate, Orphan: true, Detail: fmt.Sprintf("%s runs on %s", res.Owner, used.ID),
		}
	}
	return ownership.Decision{Reason: ReasonDuplicateUnclear, Uncertain: true, Detail: detail}
}

// intact accepts an empty state, which a listing may leave out.
func intact(inst providers.Instance) bool {
	return !inst.Deleting && (inst.State == "" || inst.State == providers.StateRunning)
}
