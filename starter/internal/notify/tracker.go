package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Event is the beginning or the end of a problem.
type Event struct {
	v1.FleetProblem
	Ended bool
}

// Tracker follows the problems of a fleet. The zero Tracker is ready to use.
//
// A problem is known by its key. It is announced once, again only if it becomes critical, and resolved once.
type Tracker struct {
	episodes []*episode // oldest first
}

// episode lasts for as long as a key is among the problems.
type episode struct {
	key    string
	latest v1.FleetProblem
	told   *v1.FleetProblem // nil until it has been announced
	began  time.Time
	// criticalSince and absentSince are zero unless the problem is now critical, or absent from the list.
	criticalSince, absentSince time.Time
}

// Delays says how long a change must hold to be an event.
type Delays struct {
	Begin, End time.Duration
	// FilesAtOnce is for someone who is editing a file. The problems of files then have no delay, and a new cause is
	// announced too, since it is another mistake. The list must have all of them, even if it is not complete.
	FilesAtOnce bool
}

// Update takes the current problems, worst first. If they are not complete, as while the worker is down, it ends none.
func (t *Tracker) Update(problems []v1.FleetProblem, complete bool, now time.Time, delays Delays) (events []Event) {
	current := map[string]v1.FleetProblem{}
	for _, p := range problems {
		if status.IsProgress(p) {
			continue
		}
		key := status.KeyOf(p)
		if _, hasWorse := current[key]; !hasWorse {
			current[key] = p
		}
		if !slices.ContainsFunc(t.episodes, func(e *episode) bool { return e.key == key }) {
			t.episodes = append(t.episodes, &episode{key: key, latest: p, began: now})
		}
	}

	var open []*episode
	for _, e := range t.episodes {
		p, lasts := current[e.key]
		atOnce := delays.FilesAtOnce && status.IsAboutFile(e.latest)
		mayBeHidden := slices.ContainsFunc(problems, func(p v1.FleetProblem) bool { return status.MayHide(p, e.latest) })
		isOver := false
		switch {
		case lasts:
			e.observe(p, now)
			if e.isNews(now, delays.Begin, atOnce) {
				e.told = &p
				events = append(events, Event{FleetProblem: p})
			}
		case mayBeHidden:
		case atOnce:
			isOver = true
		case complete:
			e.absentSince = cmp.Or(e.absentSince, now)
			isOver = now.Sub(e.absentSince) >= delays.End
		}

		if !isOver {
			open = append(open, e)
		} else if e.told != nil {
			events = append(events, Event{FleetProblem: e.latest, Ended: true})
		}
	}

	t.episodes = open
	return events
}

func (e *episode) observe(p v1.FleetProblem, now time.Time) {
	e.latest = p
	e.absentSince = time.Time{}
	if p.Severity == v1.SeverityCritical {
		e.criticalSince = cmp.Or(e.criticalSince, now)
	} else {
		e.criticalSince = time.Time{}
	}
}

func (e *episode) isNews(now time.Time, delay time.Duration, atOnce bool) bool {
	switch {
	case e.told == nil:
		return atOnce || now.Sub(e.began) >= delay
	case atOnce && e.latest.Cause != e.told.Cause:
		return true
	default:
		hasWorsened := e.told.Severity != v1.SeverityCritical && !e.criticalSince.IsZero()
		return hasWorsened && now.Sub(e.criticalSince) >= delay
	}
}
