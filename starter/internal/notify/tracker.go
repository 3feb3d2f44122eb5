package notify

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Event is the beginning or the end of a problem.
type Event struct {
	v1.FleetProblem
	Ended bool
}

// Tracker follows the problems of a fleet. The zero Tracker is ready to use.
//
// A problem is known by its kind and its subject, because its text has ages and counts. It may still change: a Pool
// that has no ready member turns out to be stalled. That is announced too, but the first text is not reported as over.
type Tracker struct {
	episodes []*episode // oldest first
}

type topic struct{ kind, pool, proxy, provider, site, token, gateway string }

func topicOf(p v1.FleetProblem) topic {
	if p.Pool != "" { // its members come and go
		return topic{kind: p.Kind, pool: p.Pool}
	}
	return topic{p.Kind, "", p.Proxy, p.Provider, p.Site, p.Token, p.Gateway}
}

// episode lasts for as long as a topic has problems.
type episode struct {
	topic topic
	began time.Time
	// absentSince is zero while the topic has problems.
	absentSince time.Time
	latest      []v1.FleetProblem
	seenSince   map[string]time.Time // by the gist of each of latest
	told        map[string]bool      // by gist
}

// gistOf returns what stays the same about a problem while its numbers change.
func gistOf(p v1.FleetProblem) string {
	words := slices.DeleteFunc(strings.Fields(p.Summary), func(word string) bool {
		namesMember := strings.HasSuffix(p.Proxy, "/"+word) || p.Proxy == word
		return namesMember || strings.ContainsFunc(word, unicode.IsDigit)
	})
	return string(p.Severity) + " " + strings.Join(words, " ")
}

// Delays says how long a change must hold to be an event.
type Delays struct{ Begin, End time.Duration }

// Update takes the current problems. If they are not complete, as while the worker is down, it ends none.
func (t *Tracker) Update(problems []v1.FleetProblem, complete bool, now time.Time, delays Delays) (events []Event) {
	current := map[topic][]v1.FleetProblem{}
	for _, p := range problems {
		about := topicOf(p)
		current[about] = append(current[about], p)
		if !slices.ContainsFunc(t.episodes, func(e *episode) bool { return e.topic == about }) {
			t.episodes = append(t.episodes, &episode{topic: about, began: now, told: map[string]bool{}})
		}
	}
	var open []*episode
	for _, e := range t.episodes {
		switch {
		case len(current[e.topic]) > 0:
			events = append(events, e.goOn(current[e.topic], now, delays.Begin)...)
		case !complete:
		case e.isOver(now, delays.End):
			events = append(events, e.endings()...)
			continue
		}
		open = append(open, e)
	}
	t.episodes = open
	return events
}

// goOn returns the problems that are due to be announced. The first announcement waits for the episode, so that one
// whose text keeps changing is not missed. A later one waits for its own text.
func (e *episode) goOn(problems []v1.FleetProblem, now time.Time, delay time.Duration) (events []Event) {
	isFirst := len(e.told) == 0
	seenSince := map[string]time.Time{}
	for _, p := range problems {
		gist := gistOf(p)
		seenSince[gist] = cmp.Or(e.seenSince[gist], now)
		since := seenSince[gist]
		if isFirst {
			since = e.began
		}
		if !e.told[gist] && now.Sub(since) >= delay {
			e.told[gist] = true
			events = append(events, Event{FleetProblem: p})
		}
	}
	e.absentSince = time.Time{}
	e.latest = problems
	e.seenSince = seenSince
	return events
}

// isOver notes that the topic has no problem now.
func (e *episode) isOver(now time.Time, delay time.Duration) bool {
	e.absentSince = cmp.Or(e.absentSince, now)
	return now.Sub(e.absentSince) >= delay
}

func (e *episode) endings() (events []Event) {
	if len(e.told) == 0 {
		return nil
	}
	for _, p := range e.latest {
		events = append(events, Event{FleetProblem: p, Ended: true})
	}
	return events
}
