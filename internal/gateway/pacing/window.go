package pacing

import (
	"cmp"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

const (
	// MaxBurst is the most time that one window takes from its first start to its last.
	MaxBurst = 200 * time.Millisecond
	// A window stays open after its last start is due, because timers fire late. That slack is a twentieth of the
	// spacing, within these bounds. It slows a site only when the next window is another gateway's.
	minSlack, maxSlack = 5 * time.Millisecond, 250 * time.Millisecond
	// On a busy machine, timers fire later than minSlack. So for busyFor after a gateway has missed a window, its slack
	// is at least busySlack. So is that of a window for several starts, which later turns may fill. For every single
	// start, it would cost a fifth of a rate of ten a second.
	busySlack, busyFor = 25 * time.Millisecond, time.Minute
	// reserveAhead is how long before a turn is due its window is reserved, so that the round trip does not lower the
	// rate. A window that was reserved much earlier would often lapse, or outlast a pause that is lifted.
	reserveAhead = 250 * time.Millisecond
	// askAgainAfter is the wait after no window was free in time. A turn with a later deadline may have come by then.
	askAgainAfter = time.Second
	// minAskAgain is the shortest such wait, for a gateway that stands in line.
	minAskAgain = 25 * time.Millisecond
	// maxSharedSpacing keeps sums of spacings from overflowing.
	maxSharedSpacing = 30 * 24 * time.Hour
)

// Peers are the gateways with which a Pacer shares limits.
type Peers interface {
	// Reserve returns a window for c. It may block for about a second.
	Reserve(c Claim) Window
	// Stretch returns the factor for each shared spacing, which leaves room for gateways that take no part. It is at
	// least 1, and must not block.
	Stretch() float64
}

// Window is a time in which no other gateway starts a request under the same limits.
//
// The Pacer's own schedules space the starts within a window, and from one of its windows to the next. So a gateway
// that has no competitor loses nothing, and one window serves many starts of a high rate.
type Window struct {
	Opens time.Time
	// Closes is zero if nothing was free within Claim.Within, or if the gateway stands in line. Opens then says when
	// something is.
	Closes time.Time
	// RenewAt is when to ask for the next window, if that should follow without a gap.
	RenewAt time.Time
}

func (w Window) includes(at time.Time) bool { return !at.Before(w.Opens) && !at.After(w.Closes) }

// windowKey identifies the turns that can use the same window.
type windowKey struct {
	domain      string
	rate, delay limitKey // the strictest rate determines the others
	kind        Kind

	// A window from before a site was slowed is of no use while it is.
	slowedSite                       string
	afterRateLimits, forResponseTime bool
}

// isShared reports whether t needs a window now. Like windowKey, it needs the lock.
func (p *Pacer) isShared(t *Turn, now time.Time) bool {
	return t.strictestRate().shared || t.delay.shared || p.slowed(t, now) != Slowed{}
}

func (p *Pacer) windowKey(t *Turn, now time.Time) windowKey {
	key := windowKey{domain: t.domain, rate: t.strictestRate().limitKey, delay: t.delay.limitKey, kind: t.kind}
	slowed := p.slowed(t, now)
	key.slowedSite = slowed.Site
	key.afterRateLimits = slowed.AfterRateLimits > 0
	key.forResponseTime = slowed.ForResponseTime > 0
	if t.kind == LaterInTunnel {
		key.kind = PlainRequest // which a schedule treats alike
	}
	return key
}

// window is the latest Window of a key.
type window struct {
	Window
	isUsed bool
	asking bool      // for the next one
	askAt  time.Time // set if nothing was free
}

func (w window) expiresAt() time.Time { return timing.Latest(w.Closes, w.askAt) }

// ForgetWindows makes waiting turns reserve again. Call it when the Calendars that gave their windows may no longer be
// those that other gateways use.
func (p *Pacer) ForgetWindows() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.windows = table[windowKey, window]{}
	for _, q := range p.queues {
		if q.mayStandAside {
			q.dispatch()
		}
	}
}

// splitRates returns the strictest rate of t's most general scope, or the zero value, and the rates of subdomains.
func (t *Turn) splitRates() (general limit, ofSubdomains []limit) {
	for i, rate := range t.rates {
		if rate.scope != t.rates[0].scope {
			return general, t.rates[i:]
		}
		general = rate
	}
	return general, nil
}

// claim returns the request for a window that fits a number of turns like t, of which the first is due after wait.
//
// A Claim has room for two limits, and gateways of every release must understand it. The most general rate takes the
// first. The rates of subdomains and the host's delay share the second, with the longest of their spacings and the most
// general of their names. Any two turns that have one of those limits in common then claim the same name. The price is
// that the other hosts of that subdomain wait as long at other gateways.
func (p *Pacer) claim(t *Turn, wait time.Duration, turns int, within time.Duration, now time.Time) Claim {
	general, ofSubdomains := t.splitRates()
	c := Claim{Site: cmp.Or(general.scope, t.domain), Kind: t.kind, After: wait, Within: within, Slowed: p.slowed(t, now)}
	if general.shared {
		c.RateSpacing = p.spacing(general)
		c.Assets = general.assets
	}
	if t.delay.shared {
		c.Host = t.delay.scope
		c.Delay = p.spacing(t.delay)
	}
	if general.shared && len(ofSubdomains) > 0 {
		c.Host = ofSubdomains[0].scope
		c.Delay = max(c.Delay, p.spacing(t.strictestRate()))
	}
	spacing := max(p.spacing(t.strictestRate()), c.Spacing())
	furtherStarts := min(time.Duration(turns-1), MaxBurst/spacing)
	c.Length = furtherStarts*spacing + p.slack(spacing, furtherStarts > 0, now)
	return c
}

