package activities

import (
	"fmt"

	"github.com/egressfleet/egressfleet/providers"
)

// Findings about an instance that shares its UID with another one.
const (
	WhyDuplicate        = "Duplicate"        // its proxy runs on the other one; deleted
	WhyDuplicateUnclear = "DuplicateUnclear" // its proxy may still need it; kept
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

func (d duplicates) has(s suspect) bool { return s.Kind == kindInstance && d[s.UID] != nil }

// decide selects a duplicate for deletion only if its running owner has settled on another
// instance, which the same listing shows intact.
func (d duplicates) decide(s suspect, provider string, o OwnerState) ruling {
	inst := d[s.UID][s.ID]
	used, listed := d[s.UID][o.InstanceID]
	var proof string
	switch {
	case o.InstanceID == s.ID:
		return ruling{Why: whyRuns}
	case o.InstanceID == "":
		proof = s.Owner + " has several instances and has not settled on one"
	case o.Provider != provider:
		proof = fmt.Sprintf("%s belongs to provider %s", s.Owner, o.Provider)
	case !listed || !intact(used):
		proof = fmt.Sprintf("%s uses %s, which is not listed as running", s.Owner, o.InstanceID)
	case inst.IP == used.IP && inst.CreatedAt.Equal(used.CreatedAt):
		// One host configured under two names lists each of its instances twice.
		proof = fmt.Sprintf("it has the address and creation time of %s and may be the same instance", used.ID)
	default:
		return ruling{Why: WhyDuplicate, Convict: true, Proof: fmt.Sprintf("%s runs on %s", s.Owner, used.ID)}
	}
	return ruling{Why: WhyDuplicateUnclear, Doubt: true, Proof: proof}
}

// intact accepts an empty state, which a listing may leave out.
func intact(inst providers.Instance) bool {
	return !inst.Deleting && (inst.State == "" || inst.State == providers.StateRunning)
}
