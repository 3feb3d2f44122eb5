package planner

import (
	"cmp"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// trackMembers follows each member through its stages, and notes which are lost.
//
// The Pool times its unhealthy members itself, rather than wait for a health round to retire them.
// An open breaker stops those requests, and rightly so, since a fault of ours would fail every probe.
// But all that the Pool does for a lost member is add another. It deletes the lost one only after
// the new one has passed the same probe.
func (r *round) trackMembers() {
	var lost []*Member
	for _, m := range r.filter((*Member).live) {
		if m.Retire == CauseBlocking { // markBlocking decides anew in each round
			m.Retire = ""
		}
		switch m.State {
		case Ready:
			r.trackReady(m)
		case Held:
			m.ReadyAt = 0
			m.DownAt = 0
			m.Lost = false
			m.Stranded = false
		default:
			if r.trackUnready(m) {
				lost = append(lost, m)
			}
		}
	}

	var names []string
	for _, m := range lost {
		if r.isLost(m) {
			names = append(names, m.Name)
			r.checkShortLived(m)
		}
	}

	r.addEvent("MembersDown", names, "they stay until their replacements are ready")
	r.checkOutages()
}

func (r *round) trackReady(m *Member) {
	e := r.sourceOf(m)
	if e != nil && e.isRecoveredBy(m) {
		e.clearFailures()
	}
	m.Trial = m.Trial && e != nil && e.failing()
	m.Failed = false
	m.Lost = false
	m.Stranded = false
	if m.ReadyAt == 0 && !m.Unlisted {
		m.ReadyAt, m.Stage = r.now.Unix(), max(m.Stage, StageServed)
	}
	if m.verified() && !m.established() {
		r.establish(m, e)
	}
	if m.established() {
		m.DownAt = 0
	}
}

// establish promotes a ready member once it has lasted. On an entry whose members keep dying young,
// that takes longer than they have lived, and ends the entry's failure. e may be nil.
func (r *round) establish(m *Member, e *entry) {
	unstable := e != nil && e.unstable()
	if !r.reached(time.Unix(m.ReadyAt, 0).Add(r.target.minReady())) {
		return
	}
	if unstable && !r.reached(r.matureAt(m)) {
		return
	}
	m.Stage = StageEstablished
	m.Trial = false
	if unstable {
		e.clearFailures()
	}
}

// trackUnready reports whether the member has just been lost.
func (r *round) trackUnready(m *Member) bool {
	m.ReadyAt = 0
	if !m.served() || m.Lost {
		return false
	}
	m.DownAt = cmp.Or(m.DownAt, r.now.Unix())
	// With replaceAfter off, a member that is outdated for another cause must still give way in the end.
	patience := cmp.Or(r.target.replaceAfter(), v1.DefaultMemberReplaceAfter.Or(0))
	m.Lost = m.State == Failing || r.reached(time.Unix(m.DownAt, 0).Add(patience))
	return m.Lost
}
