package planner

import (
	"fmt"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// MaxBatch limits the creates and the applies of one plan.
const MaxBatch = 250

// Plan is the outcome of Next. Members to delete are marked Leaving in the state. It is serialised.
type Plan struct {
	Create []Assignment `json:"create,omitempty"` // already recorded in the state
	Apply  []Assignment `json:"apply,omitempty"`  // members whose labels or settings change in place
	// CreateReason tells a user why the members of Create are needed. Plans of earlier releases lack it.
	CreateReason string `json:"createReason,omitempty"`
	// Fallback is true if Create refers to the template and entries of Target.Fallback. Apply is then
	// empty, so that one activity with one template carries out any plan.
	Fallback bool `json:"fallback,omitempty"`
	// More is true if some work was deferred, by a batch limit or because of Fallback.
	More bool `json:"more,omitempty"`
	// Proven is true if a member of the wanted spec has been established, which makes that spec the
	// fallback of later ones.
	Proven bool `json:"proven,omitempty"`
	// WakeAt is when to plan again if no member changes; zero for never.
	WakeAt time.Time      `json:"wakeAt,omitzero"`
	Events []v1.PoolEvent `json:"events,omitempty"`
	// Status lacks the generation, and its conditions lack transition times.
	Status v1.PoolStatus `json:"status,omitzero"`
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
	fallbacks          []*entry       // see fallback.go
	template           string         // identifies the wanted template and spread
	banned             map[string]bool
	banList            *BanList // nil if it is unavailable
	listingDown        bool
	growth             int  // how many more replicas are wanted than in the last plan
	proven             bool // a member of the wanted template has been established
	room               room
	// fillsElsewhere counts the members that fill a place on entries that the spread no longer has.
	fillsElsewhere int
	plan           Plan
}

// Next applies changes to s and plans the next step towards t. It does not modify s.
func Next(s State, t Target, changes Changes, now time.Time) (State, Plan) {
	r := newRound(s, t, now)
	r.observe(changes)
	r.plan.More = changes.Incomplete
	if !changes.Incomplete {
		r.decide()
	}
	r.Entries = r.Entries[:0]
	for _, e := range r.entries {
		r.Entries = append(r.Entries, *e.EntryState)
	}
	r.FallbackEntries = nil
	for _, e := range r.fallbacks {
		r.FallbackEntries = append(r.FallbackEntries, *e.EntryState)
	}
	return r.State, r.plan
}

func (r *round) decide() {
	r.trackMembers()
	r.trackLeaving()
	r.reviewFailures()
	r.checkProven()
	r.checkExits()
	r.checkBans()
	r.checkDoubts()
	r.markExpired()
	r.markBlocking()
	r.countEntries()
	r.rebalance()
	r.removeSurplus()
	r.checkStalledRollout()
	r.repair()
	r.create()
	r.removeReplaced()
	r.makeRoomForRepairs()
	r.makeRoom()
	r.hurryDrains()
	r.applySettings()
	r.trackChange()
	r.plan.Status = r.status()
}

func newRound(s State, t Target, now time.Time) *round {
	r := &round{
		State: s.clone(), target: t, now: now, entries: t.entries(s.Entries),
		entryIndex: map[string]int{}, banned: map[string]bool{},
	}
	r.migrate()
	r.surge, r.unavailable = t.Spec.Rollout.Limits(t.Replicas)
	for i, e := range r.entries {
		r.entryIndex[e.Key] = i
	}
	r.fallbacks = r.fallbackEntries()
	return r
}

// placeOf returns the entry that a member is on, or nil if the spread no longer has it.
func (r *round) placeOf(m *Member) *entry {
	if i, ok := r.entryIndex[m.Entry]; ok {
		return r.entries[i]
	}
	return nil
}

// entryOf returns the entry of a member that has the wanted template, and otherwise nil.
func (r *round) entryOf(m *Member) *entry {
	if e := r.placeOf(m); e != nil && m.RunsSameAs(e.want) {
		return e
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
	case m.Lost && (m.State != Unhealthy || r.target.replaceAfter() > 0):
		return CauseDown
	case m.Retire != "":
		return m.Retire
	case m.Retiring:
		return CauseRetiring
	case m.Doubted:
		return CauseDoubted
	default:
		return ""
	}
}

func (r *round) isOutdated(m *Member) bool { return r.outdated(m) != "" }

// isLost reports whether a member is lost and needs a replacement, which replaceAfter can turn off.
func (r *round) isLost(m *Member) bool { return m.Lost && r.isOutdated(m) }

// current reports whether a member counts towards the replicas.
func (r *round) current(m *Member) bool { return m.live() && !m.failed() && !r.isOutdated(m) }

// fills reports whether a member fills a place in the Pool, if only until it is replaced. Creates
// that bring these members up to the replicas are repairs. Any others can wait.
func (r *round) fills(m *Member) bool {
	stillServes := m.live() && m.served() && !m.Lost
	return r.current(m) || stillServes || r.repairing(m)
}

// fillsUsefully is like fills, but leaves out unfit members. Their places are urgent enough to go to a
// standby entry, but not to spend the creates that are kept for repairs.
func (r *round) fillsUsefully(m *Member) bool {
	awaitsFitReplacement := m.unfit() && r.isOutdated(m)
	return r.fills(m) && !awaitsFitReplacement
}

// shortfall returns how many current members are missing. It is negative if there are too many.
func (r *round) shortfall() int { return r.target.Replicas - r.count(r.current) }

// repairs returns how much of the shortfall has no member to serve meanwhile.
func (r *round) repairs() int { return max(0, r.target.Replicas-r.count(r.fills)) }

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

// countOn counts the matching members of one entry.
func (r *round) countOn(key string, match func(*Member) bool) int {
	return r.count(func(m *Member) bool { return m.Entry == key && match(m) })
}

// reached reports whether t has come, and otherwise requests another plan then.
func (r *round) reached(t time.Time) bool {
	r.wakeAt(t)
	return !r.now.Before(t)
}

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
