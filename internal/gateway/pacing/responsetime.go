package pacing

import (
	"cmp"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// This file lowers the rate of a site that is slow to answer.
//
// A small site refuses nothing when it is overloaded. Its requests pile up in front of a few workers, until every
// visitor times out. A concurrency would prevent that, but a few event streams or downloads would then take all of its
// places. So the rate falls instead, in proportion to the time that the site usually needs for the first byte. By
// Little's law, no more requests are then under way than at a site that takes quickResponse: two, at one a second.

const (
	// quickResponse is the longest response time that leaves a site its whole rate.
	quickResponse = 2 * time.Second
	// The usual time is the median of so many, so that an export or a long poll changes nothing.
	keptResponseTimes = 5
	// minSlowPaths is how many different paths must be slow before all of the site's requests are held back.
	minSlowPaths = 3
	// responseTimesLife is how long a site's response times are kept after the latest.
	responseTimesLife = 10 * time.Minute
)

// responseKey has the strictest rate of the requests. Assets are therefore judged apart from pages, whose slowness they
// would otherwise hide.
type responseKey struct {
	site string
	rate limitKey
}

type responseTime struct {
	took    time.Duration
	path    Path
	version Version
}

func (r responseTime) isSlow() bool { return r.took > quickResponse }

// responseTimes matters only while one of the latest times is slow. The zero value is that of a quick site.
type responseTimes struct {
	latest  [keptResponseTimes]responseTime // oldest first
	usual   time.Duration                   // their median
	notedAt time.Time                       // of the latest
	since   time.Time                       // when usual became slow; zero if it is not

	// lastStart is when the latest turn began. It is zero if that turn was cancelled, or has had a quick response.
	lastStart time.Time
	// quickStart is the latest start that had a quick response before this gateway's next. Peers need it, because they
	// count the spacing from each other's starts too.
	quickStart time.Time
	// heldBackFrom is the spacing of the rate under which a turn has last waited. It is 0 if none has since the site
	// became slow.
	heldBackFrom time.Duration

	position Position // in the changeLog
}

func (r responseTimes) expiresAt() time.Time { return r.notedAt.Add(responseTimesLife) }

func (r responseTimes) isSlow() bool { return r.usual > quickResponse }

func (r responseTimes) hasSlowResponse() bool {
	return slices.ContainsFunc(r.latest[:], responseTime.isSlow)
}

// holdsBack reports whether a request for a path must keep the stretched rate.
//
// A few clients that repeat a long poll can make up most of a quick site's responses. Nothing tells that from a search
// page or an API that is overloaded, so those requests are held back. But the site's other paths are not.
func (r responseTimes) holdsBack(path Path) bool {
	if !r.isSlow() {
		return false
	}
	slowPaths := make([]Path, 0, keptResponseTimes)
	for _, response := range r.latest {
		if response.isSlow() && !slices.Contains(slowPaths, response.path) {
			slowPaths = append(slowPaths, response.path)
		}
	}
	isUnknown := path == 0 || slices.Contains(slowPaths, 0)
	return isUnknown || len(slowPaths) >= minSlowPaths || slices.Contains(slowPaths, path)
}

// stretch returns the spacing that replaces that of a rate.
func (r responseTimes) stretch(spacing time.Duration) time.Duration {
	if !r.isSlow() || spacing >= maxSpacing {
		return spacing
	}
	factor := float64(r.usual) / float64(quickResponse)
	return time.Duration(min(factor*float64(spacing), float64(maxSpacing)))
}

func (r *responseTimes) add(response responseTime, now time.Time) {
	copy(r.latest[:], r.latest[1:])
	r.latest[keptResponseTimes-1] = response
	r.notedAt = now
	r.judge(now)
}

// noteQuickStart lets the turn after a start follow at the rule's own rate.
func (r *responseTimes) noteQuickStart(start time.Time) {
	r.quickStart = timing.Latest(r.quickStart, start)
	if !r.lastStart.After(r.quickStart) {
		r.lastStart = time.Time{}
	}
}

// judge brings the other fields up to date with latest.
func (r *responseTimes) judge(now time.Time) {
	sorted := r.latest
	slices.SortFunc(sorted[:], func(a, b responseTime) int { return cmp.Compare(a.took, b.took) })
	r.usual = sorted[keptResponseTimes/2].took
	if r.isSlow() {
		r.since = cmp.Or(r.since, now)
		return
	}
	r.since = time.Time{}
	r.heldBackFrom = 0
}

func (t *Turn) responseKey() responseKey {
	return responseKey{site: t.site, rate: t.strictestRate().limitKey}
}

// responseTimesOf reports false if the latest responses under t's rate were all quick, or if t does not follow them.
// It needs the lock, as do the other unexported methods of Pacer in this file.
func (p *Pacer) responseTimesOf(t *Turn, now time.Time) (_ responseTimes, found bool) {
	if !t.followsResponseTime {
		return responseTimes{}, false
	}
	r := p.responseTimes.get(t.responseKey())
	if !now.Before(r.expiresAt()) || !r.hasSlowResponse() {
		return responseTimes{}, false
	}
	return r, true
}

// isExempt reports whether t may pass the turns that a slow site holds back.
func (p *Pacer) isExempt(t *Turn, now time.Time) bool {
	r, _ := p.responseTimesOf(t, now)
	return r.isSlow() && !r.holdsBack(t.path)
}

// waitForSlowSite returns the time until the stretched rate allows t. It is counted from the previous start, so each
// response applies at once to the turns that are waiting.
func (p *Pacer) waitForSlowSite(t *Turn, now time.Time) time.Duration {
	r, _ := p.responseTimesOf(t, now)
	if !r.holdsBack(t.path) || r.lastStart.IsZero() {
		return 0
	}
	return r.lastStart.Add(r.stretch(t.strictestRate().spacing)).Sub(now)
}

func (p *Pacer) bookAtSlowSite(t *Turn, now time.Time) {
	r, found := p.responseTimesOf(t, now)
	if !found || p.isExempt(t, now) {
		return
	}
	r.lastStart = now
	if t.Waited() && r.isSlow() {
		r.heldBackFrom = t.strictestRate().spacing
	}
	p.responseTimes.set(t.responseKey(), r)
}

// cancelAtSlowSite lets the turn after t follow at the rule's own rate.
func (p *Pacer) cancelAtSlowSite(t *Turn, now time.Time) {
	r, found := p.responseTimesOf(t, now)
	if found && r.lastStart.Equal(t.grantedAt) {
		r.lastStart = time.Time{}
		p.responseTimes.set(t.responseKey(), r)
	}
}

// NoteResponseTime records how long the site has taken from the request to the first byte of its response. Call it
// before Answer.
func (t *Turn) NoteResponseTime(took time.Duration) {
	if t == nil || !t.followsResponseTime {
		return
	}
	p := t.queue.pacer
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	isQuick := took <= quickResponse
	key := t.responseKey()
	r, found := p.responseTimesOf(t, now)
	if !found && (isQuick || p.responseTimes.waitForRoom(key, p.maxRemembered, now) > 0) {
		return
	}
	if isQuick && r.lastStart.Equal(t.grantedAt) {
		// After a stall of a minute, the three quick responses that end the slowdown would otherwise take another.
		r.noteQuickStart(t.grantedAt)
	}
	previous := p.responseTimes.get(key).latest[keptResponseTimes-1]
	r.add(responseTime{took: took, path: t.path, version: previous.version.next(p.id, now)}, now)
	p.storeResponseTimes(key, r)
}

// storeResponseTimes stores times that have changed. Those of a site that is quick again are kept only for the peers,
// which must hear of that.
func (p *Pacer) storeResponseTimes(key responseKey, r responseTimes) {
	if p.peers != nil {
		r.position = p.noteChange(change{responseTimes: key})
	} else if !r.hasSlowResponse() {
		delete(p.responseTimes.values, key)
		return
	}
	p.responseTimes.set(key, r)
}

// NoteFailureTime is NoteResponseTime for a request that has ended in an error, or without a response. A quick failure
// does not show that the site is quick: an overloaded one turns requests away at once.
func (t *Turn) NoteFailureTime(took time.Duration) {
	if took > quickResponse {
		t.NoteResponseTime(took)
	}
}

// SlowSpacing returns the time between requests like r that the site's response time asks for, or 0 if that is quick.
func (p *Pacer) SlowSpacing(r Request) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.slowSpacing(p.newTurn(r), time.Now())
}

