package audit

import (
	"maps"
	"slices"

	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
)

// sightings is what the listings of one run have shown.
type sightings struct {
	covered map[string]bool // the providers that have been listed completely
	proxies map[string]bool // the UIDs that the database has had, even if an operator has deleted their workflows

	instances map[string][]inventory.Resource // by UID, each instance that it has had
}

func (s *sightings) addProxies(uids map[string]bool) {
	if s.proxies == nil {
		s.proxies = map[string]bool{}
	}
	maps.Copy(s.proxies, uids)
}

func (s *sightings) add(l inventory.Listing) {
	if s.covered == nil {
		s.covered = map[string]bool{}
		s.instances = map[string][]inventory.Resource{}
	}
	for _, b := range l.Backends {
		s.covered[b.Name] = s.covered[b.Name] || l.Covers(b.Name)
	}
	for _, r := range l.Resources {
		if !r.Leftover && !s.has(r) {
			s.instances[r.UID] = append(s.instances[r.UID], r)
		}
	}
}

func (s *sightings) has(r inventory.Resource) bool {
	return slices.ContainsFunc(s.instances[r.UID], r.IsSameInstance)
}

// madeByAnother reports whether f has been created during this run, and not by this database. A copy of the folder
// shows itself in two ways. The members that it adds have UIDs that this database has never had. And when this fleet
// deletes a member that both have inherited, the copy creates its instance again.
func (s *sightings) madeByAnother(f finding) bool {
	if f.Leftover || !s.covered[f.Provider.Name] || s.has(f.Resource) {
		return false
	}
	isRecreated := f.cause == abandoned && len(s.instances[f.UID]) > 0
	isAdded := f.cause == unrecorded && !s.proxies[f.UID]
	return isAdded || isRecreated
}

// noteSecondCopy attributes the findings to another copy once one of them proves that there is one. That lasts, also
// across a restart, until they are all gone, because nothing else shows that the copy has stopped.
func (a *Auditor) noteSecondCopy(l inventory.Listing, findings []finding) {
	mayBeItsOwn := func(f finding) bool { return f.cause == unrecorded || f.cause == abandoned }
	hasCopy := a.SecondCopy || slices.ContainsFunc(findings, a.seen.madeByAnother)
	if l.CurrentErr() == nil && !slices.ContainsFunc(findings, mayBeItsOwn) {
		hasCopy = false
	}
	if hasCopy != a.SecondCopy {
		a.SecondCopy = hasCopy
		if hasCopy {
			a.named = nil // the same instances need other advice
		}
		if err := a.RecordSecondCopy(hasCopy); err != nil {
			a.Logf("warning: cannot record whether another copy of this folder runs: %v", err)
		}
	}
	for i, f := range findings {
		if hasCopy && mayBeItsOwn(f) {
			findings[i].cause = ofSecondCopy
		}
	}
}

// spare sets Spared to all providers, or to those that l says nothing about. One that has only left out a location is
// not spared, since that can last for good, and orphan collection does not see that location either.
func (a *Auditor) spare(l inventory.Listing, all bool) {
	var names []string
	for _, b := range l.Backends {
		hasListed := slices.ContainsFunc(l.Resources, func(r inventory.Resource) bool { return r.Provider.Name == b.Name })
		isUnknown := b.Current && b.Err != nil && !hasListed
		if all || isUnknown {
			names = append(names, b.Name)
		}
	}
	a.spared.Store(&names)
}

// Spared returns the providers for which the last comparison has not ruled out another copy.
func (a *Auditor) Spared() []string {
	if names := a.spared.Load(); names != nil {
		return *names
	}
	return nil
}
