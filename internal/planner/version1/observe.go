package version1

import (
	"cmp"
	"slices"
	"time"
)

// After its new members fail, an entry waits between these bounds, doubling each time.
const (
	minEntryBackoff = time.Minute
	maxEntryBackoff = time.Hour
)

// observe brings the records up to date.
func (r *round) observe(c Changes) {
	for _, name := range c.Banned {
		r.banned[name] = true
	}
	r.forget(c.Gone)
	index := make(map[string]int, len(r.Members))
	for i, m := range r.Members {
		index[m.Name] = i
	}
	var takenBack []string
	for _, report := range c.Reports {
		i, known := index[report.Name]
		if !known {
			i, takenBack = len(r.Members), append(takenBack, report.Name)
			r.Members = append(r.Members, Member{Created: cmp.Or(report.Created, r.now).Unix(), ExitChecked: true})
		}
		r.update(&r.Members[i], report)
	}
	r.addEvent("TakenBack", takenBack, "")
}

// forget drops the records of members whose workflow has closed.
func (r *round) forget(names []string) {
	gone := make(map[string]bool, len(names))
	for _, name := range names {
		gone[name] = true
	}
	var lost []string
	r.Members = slices.DeleteFunc(r.Members, func(m Member) bool {
		if !gone[m.Name] {
			return false
		}
		r.release(&m)
		if !m.Leaving {
			lost = append(lost, m.Name)
		}
		return true
	})
	r.addEvent("MembersLost", lost, "deleted or terminated outside the pool")
}

func (r *round) update(m *Member, report Report) {
	if m.Exit != report.Exit {
		r.release(m)
	}
	if m.UID != report.UID { // an earlier delete named the other UID
		m.DeleteSent = false
	}
	m.Observation = report.Observation
	e := r.entryOf(m)
	if e == nil || !m.live() {
		return
	}
	switch m.State {
	case Ready:
		if m.Trial || m.Failed {
			e.clearFailures()
		}
		m.Trial, m.Failed = false, false
	case Failing:
		r.recordFailure(e, m, report.Message)
	default:
	}
}

// recordFailure starts or extends an entry's backoff. Members that were created together count as
// one attempt.
func (r *round) recordFailure(e *entry, m *Member, message string) {
	if e.Failures == 0 || m.Trial {
		e.Failures++
		e.RetryAt = r.now.Add(min(minEntryBackoff<<min(e.Failures-1, 10), maxEntryBackoff))
	}
	if message != "" || e.Reason == "" {
		e.Reason, e.Message = m.Problem, m.Name+": "+message
	}
	m.Failed, m.Trial = true, false
}
