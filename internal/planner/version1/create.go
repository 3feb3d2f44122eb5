package version1

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// maxMembers bounds the state: a full surge of the largest Pool, and some vacant members.
	maxMembers = 2*v1.MaxReplicas + MaxBatch
	// reapplyAfter is how long an apply may take to show before it is sent again.
	reapplyAfter = time.Minute
)

// creatable returns how many members could be created now if the surge left room.
func (r *round) creatable() int { return min(r.entryRoom(), r.affordable()) }

// affordable returns how many creates the spending guard and the secrets allow.
func (r *round) affordable() int {
	if r.target.SecretError != "" {
		return 0
	}
	return r.createsLeft()
}

// surgeRoom returns how many more members may exist. Those being deleted still count, except
// vacant ones, which would otherwise keep a blocked provider from failing over. After a transient
// error an instance may exist all the same, so they count if no surge is allowed.
func (r *round) surgeRoom() int {
	instances := r.count(func(m *Member) bool {
		return !m.Vacant || r.surge == 0 && m.Problem == v1.ReasonTransientError
	})
	return min(r.target.Replicas+r.surge-instances, maxMembers-len(r.Members))
}

// checkProven notes whether the wanted template is known to work. The proof outlives the members,
// so that a Pool wakes at full speed.
func (r *round) checkProven() {
	var parts []string
	for _, e := range r.entries {
		parts = append(parts, e.Key, e.Revision)
	}
	template := hash(parts...)
	served := func(m *Member) bool {
		return r.entryOf(m) != nil && (m.State == Ready || m.State == Unhealthy || m.State == Held)
	}
	if r.target.SecretError == "" && r.count(served) > 0 {
		r.Proven = template
	}
	r.proven = r.Proven == template
}

// canaryRoom limits the members of an unproven template to one step of a rollout, also while the
// Pool is new or growing.
func (r *round) canaryRoom() int {
	if r.proven {
		return maxMembers
	}
	return cmp.Or(r.surge, r.unavailable) - r.count(func(m *Member) bool { return r.entryOf(m) != nil && !m.Vacant })
}

// create records the new members.
func (r *round) create() {
	n := min(r.shortfall(), r.surgeRoom(), r.canaryRoom(), r.creatable())
	if n > MaxBatch {
		n, r.plan.More = MaxBatch, true
	}
	var names []string
	for range n {
		i := r.place()
		e := r.entries[i]
		e.current++
		e.room--
		m := Member{Observation: Observation{Name: r.newName(), Revision: e.want}, Created: r.now.Unix()}
		m.Trial = e.Failures > 0
		r.Members, names = append(r.Members, m), append(names, m.Name)
		r.plan.Create = append(r.plan.Create, Assignment{Name: m.Name, Entry: i})
	}
	r.spend(len(names))
	r.addEvent("CreatingMembers", names, "")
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
// new instance. An apply makes a member read its secrets, so it waits while they are unreadable.
func (r *round) applySettings() {
	if r.target.SecretError != "" {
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
