package watch

import (
	"hash/maphash"
	"slices"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflow/v1"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// row is one run of a proxy as listed by Visibility. It may be out of date.
type row struct {
	run     string
	started time.Time
	changed time.Time // ProxyChanged; zero if the run does not set it
	closed  time.Time // zero while the run is open
	// continued is true if the run closed with continue-as-new.
	continued bool
	memoHash  uint64
}

func (r row) isOpen() bool { return r.closed.IsZero() }

// latest returns the row's most recent server timestamp.
func (r row) latest() time.Time {
	return slices.MaxFunc([]time.Time{r.started, r.changed, r.closed}, time.Time.Compare)
}

var memoSeed = maphash.MakeSeed()

func rowOf(info *workflow.WorkflowExecutionInfo) row {
	r := row{
		run: info.GetExecution().GetRunId(), started: info.GetStartTime().AsTime(),
		memoHash: maphash.Bytes(memoSeed, info.GetMemo().GetFields()[proxy.MemoProxy].GetData()),
	}
	r.changed, _ = proxy.LastChange(r.started, info.GetSearchAttributes())
	if info.GetStatus() != enums.WORKFLOW_EXECUTION_STATUS_RUNNING {
		r.closed = info.GetCloseTime().AsTime()
		r.continued = info.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_CONTINUED_AS_NEW
	}
	return r
}

// entry is the newest known run of a proxy. A closed run stays as a tombstone, so that a late
// row cannot revive the proxy.
type entry struct {
	row

	proxy *v1.Proxy // nil if deleted or undecodable
	scan  int       // the last scan that returned it
}

// awaitsWorker reports whether the run has the memo that it was started with, or none.
func (e entry) awaitsWorker() bool {
	if e.proxy == nil {
		return true
	}
	return e.proxy.Status.Phase == v1.PhasePending && len(e.proxy.Status.Conditions) == 0
}

// action is the effect of a row on its entry.
type action int

const (
	actionIgnore action = iota // the row is out of date
	actionUpdate               // the row is the current state
	actionKeep                 // continued as new; keep the proxy until the next run appears
	actionRemove               // the proxy is gone
)

// classify decides how to apply a row. Rows may arrive late, repeatedly and in any order.
func classify(prev entry, known bool, r row) action {
	switch {
	case known && r.stale(prev.row):
		return actionIgnore
	case r.isOpen():
		return actionUpdate
	case r.continued && prev.proxy != nil:
		return actionKeep
	default:
		return actionRemove
	}
}

// stale reports whether r is older than prev. A closed run never reopens. After a reset two runs
// share a start time; then the open run wins, or else the later change.
func (r row) stale(prev row) bool {
	switch earlier := r.changed.Before(prev.changed); {
	case r.run == prev.run:
		if !prev.isOpen() {
			return true
		}
		return r.isOpen() && earlier
	case r.started.Equal(prev.started):
		if !r.isOpen() {
			return true
		}
		return prev.isOpen() && earlier
	default:
		return r.started.Before(prev.started)
	}
}

// store holds the entries by workflow ID.
type store struct {
	entries  map[string]entry
	revision int64 // incremented when the result of proxies changes
}

// countOpen counts the open runs that started at or before until.
func (s *store) countOpen(until time.Time) (n int64) {
	for _, e := range s.entries {
		if e.isOpen() && !e.started.After(until) {
			n++
		}
	}
	return n
}

// hasUndated reports whether one of the runs counted by countOpen lacks ProxyChanged, as after the
// namespace has lost that attribute. Runs that wait for their first worker do not count, or an outage or a backlog
// would make every process scan. If one stays undated, the rolling scan finds it.
func (s *store) hasUndated(until time.Time) bool {
	return s.has(func(e entry) bool {
		return e.isOpen() && e.changed.IsZero() && !e.started.After(until) && !e.awaitsWorker()
	})
}

func (s *store) has(match func(entry) bool) bool {
	for _, e := range s.entries {
		if match(e) {
			return true
		}
	}
	return false
}

func (s *store) put(id string, e entry) {
	if s.entries[id].proxy != e.proxy {
		s.revision++
	}
	s.entries[id] = e
}

func (s *store) evict(match func(entry) bool) {
	for id, e := range s.entries {
		if !match(e) {
			continue
		}
		if e.proxy != nil {
			s.revision++
		}
		delete(s.entries, id)
	}
}

// proxies returns the sorted proxies. It shares them with the store to save memory.
func (s *store) proxies() []*v1.Proxy {
	all := make([]*v1.Proxy, 0, len(s.entries))
	for _, e := range s.entries {
		if e.proxy != nil {
			all = append(all, e.proxy)
		}
	}
	slices.SortFunc(all, func(a, b *v1.Proxy) int { return visibility.Compare(*a, *b) })
	return all
}

// countMatches reports whether the server's count lies between the store's counts before and
// after a poll. Runs may close in between.
func countMatches(count, before, after int64) bool { return after <= count && count <= before }
