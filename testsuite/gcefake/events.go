package gcefake

import (
	"sort"
	"time"
)

// eventQueue holds scheduled events in time order. Ties run in insertion order.
type eventQueue struct {
	due []event
	now time.Time // the running event's time, or else the current time
}

type event struct {
	at time.Time
	do func()
}

func (a *eventQueue) schedule(at time.Time, do func()) {
	i := sort.Search(len(a.due), func(i int) bool { return a.due[i].at.After(at) })
	a.due = append(a.due, event{})
	copy(a.due[i+1:], a.due[i:])
	a.due[i] = event{at: at, do: do}
}

// runDue runs the events due by now, including any that they schedule.
func (a *eventQueue) runDue(now time.Time) {
	for len(a.due) > 0 && !a.due[0].at.After(now) {
		next := a.due[0]
		a.due = a.due[1:]
		a.now = next.at
		next.do()
	}
	a.now = now
}
