package planner

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// maxMembers bounds the state: a full surge of the largest Pool, or all of it stranded, and some more.
	maxMembers = 2*v1.MaxReplicas + MaxBatch
	// reapplyAfter is how long an apply may take to show before it is sent again.
	reapplyAfter = time.Minute
)

// checkProven notes whether the wanted template is known to work. The proof outlives the members,
// so that a Pool wakes at full speed.
func (r *round) checkProven() {
	var parts []string
	for _, e := range r.entries {
		parts = append(parts, e.Key, e.Revision)
	}
	r.template = hash(parts...)
	proves := func(m *Member) bool { return r.entryOf(m) != nil && m.established() }
	if r.target.SecretError == "" && r.count(proves) > 0 {
		r.Proven = r.template
	}
	r.proven = r.Proven == r.template
	// While a secret is unreadable, the entries keep the revisions of an earlier spec.
	r.plan.Proven = r.proven && r.target.SecretError == ""
}

// create records the new members, those for empty places and unfit members first.
func (r *round) create() {
	if r.plan.Fallback || r.waitingRepairs() > 0 { // the next free room is for those repairs
		return
	}
	urgent := r.target.Replicas - r.count(r.fillsUsefully)
	hasRoom := func(e *entry) bool { return r.room.on(e) > 0 }
	names := r.addMembers(min(r.shortfall(), r.affordable()), func(added int) *entry {
		return r.place(added < urgent, hasRoom)
	})
	if len(names) > 0 {
		r.plan.CreateReason = r.createReason(len(names))
	}
	r.addEvent("CreatingMembers", names, "")
}

// createReason says why the members that were just added are needed. A new member is not paired with an old one,
// so it gives the causes of all that wait for a replacement.
func (r *round) createReason(added int) string {
	var causes []string
	for _, m := range r.filter((*Member).live) {
		switch {
		case r.isOutdated(m):
			causes = append(causes, string(r.outdated(m)))
		case m.failed():
			causes = append(causes, string(CauseFailed))
		}
	}
	emptyPlaces := r.shortfall() + added - len(causes)
	var reasons []string
	if emptyPlaces > 0 {
		reasons = append(reasons, fmt.Sprintf("to reach a size of %d", r.target.Replicas))
	}
	if added > emptyPlaces {
		slices.Sort(causes)
		reasons = append(reasons, "replacement: "+strings.Join(slices.Compact(causes), ", "))
	}
	return strings.Join(reasons, ", and as a ")
}

// addMembers records up to n members, for as long as place returns an entry, and returns their names.
func (r *round) addMembers(n int, place func(added int) *entry) (names []string) {
	for len(names) < n && len(r.Members) < maxMembers {
		e := place(len(names))
		if e == nil {
			break
		}
		if len(r.plan.Create) == MaxBatch {
			r.plan.More = true
			break
		}
		m := Member{
			Observation: Observation{Name: r.newName(), Revision: e.want}, Created: r.now.Unix(),
			Trial: e.failing(), Retry: e.failing() && r.growth > 0, Repair: e.fallback,
		}
		r.Members = append(r.Members, m)
		r.MoveTo = ""
		r.tally(&m)
		r.plan.Create = append(r.plan.Create, Assignment{Name: m.Name, Entry: e.index})
		names = append(names, m.Name)
	}
	r.spend(len(names))
	return names
}

// newName returns an unused member name. It depends on the time, so that a workflow that was
// reset does not repeat the names of members that have since been deleted.
func (r *round) newName() string {
	const alphabet = "bcdfghjklmnpqrstvwxz0123456789" // no vowels, so no words
	for {
		r.Named++
		sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %d", r.target.Seed, r.Named, r.now.UnixNano()))
		suffix := sum[:v1.MemberSuffixLen]
		for i, b := range suffix {
			suffix[i] = alphabet[int(b)%len(alphabet)]
		}
		name := r.target.Name + "-" + string(suffix)
		if r.Find(name) == nil {
			return name
		}
	}
}

// applySettings updates the members that differ from the template only in fields that need no
// new instance. On an older worker an apply makes a member read its secrets, so it waits while they
// are unreadable.
func (r *round) applySettings() {
	if r.target.SecretError != "" || r.plan.Fallback {
		return
	}
	var names []string
	for _, m := range r.filter(func(m *Member) bool { return m.live() && r.entryOf(m) != nil }) {
		switch again := time.Unix(m.AppliedAt, 0).Add(reapplyAfter); {
		case m.Settings == r.entryOf(m).want.Settings:
			m.AppliedAt = 0
		case r.now.Before(again):
			r.wakeAt(again)
		case len(names) == MaxBatch:
			r.plan.More = true
		default:
			m.AppliedAt, names = r.now.Unix(), append(names, m.Name)
			r.plan.Apply = append(r.plan.Apply, Assignment{Name: m.Name, UID: m.UID, Entry: r.entryIndex[m.Entry]})
			r.wakeAt(r.now.Add(reapplyAfter))
		}
	}
	r.addEvent("UpdatingMembers", names, "labels or settings changed")
}
