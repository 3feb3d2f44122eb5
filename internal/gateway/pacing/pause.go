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
	// maxErrorBackoff replaces maxBackoff after a server error. That may come from an outage, or from the dead backend of
	// one section, and only a request beyond that section tells which. Shorter pauses would spend the crawler's tries in
	// an outage, and longer ones would keep it in the section until its working pages time out.
	maxErrorBackoff = 32 * time.Second
	// A rate-limit response continues a backoff if it follows the previous pause within that pause's length, or
	// within minMemory.
	minMemory = 10 * time.Second
	// A site recovers for as long as it was paused, up to maxRecovery.
	maxRecovery = 10 * time.Second
	// A slowdown is remembered for so many of its spacings. A site with a large burst or window serves requests for
	// longer than a first slowdown lasts, so each of its rate-limit responses would otherwise be a first one.
	spacingMemory = 60
)

// pauseKey has an empty exit for the whole site.
type pauseKey struct{ site, exit string }

type pause struct {
	until    time.Time
	length   time.Duration
	backoff  time.Duration // the latest pause without a Retry-After; 0 after a success
	slowdown search
	schedule schedule // of the slowdown
	lifted   bool     // by Unpause; the slowdown is then not the site's wish
	isCapped bool     // the site has asked for more than MaxPause
	counts   Counts
	replica
}

// refusedAt is the time of the rate-limit response that began the pause, or last extended it.
func (p pause) refusedAt() time.Time { return p.until.Add(-p.length) }

// spacing returns the time that must follow a request which starts now.
func (p pause) spacing(now time.Time) time.Duration { return p.slowdown.at(now.Sub(p.until)) }

// overAt is when the pause no longer affects any request.
func (p pause) overAt() time.Time {
	return timing.Latest(p.until.Add(p.slowdown.length()), p.recoveredAt())
}

// expiresAt is when the pause can no longer affect the next one either.
func (p pause) expiresAt() time.Time { return timing.Latest(p.overAt(), p.forgottenAt()) }

// forgottenAt is the time from which a rate-limit response is a first one again, if the slowdown is over.
func (p pause) forgottenAt() time.Time {
	spacing := max(p.slowdown.spacing, firstSpacing)
	return p.until.Add(max(p.length, spacingMemory*spacing))
}

