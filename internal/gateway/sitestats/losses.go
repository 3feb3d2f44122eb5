package sitestats

import (
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// This file counts the requests that the fleet itself has lost. The rows cannot tell those, because they count
// attempts: an exit's failure is no loss if the next exit carries the request.

// recentLosses has a token's counts for each recent Step, indexed by the number of the step.
type recentLosses [Steps]struct {
	step   int
	counts v1.Losses
}

func (l *recentLosses) add(step int, more v1.Losses) {
	entry := &l[step%Steps]
	if entry.step != step {
		entry.step = step
		entry.counts = v1.Losses{}
	}
	entry.counts = SumLosses(entry.counts, more)
}

// SumLosses returns the sum of a and b.
func SumLosses(a, b v1.Losses) v1.Losses {
	return v1.Losses{
		Requests:    a.Requests + b.Requests,
		InQueue:     a.InQueue + b.InQueue,
		WithoutExit: a.WithoutExit + b.WithoutExit,
	}
}

// AddResults counts requests of a token whose outcome is known, whether they were lost or not.
func (t *Table) AddResults(token string, results v1.Losses) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.revision++
	t.lossesOf(token).add(t.stepAt(time.Now()), results)
}

func (t *Table) stepAt(at time.Time) int { return int(at.Sub(t.origin) / Step) }

func (t *Table) lossesOf(token string) *recentLosses {
	losses, found := t.losses.Get(token)
	if !found {
		losses = new(recentLosses)
		t.losses.Add(token, losses)
	}
	return losses
}

func (t *Table) sumRecentLosses(token string, now time.Time) (sum v1.Losses) {
	losses, found := t.losses.Peek(token)
	if !found {
		return sum
	}
	for _, entry := range *losses {
		if entry.step > t.stepAt(now)-Steps {
			sum = SumLosses(sum, entry.counts)
		}
	}
	return sum
}

// savedLosses is one Step of a token.
type savedLosses struct {
	Token  string    `json:"token"`
	At     int64     `json:"at"` // as in savedPoint
	Counts v1.Losses `json:"counts"`
}

func (t *Table) saveLosses() (saved []savedLosses) {
	for _, token := range t.losses.Keys() {
		losses, _ := t.losses.Peek(token)
		for _, entry := range *losses {
			middle := t.origin.Add(time.Duration(entry.step)*Step + Step/2)
			saved = append(saved, savedLosses{Token: token, At: middle.Unix(), Counts: entry.counts})
		}
	}
	return slices.DeleteFunc(saved, func(s savedLosses) bool { return s.Counts == v1.Losses{} })
}

func (t *Table) restoreLosses(saved []savedLosses) {
	current := t.stepAt(time.Now())
	for _, s := range saved {
		step := min(t.stepAt(time.Unix(s.At, 0)), current)
		if step > current-Steps {
			t.lossesOf(s.Token).add(step, s.Counts)
		}
	}
}