func (p *Pacer) slowSpacing(t *Turn, now time.Time) time.Duration {
	r, _ := p.responseTimesOf(t, now)
	usual := t.strictestRate().spacing
	stretched := r.stretch(usual)
	if stretched == usual || !r.holdsBack(t.path) {
		return 0
	}
	return stretched
}

// SlowSite describes the lower rate of a site that is slow to answer.
type SlowSite struct {
	ResponseTime time.Duration // the usual one
	Spacing      time.Duration // between two requests, now
	Usual        time.Duration // the spacing of the rule's rate
	Since        time.Time
}

// SlowSites returns the sites whose response time has made a request wait. Of a site's several rates, it gives the one
// with the longest spacing, which is usually that of its pages.
func (p *Pacer) SlowSites() map[string]SlowSite {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	sites := map[string]SlowSite{}
	for key, r := range p.responseTimes.values {
		spacing := r.stretch(r.heldBackFrom)
		if now.Before(r.expiresAt()) && spacing > sites[key.site].Spacing {
			sites[key.site] = SlowSite{ResponseTime: r.usual, Spacing: spacing, Usual: r.heldBackFrom, Since: r.since}
		}
	}
	return sites
}

// ForgetHeldBack is for an edit of the limits, after which a response time may no longer apply. SlowSites leaves out
// each site until another of its requests has waited.
func (p *Pacer) ForgetHeldBack() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, r := range p.responseTimes.values {
		r.heldBackFrom = 0
		p.responseTimes.values[key] = r
	}
}