// book records a turn that starts now. It returns 0 if the slowdown is over.
func (p *pause) book(kind Kind, now time.Time) (booking uint32) {
	p.slowdown.progress = max(p.slowdown.progress, time.Duration(p.counts.Unreported)*p.slowdown.spacing)
	if spacing := p.spacing(now); spacing > 0 {
		booking = p.schedule.book(kind, now, spacing)
	}
	if kind != FirstInTunnel {
		p.counts.Started++
	}
	if kind.hidesResponse() {
		p.counts.Unreported++
	}
	return booking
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

// after returns the pause that follows a rate-limit response.
//
// Requests that were in flight are refused during the pause. They can extend it with a Retry-After,
// but do not double the backoff or widen the spacing. A rate-limit response can therefore be applied twice without
// harm.
func (p pause) after(r RateLimit) pause {
	isFirst := p.lifted || (r.At.After(p.forgottenAt()) && p.spacing(r.At) == 0)
	if isFirst {
		p = pause{slowdown: newSearch(r)}
	}
	r.isOfOwnTraffic = r.Status != 0 || (r.Source == Reported && p.counts.Unreported > 0)
	if r.At.After(p.refusedAt()) {
		p.counts.Unreported--
	}

	length := min(r.RetryAfter, MaxPause)
	if r.At.After(p.until) {
		elapsed := r.At.Sub(p.until)
		served := max(p.counts.Served, p.counts.Unreported)
		// A gateway that knows of no request cannot tell whether the site has served any. It leaves the doubling to the
		// one that has carried them.
		isOfUnknownTraffic := r.Source == Relayed && p.counts.Started == 0
		p.counts = Counts{}
		p.isCapped = false
		if served > 0 || isOfUnknownTraffic || elapsed > max(p.length, minMemory) {
			p.backoff = 0
		}
		if !isFirst {
			p.slowdown.progress = max(p.slowdown.progress, elapsed)
			p.slowdown.refuse(r, served)
		}
		if length <= 0 {
			p.backoff = p.nextBackoff(r)
			length = p.backoff
		}
	}

	if r.RetryAfter > MaxPause {
		p.isCapped = true
	}
	if until := r.At.Add(length); until.After(p.until) {
		p.until = until
		p.length = length
	}
	return p
}

// nextBackoff returns the length of a pause without a Retry-After.
//
// Scrapy puts its retries last, so a crawl ends with all of its broken pages in a row. That is no outage, because they
// have already failed while the site served others. If each doubled the pause, each would soon cost the longest one.
func (p pause) nextBackoff(r RateLimit) time.Duration {
	next := max(2*p.backoff, minBackoff)
	hasFailedBefore := r.earlier.rateLimits > 0 && r.earlier.firstAt.Before(p.slowdown.series.began)
	if r.MayBeError && hasFailedBefore {
		next = max(p.backoff, min(next, r.earlier.backoff()))
	}

	isServerError := r.MayBeError && r.Status != 0 // a report has no status, and may be of a 429
	if isServerError {
		return min(next, maxErrorBackoff)
	}
	return min(next, maxBackoff)
}

// Source says how a process has learned of a rate-limit response.
type Source uint8

// The sources of a rate-limit response.
const (
	Seen     Source = iota // in a response
	Reported               // by a client, to this very process
	Relayed                // through Temporal, or by another gateway
)

// RateLimit is a response that asks for fewer requests.
type RateLimit struct {
	At         time.Time
	RetryAfter time.Duration // 0 if the site gave none
	Status     int           // 0 unless Source is Seen
	// UsualSpacing is the time between the site's requests without a slowdown.
	UsualSpacing time.Duration
	// MayBeError is set if a broken page or server would answer in the same way. It is never set for a 429.
	MayBeError bool
	Page       Page
	Source     Source

	// Pause sets these.
	earlier        refusedPage
	isOfOwnTraffic bool // this gateway or a peer has carried the request, so it knows how many were served
}

// Pause records that a site refused a request, and returns the length of the pause if
// that begins or extends one. An empty exit pauses the site's queue. The pause of an exit is left to
// the caller, who chooses the exit.
func (p *Pacer) Pause(site, exit string, r RateLimit) (length time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unpaused.get(site).covers(r.At) {
		return 0
	}
	key := pauseKey{strings.Clone(site), exit}
	old := p.pauses.get(key)
	r.earlier = p.noteRefusedPage(exit, r)
	next := old.after(r)
	if !next.until.After(time.Now()) {
		return 0
	}
	mayBeInPeersCounts := p.peers != nil && r.Source == Relayed && !r.At.After(old.until)
	if mayBeInPeersCounts {
		next.counts = old.counts
	}
	if !next.until.After(old.until) {
		old.counts.Unreported = next.counts.Unreported
		p.storeCounts(key, old)
		return 0
	}
	next.replica = p.replicaAfter(key, old, r)
	p.setPause(key, next)
	return next.length
}

// setPause records a pause, and tells the turns that wait for it. The caller holds the lock.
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

// Succeed records that a site served a request that was sent at a given time, which resets the backoff and
// narrows the spacing.
func (p *Pacer) Succeed(site, exit string, page Page, sent time.Time) {
	if p.lastOverAt.Load() == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	wasRefused := p.refusedPages.Remove(pageKey{page, exit})
	last := p.pauses.get(pauseKey{site, exit})
	if sent.Before(last.until) || !sent.Before(last.expiresAt()) {
		return
	}

	key := pauseKey{strings.Clone(site), exit}
	if wasRefused && last.counts.Served == 0 {
		last.slowdown.countRepeats(sent)
		p.noteOverAt(last)
	}
	if wasRefused && !last.lifted {
		last.replica = p.revise(key, last.version.amended(p.id), page)
	}
	last.backoff = 0
	last.counts.Served++
	last.slowdown.progress += last.slowdown.spacing
	p.storeCounts(key, last)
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

// Slowdown describes the lower rate that follows a site's rate-limit responses.
type Slowdown struct {
	Spacing time.Duration // between two requests, now
	Since   time.Time     // the start of this unbroken slowdown, which survives a restart
	// Status is that of the latest rate-limit response that counted. It is 0 if that one was reported or relayed, or
	// if it is unknown.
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
		slowdowns[key.site][key.exit] = Slowdown{Spacing: spacing, Since: last.slowdown.since, Status: last.slowdown.status}
	}
	return slowdowns
}

// UsualSpacing returns that of the host whose rate-limit response has last counted. The slowdown ends there.
func (p *Pacer) UsualSpacing(site, exit string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pauses.get(pauseKey{site, exit}).slowdown.usual
}

// Rest returns the time until an exit may take a request to a site: its pause, or the spacing after one.
func (p *Pacer) Rest(site, exit string) time.Duration {
	if p.allPausesOver() {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waitAtExit(p.pauses.get(pauseKey{site, exit}), PlainRequest, time.Now())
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
	wait := p.waitAtExit(last, kind, now)
	if wait == 0 && !last.until.IsZero() {
		last.book(kind, now)
		p.storeCounts(pauseKey{strings.Clone(site), exit}, last)
	}
	return wait
}

// allPausesOver is the path without a lock, which nearly every request takes.
func (p *Pacer) allPausesOver() bool {
	last := p.lastOverAt.Load()
	return last == nil || !time.Now().Before(*last)
}
