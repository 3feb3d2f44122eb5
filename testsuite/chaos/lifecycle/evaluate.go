package main

import (
	"encoding/json"
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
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
	Violations []string
}

func (v result) passed() bool { return v.settled() && v.Duplicates == 0 }

// settled reports whether all violations that waiting could resolve are gone.
func (v result) settled() bool { return v.Leaks == 0 && v.Lost == 0 }

// evaluate checks the scenario's invariants.
func evaluate(e observations) (v result) {
	v.duplicates(e.Log)
	v.leaks(e)
	for _, w := range e.Expected {
		if failure := e.mismatch(w); failure != "" {
			v.Lost++
			v.Violations = append(v.Violations, "lost: "+w.Name+": "+failure)
		}
	}
	return v
}

// duplicates counts instances created while another with the same UID existed, even one that was
// being deleted. Failed creates do not count.
func (v *result) duplicates(log []event) {
	liveIDs := map[string][]string{} // by UID
	for _, h := range log {
		ids := liveIDs[h.UID]
		switch {
		case h.Failed:
		case h.Deleted:
			liveIDs[h.UID] = slices.DeleteFunc(ids, func(id string) bool { return id == h.ID })
		default:
			if len(ids) > 0 {
				v.Duplicates++
				v.Violations = append(v.Violations, fmt.Sprintf("duplicate: UID %s: %s was created while %v existed", h.UID, h.ID, ids))
			}
			liveIDs[h.UID] = append(ids, h.ID)
		}
	}
}

// leaks counts instances other than the current instance of each expected proxy.
func (v *result) leaks(e observations) {
	wanted := map[string]string{} // instance ID by UID
	for _, w := range e.Expected {
		if p, found := e.Proxies[w.Name]; found && w.Exists {
			wanted[p.Metadata.UID] = p.Status.ProviderID
		}
	}
	for _, h := range e.Instances {
		if id, exists := wanted[h.UID]; !exists || id != h.ID {
			v.Leaks++
			v.Violations = append(v.Violations, fmt.Sprintf("leak: %s with UID %s belongs to no proxy", h.ID, h.UID))
		}
	}
}

// mismatch describes how a proxy differs from w, or returns "".
func (e observations) mismatch(w expectation) string {
	p, found := e.Proxies[w.Name]
	switch {
	case w.Pending != "":
		return "was never accepted: " + w.Pending
	case !w.Exists && found:
		return fmt.Sprintf("was deleted but is %s (%v)", p.Status.Phase, p.Status.Conditions)
	case !w.Exists:
		return ""
	case !found:
		return "does not exist"
	case p.Status.Phase != v1.PhaseRunning:
		return fmt.Sprintf("is %s, not Running (%v)", p.Status.Phase, p.Status.Conditions)
	case p.Status.Held != w.Held:
		return fmt.Sprintf("held is %t, want %t", p.Status.Held, w.Held)
	case p.Status.ProviderID == w.Replaced:
		return fmt.Sprintf("instance %s was not replaced", w.Replaced)
	default:
		return e.specMismatch(w, p)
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
func (e observations) specMismatch(w expectation, p v1.Proxy) string {
	i := slices.IndexFunc(e.Instances, func(h instanceRecord) bool { return h.ID == p.Status.ProviderID && !h.Failed })
	if i < 0 {
		return fmt.Sprintf("instance %q is missing from the backend", p.Status.ProviderID)
	}
	var have specMark
	if err := json.Unmarshal([]byte(e.Instances[i].SpecMark), &have); err != nil {
		return fmt.Sprintf("decoding the spec mark of %s: %v", e.Instances[i].ID, err)
	}
	want := specMark{w.Spec.Placement, w.Spec.Port, v1.Digest(w.Spec.CloudInit.Bytes()), p.Status.SpecHash}
	switch {
	case e.Instances[i].UID != p.Metadata.UID:
		return fmt.Sprintf("instance %s has UID %s", e.Instances[i].ID, e.Instances[i].UID)
	case have != want:
		return fmt.Sprintf("instance was created from %+v, want %+v", have, want)
	case p.Status.ObservedGeneration != p.Metadata.Generation:
		return fmt.Sprintf("observed generation is %d, want %d", p.Status.ObservedGeneration, p.Metadata.Generation)
	default:
		return ""
	}
}