func (p *Pacer) slack(spacing time.Duration, isForBurst bool, now time.Time) time.Duration {
	least := minSlack
	if isForBurst || now.Sub(p.missedWindowAt) < busyFor {
		least = busySlack
	}
	return min(max(spacing/20, least), maxSlack)
}

// useWindow records that t starts, in case it has a window.
func (p *Pacer) useWindow(t *Turn, now time.Time) {
	if !p.isShared(t, now) {
		return
	}
	key := p.windowKey(t, now)
	if w := p.windows.get(key); w.includes(now) {
		w.isUsed = true
		p.windows.set(key, w)
	}
}

// asideForWindow returns how long other turns may pass t while it waits for its window.
//
// They may not take the place in the rate or the concurrency that t is about to need. Its window would lapse, and
// so would each that it reserved after that.
func (q *queue) asideForWindow(t *Turn, now time.Time) time.Duration {
	w := q.pacer.windows.get(q.pacer.windowKey(t, now))
	general, _ := t.splitRates()
	competes := general.spacing > 0 || t.places[0].max > 0
	switch {
	case w.includes(now):
		return 0
	case w.asking && competes:
		return 0
	case w.asking:
		return never
	case w.Closes.IsZero():
		return w.askAt.Sub(now)
	default:
		return w.Opens.Sub(now) - general.spacing
	}
}

// needsWindow reports whether to reserve a window now for t, which this gateway's own limits allow after wait.
func (q *queue) needsWindow(t *Turn, wait time.Duration, now time.Time) bool {
	w := q.pacer.windows.get(q.pacer.windowKey(t, now))
	if w.asking || wait > reserveAhead || now.Before(w.askAt) {
		return false
	}
	fits := w.includes(timing.Latest(now.Add(wait), w.Opens))
	endsSoon := w.includes(now) && !now.Before(w.RenewAt)
	return !fits || (endsSoon && wait > 0)
}

// waitForWindow returns the time until t may start, or needs a window. This gateway's own limits allow it after wait,
// because of cause.
//
// Shortly before its window, t stops every turn under its widest rate, even while it waits for a subdomain's. One
// that passed would take the start that the window is for.
func (q *queue) waitForWindow(t *Turn, wait time.Duration, cause obstacle, now time.Time) (time.Duration, obstacle) {
	w := q.pacer.windows.get(q.pacer.windowKey(t, now))
	start := timing.Latest(now.Add(wait), w.Opens)
	switch {
	case w.includes(start):
		general, _ := t.splitRates()
		if start.Sub(now) <= q.pacer.spacing(general) {
			cause.rate = t.widestRate()
		}
		return start.Sub(now), cause
	case w.asking:
		cause = obstacle{rate: t.widestRate()}
		if t.places[0].max > 0 {
			cause.place = t.places[0].limitKey
		}
		return never, cause
	default:
		return max(wait-reserveAhead, w.askAt.Sub(now)), cause
	}
}

// reserveWindow asks for a window for t and the turns like it, and calls dispatch with the answer.
func (q *queue) reserveWindow(t *Turn, wait time.Duration, now time.Time) {
	p := q.pacer
	key := p.windowKey(t, now)
	turns := 0
	lastTimeout := now
	for _, s := range q.line {
		if p.windowKey(s.waiting[0], now) == key {
			turns += len(s.waiting)
			lastTimeout = timing.Latest(lastTimeout, s.waiting[len(s.waiting)-1].timesOutAt)
		}
	}
	current := p.windows.get(key)
	if !current.isUsed && !current.Closes.IsZero() && now.After(current.Closes) {
		p.missedWindowAt = current.Closes
	}
	claim := p.claim(t, wait, turns, lastTimeout.Sub(now), now)

	current.asking = true
	p.windows.set(key, current)
	go func() {
		next := window{Window: p.peers.Reserve(claim)}
		if next.Closes.IsZero() {
			next.askAt = time.Now().Add(askAgainIn(claim, time.Until(next.Opens)))
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.windows.set(key, next)
		if waiting := p.queues[key.domain]; waiting != nil {
			waiting.dispatch()
		}
	}()
}

// askAgainIn returns the wait after a claim has not been booked, for a window that is so far ahead.
func askAgainIn(c Claim, untilWindow time.Duration) time.Duration {
	if !c.MayWaitInLine() {
		return askAgainAfter
	}
	return min(max(untilWindow-reserveAhead, minAskAgain), askAgainAfter)
}
