package pacing

import (
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

const (
	// MaxPause is the most of a Retry-After that is honoured. The next request then asks the site again.
	MaxPause = 15 * time.Minute
	// Without a Retry-After, a pause doubles from minBackoff to maxBackoff while the site keeps refusing.
	minBackoff, maxBackoff = time.Second, 5 * time.Minute
	// A refusal continues a backoff if it follows the previous pause within that pause's length, or
	// within minMemory.
	minMemory = 10 * time.Second
	// A site recovers for as long as it was paused, up to maxRecovery.
	maxRecovery = 10 * time.Second
	// An episode tells a site's average if it has so many refusals and served requests. It is remembered for episodeMemory
	// times as long as the site has refused, up to MaxPause.
	episodeRefusals, episodeServed = 2, 5
	episodeMemory                  = 4
)

// pauseKey has an empty exit for the whole site.
type pauseKey struct{ site, exit string }

type pause struct {
	until    time.Time
	length   time.Duration
	backoff  time.Duration // the latest pause without a Retry-After; 0 after a success
	slowdown slowdown
	schedule schedule // of the slowdown
	episode  episode
	since    time.Time
	status   int
	lifted   bool // by Unpause; the slowdown is then not the site's wish
}

// episode is a series of refusals, and the requests that the site has served after it.
type episode struct {
	began            time.Time
	refusals, served int32
}

// average returns the time per served request since the episode began, or 0 if the episode is too short to tell.
func (e episode) average(now time.Time) time.Duration {
	if e.refusals < episodeRefusals || e.served < episodeServed {
		return 0
	}
	return now.Sub(e.began) / time.Duration(e.served)
}

// refusedAt is the time of the refusal that began the pause, or last extended it.
func (p pause) refusedAt() time.Time { return p.until.Add(-p.length) }

// spacing returns the time that must follow a request which starts now.
func (p pause) spacing(now time.Time) time.Duration { return p.slowdown.at(now.Sub(p.until)) }

// overAt is when the pause no longer affects any request.
func (p pause) overAt() time.Time {
	return timing.Latest(p.until.Add(p.slowdown.length()), p.recoveredAt())
}

// expiresAt is when the pause can no longer affect the next one either.
func (p pause) expiresAt() time.Time {
	memory := max(p.length, minMemory)
	if p.episode.refusals >= episodeRefusals {
		memory = max(memory, episodeMemory*min(p.until.Sub(p.episode.began), MaxPause/episodeMemory))
	}
	return timing.Latest(p.overAt(), p.until.Add(memory))
}

// wait returns the time until the pause and its slowdown allow a turn.
func (p pause) wait(kind Kind, now time.Time) time.Duration {
	return max(p.until.Sub(now), p.schedule.wait(kind, now))
}

// recoveredAt is when requests no longer have to go one at a time. Without that, all that have waited
// would reach the site at once, and most would be refused again.
func (p pause) recoveredAt() time.Time {
	return p.until.Add(min(max(p.length, minBackoff), maxRecovery))
}

// after returns the pause that follows a refusal at a given time. retryAfter is 0 if the site gave none, and
// usualSpacing is the time between the site's requests without a slowdown.
//
// Requests that were in flight are refused during the pause. They can extend it with a Retry-After,
// but do not double the backoff or the spacing. A refusal can therefore be applied twice without harm.
func (p pause) after(at time.Time, retryAfter, usualSpacing time.Duration) pause {
	if p.lifted || at.After(p.expiresAt()) {
		p = pause{}
	}
	if at.Sub(p.until) > max(p.length, minMemory) {
		p.backoff = 0
	}
	if at.After(p.until) {
		elapsed := at.Sub(p.until)
		// Of a tunnel's responses, only the refusals are reported, so there the time must show that some were served.
		hasServed := p.episode.served > 0 || elapsed >= p.slowdown.spacing
		p.slowdown = p.slowdown.after(refusal{
			elapsed: elapsed, usualSpacing: usualSpacing, hasServed: hasServed, average: p.episode.average(at),
		})
		if hasServed {
			p.episode = episode{began: at}
		}
		p.episode.refusals++
	}
	length := min(retryAfter, MaxPause)
	if length <= 0 && at.After(p.until) {
		p.backoff = min(max(2*p.backoff, minBackoff), maxBackoff)
		length = p.backoff
	}
	if until := at.Add(length); until.After(p.until) {
		p.until = until
		p.length = length
	}
	return p
}

// Refusal is a response that asks for fewer requests.
type Refusal struct {
	At         time.Time
	RetryAfter time.Duration // 0 if the site gave none
	Status     int           // 0 if a client or another gateway has reported the refusal
	// UsualSpacing is the time between the site's requests without a slowdown.
	UsualSpacing time.Duration
}

// Pause records that a site refused a request, and returns the length of the pause if
// that begins or extends one. An empty exit pauses the site's queue. The pause of an exit is left to
// the caller, who chooses the exit.
func (p *Pacer) Pause(site, exit string, r Refusal) (length time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unpaused.get(site).covers(r.At) {
		return 0
	}
	old := p.pauses.get(pauseKey{site, exit})
	next := old.after(r.At, r.RetryAfter, r.UsualSpacing)
	if r.At.After(old.until) {
		next.status = r.Status
		if next.since.IsZero() || old.spacing(r.At) <= r.UsualSpacing {
			next.since = r.At
		}
	}
	if !next.until.After(old.until) || !next.until.After(time.Now()) {
		return 0
	}
	p.setPause(pauseKey{strings.Clone(site), exit}, next)
	return next.length
}

// setPause records a pause that ends later than the previous one. The caller holds the lock.
func (p *Pacer) setPause(key pauseKey, next pause) {
	p.pauses.set(key, next)
	p.noteOverAt(next)
	if key.exit != "" {
		return
	}
	for _, q := range p.queuesOf(key.site) {
		q.notePause(key.site, time.Until(next.until))
	}
}

func (p *Pacer) noteOverAt(next pause) {
	if last := p.lastOverAt.Load(); last == nil || next.overAt().After(*last) {
		p.lastOverAt.Store(new(next.overAt()))
	}
}

// Succeed records that a site served a request that was sent at a given time, which resets the backoff.
func (p *Pacer) Succeed(site, exit string, sent time.Time) {
	if p.lastOverAt.Load() == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if old := p.pauses.get(pauseKey{site, exit}); !sent.Before(old.until) && sent.Before(old.expiresAt()) {
		old.backoff = 0
		old.episode.served++
		p.pauses.set(pauseKey{strings.Clone(site), exit}, old)
	}
}

// Paused returns what remains of the pause of a site, or of one exit for it. It is 0 if there is none.
func (p *Pacer) Paused(site, exit string) time.Duration {
	if p.allPausesOver() {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	current := p.pauses.get(pauseKey{site, exit})
	return max(time.Until(current.until), 0)
}

// Spacing returns the time between requests that the latest pause still asks for, or 0.
func (p *Pacer) Spacing(site, exit string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.pauses.get(pauseKey{site, exit})
	if last.lifted {
		return 0
	}
	return last.spacing(time.Now())
}

// Slowdown describes the lower rate that follows a site's refusals.
type Slowdown struct {
	Spacing time.Duration // between two requests, now
	Since   time.Time     // the start of this unbroken slowdown, which survives a restart
	// Status is that of the latest refusal that counted. It is 0 if a client or another gateway has reported that
	// refusal, or if it is unknown.
	Status int
}

// Slowdowns returns those in force, by site and then by exit. That of a whole site has the exit "".
func (p *Pacer) Slowdowns() map[string]map[string]Slowdown {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	slowdowns := map[string]map[string]Slowdown{}
	for key, last := range p.pauses.values {
		spacing := last.spacing(now)
		if spacing == 0 || last.lifted {
			continue
		}
		if slowdowns[key.site] == nil {
			slowdowns[key.site] = map[string]Slowdown{}
		}
		slowdowns[key.site][key.exit] = Slowdown{Spacing: spacing, Since: last.since, Status: last.status}
	}
	return slowdowns
}

// Rest returns the time until an exit may take a request to a site: its pause, or the spacing after one.
func (p *Pacer) Rest(site, exit string) time.Duration {
	if p.allPausesOver() {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pauses.get(pauseKey{site, exit}).wait(PlainRequest, time.Now())
}

// Claim is Rest for a turn of any kind, and records its start if the result is 0.
func (p *Pacer) Claim(site, exit string, kind Kind) time.Duration {
	if p.allPausesOver() {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	last := p.pauses.get(pauseKey{site, exit})
	wait := last.wait(kind, now)
	if spacing := last.spacing(now); wait == 0 && spacing > 0 {
		last.schedule.book(kind, now, spacing)
		p.pauses.set(pauseKey{strings.Clone(site), exit}, last)
	}
	return wait
}

// allPausesOver is the path without a lock, which nearly every request takes.
func (p *Pacer) allPausesOver() bool {
	last := p.lastOverAt.Load()
	return last == nil || !time.Now().Before(*last)
}
