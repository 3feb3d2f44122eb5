// Package planner decides which members a Pool creates, updates and deletes. It is pure: the same
// state, changes and time give the same plan. The Pool workflow replays it, so a change to its
// decisions needs a new workflow version.
//
// Every kind of replacement works in one way. A member is classified as outdated, which leaves the
// Pool short of current members. New ones are created as far as the surge allows, and outdated ones
// are deleted as far as the ready members stay within the budget.
package planner

import (
	"fmt"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// MaxBatch limits the creates and the applies of one plan.
const MaxBatch = 250

// Plan is the outcome of Next. Members to delete are marked Leaving in the state.
type Plan struct {
	Create []Assignment // already recorded in the state
	Apply  []Assignment // members whose labels or settings change in place
	// More is true if a batch limit has deferred some work.
	More bool
	// WakeAt is when to plan again if no member changes; zero for never.
	WakeAt time.Time
	Events []v1.PoolEvent
	// Status lacks the generation, and its conditions lack transition times.
	Status v1.PoolStatus
}

// Assignment names a member and its place.
type Assignment struct {
	Name  string `json:"name"`
	UID   string `json:"uid,omitempty"`
	Entry int    `json:"entry"` // index into PoolSpec.Entries
}

// round is the working state of one plan.
type round struct {
	State
	target             Target
	now                time.Time
	surge, unavailable int
	entries            []*entry
	entryIndex         map[string]int // by Revision.Entry
	banned             map[string]bool
	proven             bool // a member of the wanted template has been ready
	plan               Plan
}

// Next applies changes to s and plans the next step towards t. It does not modify s.
func Next(s State, t Target, changes Changes, now time.Time) (State, Plan) {
	r := newRound(s, t, now)
	r.observe(changes)
	if r.plan.More = changes.Incomplete; !changes.Incomplete {
		r.decide()
	}
	r.Entries = r.Entries[:0]
	for _, e := range r.entries {
		r.Entries = append(r.Entries, *e.EntryState)
	}
	return r.State, r.plan
}

func (r *round) decide() {
	r.checkProven()
	r.checkExits()
	r.markExpired()
	r.countEntries()
	r.rebalance()
	r.removeSurplus()
	r.removeFailed()
	r.removeOutdated()
	r.create()
	r.applySettings()
	r.trackChange()
	r.plan.Status = r.status()
}

func newRound(s State, t Target, now time.Time) *round {
	r := &round{
		State: s.clone(), target: t, now: now, entries: t.entries(s.Entries),
		entryIndex: map[string]int{}, banned: map[string]bool{},
	}
	r.surge, r.unavailable = t.Spec.Rollout.Limits(t.Replicas)
	for i, e := range r.entries {
		r.entryIndex[e.Key] = i
	}
	return r
}

// entryOf returns the entry of a member that has the wanted template, and otherwise nil.
func (r *round) entryOf(m *Member) *entry {
	if i, ok := r.entryIndex[m.Entry]; ok && m.RunsSameAs(r.entries[i].want) {
		return r.entries[i]
	}
	return nil
}

// outdated returns why a live member must be replaced, or "". A held member is left alone.
func (r *round) outdated(m *Member) Cause {
	switch {
	case !m.live() || m.State == Held:
		return ""
	case r.entryOf(m) == nil:
		return CauseTemplate
	case m.Retire != "":
		return m.Retire
	case m.Retiring:
		return CauseRetiring
	default:
		return ""
	}
}

// current reports whether a member counts towards the replicas.
func (r *round) current(m *Member) bool { return m.live() && r.outdated(m) == "" }

func (r *round) isFailed(m *Member) bool { return m.failed() && r.current(m) }

func (r *round) isOutdated(m *Member) bool { return r.outdated(m) != "" }

// shortfall returns how many current members are missing. It is negative if there are too many.
func (r *round) shortfall() int { return r.target.Replicas - r.count(r.current) }

// filter returns pointers into r.Members, which stay valid until the next append.
func (r *round) filter(match func(*Member) bool) (members []*Member) {
	for i := range r.Members {
		if m := &r.Members[i]; match(m) {
			members = append(members, m)
		}
	}
	return members
}

func (r *round) count(match func(*Member) bool) int { return len(r.filter(match)) }

func isHeld(m *Member) bool { return m.live() && m.State == Held }

// wakeAt requests another plan at t, unless that has passed.
func (r *round) wakeAt(t time.Time) {
	if t.After(r.now) && (r.plan.WakeAt.IsZero() || t.Before(r.plan.WakeAt)) {
		r.plan.WakeAt = t
	}
}

// addEvent adds a timeline entry about some members, if there are any.
func (r *round) addEvent(reason string, names []string, detail string) {
	const maxNames = 3
	if len(names) == 0 {
		return
	}
	text := strings.Join(names[:min(len(names), maxNames)], ", ")
	if len(names) > maxNames {
		text += fmt.Sprintf(" and %d more", len(names)-maxNames)
	}
	if detail != "" {
		text += ": " + detail
	}
	r.plan.Events = append(r.plan.Events, v1.PoolEvent{At: r.now, Reason: reason, Detail: text})
}
