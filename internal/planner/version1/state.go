package version1

import (
	"slices"
	"time"
)

// State has the fields of planner.State that version 1 knows.
type State struct {
	Members  []Member     `json:"members,omitempty"` // in the order of recording
	Entries  []EntryState `json:"entries,omitempty"`
	Released []Release    `json:"released,omitempty"` // oldest first
	Spent    []Spending   `json:"spent,omitempty"`    // oldest first
	Named    int64        `json:"named,omitempty"`    // names generated so far
	MovedAt  time.Time    `json:"movedAt,omitzero"`   // start of the last rebalancing move
	// Proven identifies the last template of which a member has been ready.
	Proven string `json:"proven,omitempty"`
	// Change is the Progressing reason of a requested change, until it is complete.
	Change string `json:"change,omitempty"`
}

// Member is the record of one member.
type Member struct {
	Observation
	Created int64 `json:"created"` // Unix time
	// Retire is why the planner will replace the member although its spec is current.
	Retire Cause `json:"retire,omitempty"`
	// Leaving is set once the planner has decided to delete the member, and DeleteSent once the
	// member has been told.
	Leaving    bool  `json:"leaving,omitempty"`
	DeleteSent bool  `json:"deleteSent,omitempty"`
	AppliedAt  int64 `json:"appliedAt,omitempty"` // Unix time of an apply that has not shown yet

	Failed bool `json:"failed,omitempty"` // it has been Failing since it was last Ready
	Trial  bool `json:"trial,omitempty"`  // it tests whether a failing entry has recovered
	// ExitChecked is set when the member is first Ready, and ExitReused if it stays despite an
	// exit that was banned or just released.
	ExitChecked bool `json:"exitChecked,omitempty"`
	ExitReused  bool `json:"exitReused,omitempty"`
}

// live reports whether the member is meant to stay for now.
func (m *Member) live() bool { return !m.Leaving && m.State != Deleting }

func (m *Member) ready() bool { return m.live() && m.State == Ready }

// starting reports whether the member can be expected to become ready.
func (m *Member) starting() bool {
	return m.live() && !m.Failed && (m.State == Unobserved || m.State == Starting)
}

func (m *Member) failed() bool { return m.live() && m.Failed && m.State != Held }

// EntryState is the recent record of one spread entry.
type EntryState struct {
	Key      string `json:"key"`                // Revision.Entry
	Revision string `json:"revision,omitempty"` // of the template that the failures refer to
	// Failures counts consecutive attempts in which new members failed. Reason and Message are
	// those of the latest.
	Failures int       `json:"failures,omitempty"`
	Reason   string    `json:"reason,omitempty"`
	Message  string    `json:"message,omitempty"`
	RetryAt  time.Time `json:"retryAt,omitzero"`
	// Reused counts consecutive new members whose exit was banned or just released.
	Reused int `json:"reused,omitempty"`
	// SharedExit is the last exit that two members had at once.
	SharedExit string `json:"sharedExit,omitempty"`
}

// setRevision forgets the failures of another template.
func (e *EntryState) setRevision(revision string) {
	if e.Revision != revision {
		e.Revision = revision
		e.clearFailures()
	}
}

func (e *EntryState) clearFailures() {
	e.Failures, e.Reason, e.Message, e.RetryAt = 0, "", "", time.Time{}
}

func (s State) clone() State {
	s.Members, s.Entries = slices.Clone(s.Members), slices.Clone(s.Entries)
	s.Released, s.Spent = slices.Clone(s.Released), slices.Clone(s.Spent)
	return s
}

// Find returns the record of a member, or nil.
func (s *State) Find(name string) *Member {
	if i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == name }); i >= 0 {
		return &s.Members[i]
	}
	return nil
}
