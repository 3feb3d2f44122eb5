package planner

import (
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// State is everything that the planner remembers. It is part of the Pool's workflow state: add
// fields, but never rename or retype them.
type State struct {
	Members  []Member     `json:"members,omitempty"` // in the order of recording
	Entries  []EntryState `json:"entries,omitempty"`
	Released []Release    `json:"released,omitempty"` // oldest first
	Spent    []Spending   `json:"spent,omitempty"`    // oldest first
	Named    int64        `json:"named,omitempty"`    // names generated so far
	MovedAt  time.Time    `json:"movedAt,omitzero"`   // start of the last rebalancing move
	// MoveTo is the entry that the current move is to, until its new member is created.
	MoveTo string `json:"moveTo,omitempty"`
	Wanted int    `json:"wanted,omitempty"` // Target.Replicas of the last plan
	// Listed is set once a listing has shown which members exist without a record.
	Listed bool `json:"listed,omitempty"`
	Format int  `json:"format,omitempty"`
	// Proven identifies the last template of which a member has been established.
	Proven string `json:"proven,omitempty"`
	// StalledOn identifies, like Proven, an unproven template that has stalled the Pool.
	StalledOn string `json:"stalledOn,omitempty"`
	// FallbackEntries are like Entries, for Target.Fallback.
	FallbackEntries []EntryState `json:"fallbackEntries,omitempty"`
	// SilentAt is the Unix time since which the probes of every ready member are inconclusive, or zero.
	SilentAt int64 `json:"silentAt,omitempty"`
	// Change is the Progressing reason of a requested change, until it is complete.
	Change string   `json:"change,omitempty"`
	Bans   BanState `json:"bans,omitzero"`
}

// stateFormat is the Format of a state whose members have a Stage.
const stateFormat = 2

// migrate derives the fields that Pool version 1 did not store. That version checked a member's exit
// when it was first ready, except while it was the only ready one.
func (s *State) migrate() {
	if s.Format >= stateFormat {
		return
	}
	s.Format = stateFormat
	s.Listed = len(s.Members) > 0
	for i := range s.Members {
		m := &s.Members[i]
		if m.ExitChecked || m.State == Ready || m.State == Unhealthy {
			m.Stage = StageEstablished
		}
		m.MaybeCreated = m.Problem == v1.ReasonTransientError
	}
}

// EntryState is the recent record of one spread entry.
type EntryState struct {
	Key      string `json:"key"`                // Revision.Entry
	Revision string `json:"revision,omitempty"` // of the template that the failures refer to
	// Failures counts consecutive attempts in which members failed. Reason and Message are
	// those of the latest.
	Failures int       `json:"failures,omitempty"`
	Reason   string    `json:"reason,omitempty"`
	Message  string    `json:"message,omitempty"`
	RetryAt  time.Time `json:"retryAt,omitzero"`
	// Cause qualifies the Reason CreateFailed; see v1.SpreadStatus.
	Cause string `json:"cause,omitempty"`
	// ShortLivedAt is the Unix time at which the latest series of young members began to be lost.
	ShortLivedAt int64 `json:"shortLivedAt,omitempty"`
	// Reused counts consecutive new members whose exit was banned or just released.
	Reused int `json:"reused,omitempty"`
	// SharedExit is the last exit that two members had at once.
	SharedExit string `json:"sharedExit,omitempty"`
}

// setRevision forgets the failures of another template.
func (e *EntryState) setRevision(revision string) {
	if e.Revision != revision {
		e.Revision = revision
		e.ShortLivedAt = 0
		e.clearFailures()
	}
}

func (e *EntryState) clearFailures() {
	e.Failures = 0
	e.Reason = ""
	e.Cause = ""
	e.Message = ""
	e.RetryAt = time.Time{}
}

// Release is an exit IP that a member has given up.
type Release struct {
	Exit string `json:"exit"`
	At   int64  `json:"at"` // Unix time
}

func (s State) clone() State {
	s.Members, s.Entries = slices.Clone(s.Members), slices.Clone(s.Entries)
	s.Released, s.Spent = slices.Clone(s.Released), slices.Clone(s.Spent)
	s.Bans.Sites = slices.Clone(s.Bans.Sites)
	return s
}

// Find returns the record of a member, or nil.
func (s *State) Find(name string) *Member {
	if i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == name }); i >= 0 {
		return &s.Members[i]
	}
	return nil
}

// Rotate marks every member for replacement, lets failing entries try again at once, and forgets
// which sites refuse the crawl.
func (s *State) Rotate() {
	for i := range s.Members {
		s.Members[i].Retire = CauseRotate
	}
	for i := range s.Entries {
		s.Entries[i].clearFailures()
		s.Entries[i].Reused = 0
	}
	s.FallbackEntries = nil
	s.Change = v1.ReasonRollingOut
	s.Bans.Sites = nil
}

// Retarget records that the spec or the wanted replicas have changed.
func (s *State) Retarget() {
	for i := range s.Members {
		s.Members[i].AppliedAt = 0
	}
	if s.Change == "" {
		s.Change = v1.ReasonScaling
	}
}

// CancelExpiry withdraws the replacements for age, after maxAge has changed.
func (s *State) CancelExpiry() {
	for i := range s.Members {
		if m := &s.Members[i]; m.Retire == CauseAge {
			m.Retire = ""
		}
	}
}
