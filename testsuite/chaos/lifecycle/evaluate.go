package lifecycle

import (
	"encoding/json"
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

// expectation is the state that a proxy must reach, given its accepted operations.
type expectation struct {
	Name     string
	Exists   bool
	Held     bool
	Spec     v1.ProxySpec
	Replaced string // instance that an accepted replace must have removed, if any
	Pending  string // operation that has not been accepted, if any
}

// observations are the input of evaluate.
type observations struct {
	Expected  []expectation
	Proxies   map[string]v1.Proxy // by name; deleted proxies are absent
	Instances []instanceRecord    // final contents of the backend
	Log       []event             // in order
}

// result counts violations by kind and has one message for each.
type result struct {
	Duplicates int // instances created while another with the same UID existed
	Leaks      int // remaining instances that belong to no proxy
	Lost       int // proxies that differ from their expectation
	Violations scenario.Violations
}

func (res result) passed() bool { return res.settled() && res.Duplicates == 0 }

// settled reports whether all violations that waiting could resolve are gone.
func (res result) settled() bool { return res.Leaks == 0 && res.Lost == 0 }

// evaluate checks the scenario's invariants.
func evaluate(o observations) (res result) {
	res.duplicates(o.Log)
	res.leaks(o)
	for _, exp := range o.Expected {
		if failure := o.mismatch(exp); failure != "" {
			res.Violations.Addf(&res.Lost, "lost: %s: %s", exp.Name, failure)
		}
	}
	return res
}

// duplicates counts instances created while another with the same UID existed, even one that was
// being deleted. Failed creates do not count.
func (res *result) duplicates(log []event) {
	liveIDs := map[string][]string{} // by UID
	for _, ev := range log {
		ids := liveIDs[ev.UID]
		switch {
		case ev.Failed:
		case ev.Deleted:
			liveIDs[ev.UID] = slices.DeleteFunc(ids, func(id string) bool { return id == ev.ID })
		default:
			if len(ids) > 0 {
				res.Violations.Addf(&res.Duplicates, "duplicate: UID %s: %s was created while %v existed", ev.UID, ev.ID, ids)
			}
			liveIDs[ev.UID] = append(ids, ev.ID)
		}
	}
}

// leaks counts instances other than the current instance of each expected proxy.
func (res *result) leaks(o observations) {
	wanted := map[string]string{} // instance ID by UID
	for _, exp := range o.Expected {
		if p, found := o.Proxies[exp.Name]; found && exp.Exists {
			wanted[p.Metadata.UID] = p.Status.ProviderID
		}
	}
	for _, rec := range o.Instances {
		if id, exists := wanted[rec.UID]; !exists || id != rec.ID {
			res.Violations.Addf(&res.Leaks, "leak: %s with UID %s belongs to no proxy", rec.ID, rec.UID)
		}
	}
}

// mismatch describes how a proxy differs from exp, or returns "".
func (o observations) mismatch(exp expectation) string {
	p, found := o.Proxies[exp.Name]
	switch {
	case exp.Pending != "":
		return "was never accepted: " + exp.Pending
	case !exp.Exists && found:
		return fmt.Sprintf("was deleted but is %s (%v)", p.Status.Phase, p.Status.Conditions)
	case !exp.Exists:
		return ""
	case !found:
		return "does not exist"
	case p.Status.Phase != v1.PhaseRunning:
		return fmt.Sprintf("is %s, not Running (%v)", p.Status.Phase, p.Status.Conditions)
	case p.Status.Held != exp.Held:
		return fmt.Sprintf("held is %t, want %t", p.Status.Held, exp.Held)
	case p.Status.ProviderID == exp.Replaced:
		return fmt.Sprintf("instance %s was not replaced", exp.Replaced)
	default:
		return o.specMismatch(exp, p)
	}
}

// specMark is the part of the spec that is stored on an instance.
type specMark struct {
	Placement v1.Placement `json:"placement"`
	Port      int          `json:"port"`
	Digest    string       `json:"cloudInitSHA256"`
	SpecHash  string       `json:"specHash"`
}

// specMismatch describes how a running proxy or its instance differs from the accepted spec.
func (o observations) specMismatch(exp expectation, p v1.Proxy) string {
	i := slices.IndexFunc(o.Instances, func(rec instanceRecord) bool {
		return rec.ID == p.Status.ProviderID && !rec.Failed
	})
	if i < 0 {
		return fmt.Sprintf("instance %q is missing from the backend", p.Status.ProviderID)
	}
	var have specMark
	if err := json.Unmarshal([]byte(o.Instances[i].SpecMark), &have); err != nil {
		return fmt.Sprintf("decoding the spec mark of %s: %v", o.Instances[i].ID, err)
	}
	want := specMark{exp.Spec.Placement, exp.Spec.Port, v1.Digest(exp.Spec.CloudInit.Bytes()), p.Status.SpecHash}
	switch {
	case o.Instances[i].UID != p.Metadata.UID:
		return fmt.Sprintf("instance %s has UID %s", o.Instances[i].ID, o.Instances[i].UID)
	case have != want:
		return fmt.Sprintf("instance was created from %+v, want %+v", have, want)
	case p.Status.ObservedGeneration != p.Metadata.Generation:
		return fmt.Sprintf("observed generation is %d, want %d", p.Status.ObservedGeneration, p.Metadata.Generation)
	default:
		return ""
	}
}
