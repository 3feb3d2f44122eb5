package pacing

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// resumption replaces the slowdown of a pause that has been lifted, so that the requests which have waited do not all
// leave at once. It starts at 10 a second, and is over in two seconds.
var resumption = slowdown{spacing: 100 * time.Millisecond, halfLife: time.Second}

// unpausedAt is when a site's pauses were last lifted.
//
// Forgetting a pause would not end it. Temporal delivers the same rate-limit response again with each change of its
// list, and a gateway that is stopping passes on its copy. So every rate-limit response up to this time is ignored,
// until none can matter.
type unpausedAt struct{ time.Time }

func (u unpausedAt) expiresAt() time.Time { return u.Add(2 * MaxPause) }

// covers reports whether a rate-limit response at a given time has been lifted.
func (u unpausedAt) covers(at time.Time) bool { return !u.IsZero() && !at.After(u.Time) }

// Lifted is what Unpause has ended.
type Lifted struct {
	Until time.Time // when the site's own pause would have ended; zero if it had none
	Exits int       // that were paused for the site

	Spacing     time.Duration // of the site's own slowdown; 0 if it had none
	SlowedExits int           // that had a slowdown for the site, whether or not they were paused too
}

// Unpause ends the pauses, slowdowns and backoffs of a site and of its exits, as far as they come from rate-limit
// responses up to a given time. It can be applied twice without harm. A slowdown is in the result only if it was slower
// than usualSpacing.
func (p *Pacer) Unpause(site string, at time.Time, usualSpacing time.Duration) (lifted Lifted) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unpaused.get(site).covers(at) {
		return lifted
	}
	unpaused := unpausedAt{at}
	p.unpaused.set(strings.Clone(site), unpaused)

	now := time.Now()
	for key, old := range p.pauses.values {
		if key.site != site || !unpaused.covers(old.refusedAt()) {
			continue
		}
		if !old.overAt().After(now) {
			delete(p.pauses.values, key)
			continue
		}
		next := pause{until: now, slowdown: search{slowdown: resumption}, lifted: true}
		next.version = old.version // so that a peer's copy of the pause is no news
		p.pauses.values[key] = next
		p.noteOverAt(next)
		switch {
		case !old.until.After(now):
		case key.exit == "":
			lifted.Until = old.until
		default:
			lifted.Exits++
		}
		switch spacing := old.spacing(now); {
		case old.lifted, spacing <= usualSpacing:
		case key.exit == "":
			lifted.Spacing = spacing
		default:
			lifted.SlowedExits++
		}
	}
	for _, q := range p.queuesOf(site) {
		q.dispatch()
	}
	close(*p.nextUnpause.Swap(new(make(chan struct{}))))
	return lifted
}

// NextUnpause returns a channel that the next Unpause of any site closes. A request that waits for an exit's
// pause is in no site's queue, so Unpause wakes it through this channel.
func (p *Pacer) NextUnpause() <-chan struct{} { return *p.nextUnpause.Load() }

// SavedUnpause is a call of Unpause. It is stored, so its fields must keep their meaning.
type SavedUnpause struct {
	Site string    `json:"site"`
	At   time.Time `json:"at"`
}

// SaveUnpauses returns the calls of Unpause that can still keep a pause from returning, sorted.
func (p *Pacer) SaveUnpauses() (saved []SavedUnpause) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	for site, at := range p.unpaused.values {
		if at.expiresAt().After(now) {
			saved = append(saved, SavedUnpause{site, at.Time})
		}
	}
	slices.SortFunc(saved, func(a, b SavedUnpause) int { return cmp.Compare(a.Site, b.Site) })
	return saved
}
