package planner

import (
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// releasedFor is how long an exit IP counts as just released.
	releasedFor = 15 * time.Minute
	// maxExitRetries limits the consecutive replacements for a reused exit on one entry.
	maxExitRetries = 3
)

// release records that a member which has served gives up its exit.
func (r *round) release(m *Member) {
	if m.served() && m.Exit != "" {
		r.Released = append(r.Released, Release{Exit: m.Exit, At: r.now.Unix()})
	}
}

// checkExits retires newly ready members whose exit is banned or was just released. They serve
// until their replacement is ready. A member whose exit has changed, as after a preemption, is
// checked only for bans, because it may have got its own address back.
func (r *round) checkExits() {
	released := r.pruneReleased()
	if r.count((*Member).ready) < min(2, r.target.Replicas) {
		return // it takes a second member to see that an exit is shared
	}
	users := map[string]int{}
	for _, m := range r.Members {
		users[m.Exit]++
	}
	for _, m := range r.filter(func(m *Member) bool { return m.ready() && (!m.ExitChecked || m.ExitChanged) }) {
		gotReleasedExit := released[m.Exit] && !m.ExitChanged
		reused := r.banned[m.Name] || gotReleasedExit
		m.ExitChecked = true
		m.ExitChanged = false
		if e := r.entryOf(m); e != nil && m.Retire == "" {
			e.judgeExit(m, reused, users[m.Exit] > 1)
		}
	}
}

func (e *entry) judgeExit(m *Member, reused, shared bool) {
	switch {
	case shared, m.Exit == e.SharedExit: // behind one NAT, a retry would get the same exit
		e.SharedExit = m.Exit
	case !reused:
		e.Reused = 0
	case e.Reused < maxExitRetries:
		e.Reused++
		m.Retire = CauseExit
	default:
		m.ExitReused = true
	}
}

// pruneReleased drops old releases, and returns the exits of the others.
func (r *round) pruneReleased() map[string]bool {
	from := r.now.Add(-releasedFor).Unix()
	r.Released = slices.DeleteFunc(r.Released, func(release Release) bool { return release.At < from })
	r.Released = r.Released[max(0, len(r.Released)-v1.MaxReplicas):]
	exits := make(map[string]bool, len(r.Released))
	for _, release := range r.Released {
		exits[release.Exit] = true
	}
	return exits
}
