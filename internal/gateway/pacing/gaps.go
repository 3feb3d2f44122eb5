package pacing

import (
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// This file keeps the windows of different gateways apart while a site is slowed, by its rate-limit responses or by its
// response time.
//
// A rate is fixed, so its windows can be booked far ahead. A slowed site's spacing changes with each response. If every
// gateway already had its next window, a rate-limit response would take effect only after all of those, and each would
// be refused too. So such a window is booked only shortly before it opens, and with the spacing of that moment. Until
// then the gateways stand in line, and keep their places by asking again.

const (
	// bookingHorizon is how long before it opens the window of a slowed site is booked. It exceeds reserveAhead, so a
	// gateway that asks again at the time that it was told is not sent away twice.
	bookingHorizon = 2 * reserveAhead
	// placeLife is how long a gateway keeps its place in line without asking again.
	placeLife = askAgainAfter + bookingHorizon
)

// Slowed is the part of a Claim that a slowed site adds.
type Slowed struct {
	Site string `json:"site"` // the name of its pauses
	// AfterRateLimits is the spacing of the slowdown, which all of the site's requests keep.
	AfterRateLimits time.Duration `json:"afterRateLimits,omitempty"`
	// ForResponseTime is the stretched rate of a slow site, which only the requests that it holds back keep.
	ForResponseTime time.Duration `json:"forResponseTime,omitempty"`
	// QuickStart is how long ago a request began that the site has answered quickly. ForResponseTime need not be kept
	// from it, or from earlier ones. It is 0 if there is none.
	QuickStart time.Duration `json:"quickStart,omitempty"`
	// SkipsLine is set for a request that is already under way.
	SkipsLine bool `json:"skipsLine,omitempty"`
}

func (s Slowed) spacing() time.Duration { return max(s.AfterRateLimits, s.ForResponseTime) }

// slowed returns the zero value unless t must keep such a spacing from the requests of other gateways. It needs the
// lock.
//
// A site's rate-limit responses concern all gateways. Its response time only stretches a rate, so it is shared as the
// rate is.
func (p *Pacer) slowed(t *Turn, now time.Time) Slowed {
	if p.peers == nil {
		return Slowed{}
	}
	s := Slowed{Site: t.site, SkipsLine: t.kind == FirstInTunnel}
	if last := p.pauses.get(pauseKey{site: t.site}); !last.lifted {
		s.AfterRateLimits = last.spacing(now)
	}
	if t.strictestRate().shared {
		s.ForResponseTime = p.slowSpacing(t, now)
	}
	if s.ForResponseTime > 0 {
		if start := p.responseTimes.get(t.responseKey()).quickStart; !start.IsZero() {
			s.QuickStart = now.Sub(start)
		}
	}
	if s.spacing() == 0 {
		return Slowed{}
	}
	return s
}

// MayWaitInLine reports whether a Calendar may refuse c although there is a window in time. The gateway must then ask
// again.
func (c Claim) MayWaitInLine() bool { return c.Slowed.spacing() > 0 && !c.Slowed.SkipsLine }

type gapKey struct {
	site            string
	forResponseTime bool
	assets          bool
}

// gap is one of a Claim's two spacings for a slowed site.
type gap struct {
	key     gapKey
	spacing time.Duration
	taken   entries // each is free one spacing after it closes
}

// gapsOf needs the lock.
func (cal *Calendar) gapsOf(c Claim, now time.Time) (gaps []gap) {
	if spacing := c.Slowed.AfterRateLimits; spacing > 0 {
		key := gapKey{site: c.Slowed.Site}
		gaps = append(gaps, gap{key: key, spacing: spacing, taken: cal.slowed.get(key).spacedBy(spacing)})
	}
	if spacing := c.Slowed.ForResponseTime; spacing > 0 {
		key := gapKey{site: c.Slowed.Site, forResponseTime: true, assets: c.Assets}
		taken := slices.DeleteFunc(cal.slowed.get(key).spacedBy(spacing), func(e entry) bool {
			return c.Slowed.QuickStart > 0 && now.Sub(e.opens) >= c.Slowed.QuickStart
		})
		gaps = append(gaps, gap{key: key, spacing: spacing, taken: taken})
	}
	return gaps
}

// slowedWindows are those of one gapKey, in the order of their opening. The freeAt of each is when it closes, because
// the spacing after it is known only when the next is booked.
type slowedWindows []entry

func (all slowedWindows) expiresAt() time.Time { return entries(all).expiresAt().Add(maxSpacing) }

func (all slowedWindows) spacedBy(spacing time.Duration) entries {
	spaced := entries(slices.Clone(all))
	for i := range spaced {
		spaced[i].freeAt = spaced[i].freeAt.Add(spacing)
	}
	return spaced
}

// with adds a window, and drops those that can no longer delay another.
func (all slowedWindows) with(added entry, length time.Duration, now time.Time) slowedWindows {
	kept := slices.DeleteFunc(entries(slices.Clone(all)), func(e entry) bool {
		isReplaced := e.gateway == added.gateway && e.kind == added.kind && e.freeAt.Before(now)
		return isReplaced || now.Sub(e.freeAt) > maxSpacing
	})
	return slowedWindows(kept.with(added, length))
}

// asker is a gateway that waits for a window at a slowed site.
type asker struct {
	gateway string
	kind    Kind
	askedAt time.Time
}

// line has the askers of one site, in the order in which they first asked.
type line []asker

func (l line) expiresAt() (last time.Time) {
	for _, a := range l {
		last = timing.Latest(last, a.askedAt.Add(placeLife))
	}
	return last
}

// join returns the line with a gateway in it, that gateway's position, and how many of those before it compete with it.
func (l line) join(gateway string, kind Kind, now time.Time) (_ line, position, ahead int) {
	l = slices.DeleteFunc(slices.Clone(l), func(a asker) bool { return now.Sub(a.askedAt) > placeLife })
	for i, a := range l {
		if a.gateway == gateway && a.kind == kind {
			l[i].askedAt = now
			return l, i, ahead
		}
		if a.gateway != gateway && a.kind.competesWith(kind) {
			ahead++
		}
	}
	return append(l, asker{gateway: gateway, kind: kind, askedAt: now}), len(l), ahead
}

// standInLine reports whether a claim must wait before it is booked, and then estimates the time until its window.
// Otherwise the gateway has left the line. It needs the lock.
func (cal *Calendar) standInLine(wanted entry, c Claim, gaps []gap, now time.Time) (wait time.Duration, mustWait bool) {
	opens := wanted.opens
	for _, g := range gaps {
		opens = timing.Latest(opens, g.taken.firstGap(wanted, c.Length+g.spacing))
	}
	waiting, position, ahead := cal.lines.get(c.Slowed.Site).join(wanted.gateway, wanted.kind, now)
	isDue := opens.Sub(wanted.opens) <= bookingHorizon
	if isDue && ahead == 0 {
		cal.lines.set(c.Slowed.Site, slices.Delete(waiting, position, position+1))
		return 0, false
	}
	cal.lines.set(c.Slowed.Site, waiting)
	return opens.Sub(now) + time.Duration(ahead)*(c.Length+c.Slowed.spacing()), true
}
