package pacing

import (
	"math"
	"time"
)

const (
	// The least spacing after a first rate-limit response, and its range. At minSpacing a slowdown is over. maxSpacing
	// has room above a limit of one request a minute.
	firstSpacing, minSpacing, maxSpacing = 500 * time.Millisecond, 10 * time.Millisecond, 80 * time.Second

	// Each rate-limit response that counts widens the spacing by step. Only maxSteps in a row count, or an outage, or the
	// rest of a long window, would leave the longest spacing behind.
	step, maxSteps = 1.2, 6
	// A site seems to count over a window if it serves windowServed requests, and then refuses windowSteps in a row.
	windowServed, windowSteps = 5, 3
	// minServed is the fewest requests that tell something about a site's rate. Errors by chance can mimic any limit for
	// fewer.
	minServed = 8

	// So many served requests halve the spacing, after a first rate-limit response and after a further one.
	quickRequests, slowRequests = 4, 55
	// That takes at least so long. Each rate-limit response costs a pause, which a fast site can afford only rarely.
	minQuickHalfLife, minSlowHalfLife = 5 * time.Second, 45 * time.Second

	// A slowdown is futile at futileRatio times the spacing that the site has kept up. An error then divides the spacing
	// by futileSpeedup. The margin and the bound are for a site that has both errors and a limit.
	futileRatio, futileSpeedup = 1.1, 16

	// A site that fails up to harmlessShare of its requests is taken to have errors, and one that fails more to be
	// overloaded. With n times that share, it keeps n² times its usual spacing, where n is at most maxOverload.
	harmlessShare, maxOverload = 0.06, 3
	// Each series leaves shareDecay of the counts before it, so the share covers about the last ten. It begins as if
	// presumedServed requests had been served, or the first two errors would pass for an overload.
	shareDecay, presumedServed = 0.9, 20
)

// slowdown spaces the requests that follow a pause. Otherwise they would return at the rate that the site
// has just refused, and crawlers would use up their retries on one pause after another.
//
// Like TCP, it searches for a limit that it is not told. Each rate-limit response widens the spacing by one step.
// Served requests narrow it, slowly at first, since the limit is near, and then ever faster, since it seems to be gone.
// The zero value spaces nothing.
type slowdown struct {
	spacing  time.Duration // after the latest rate-limit response that counted
	usual    time.Duration // the spacing at which the slowdown is over
	halfLife time.Duration // the progress that halves spacing
	progress time.Duration // one spacing for each request that has been served since

	since  time.Time // see Slowdown
	status int
}

// firstSlowdown is steep, so that a site with a low limit refuses few requests before that is found. It passes quickly,
// so that a stray rate-limit response costs seconds.
func firstSlowdown(r RateLimit) slowdown {
	spacing := min(max(2*r.UsualSpacing, firstSpacing), maxSpacing)
	return slowdown{
		spacing:  spacing,
		usual:    r.UsualSpacing,
		halfLife: max(quickRequests*spacing, minQuickHalfLife),
		since:    r.At,
		status:   r.Status,
	}
}

func slowHalfLife(spacing time.Duration) time.Duration {
	return max(slowRequests*spacing, minSlowHalfLife)
}

// at returns the spacing so long after the end of the pause, or 0 if the slowdown is over.
//
// The exponent is squared, so the spacing is a half after one halfLife, and a sixteenth after two. An unused turn
// counts as served, or the slowdown of an idle site would never end.
func (s slowdown) at(elapsed time.Duration) time.Duration {
	progress := max(s.progress, elapsed)
	if progress >= s.length() {
		return 0
	}
	halfLives := float64(progress) / float64(s.halfLife)
	return time.Duration(float64(s.spacing) / math.Exp2(halfLives*halfLives))
}

// length returns the progress at which the slowdown is over.
func (s slowdown) length() time.Duration {
	last := max(s.usual, minSpacing)
	if s.spacing <= last {
		return 0
	}
	halvings := math.Log2(float64(s.spacing) / float64(last))
	return time.Duration(math.Sqrt(halvings) * float64(s.halfLife))
}

// search is a slowdown, and the evidence that moves it.
type search struct {
	slowdown
	// hasServed is set once the site has served a request. Until then it may be down, which says nothing about its limit.
	hasServed bool
	series    series
	record    record
	errors    errorShare
	// demanded is the spacing after the latest rate-limit response that cannot have been an error. At a site that limits
	// by 429 and also has broken pages, those must not undo the slowdown.
	demanded time.Duration
}

// series is the latest rate-limit responses in a row.
type series struct {
	servedBefore int
	began        time.Time
	steps        int  // the rate-limit responses that have counted
	repeats      int  // those that have not, because their URL had been refused before
	isError      bool // it has begun with an error, which has shown the slowdown to be futile
}

// record is the best pace that a site has kept up. It is measured from one series to a later one. A limit has no
// allowance left at either time, so a burst does not distort it. The first series of a search is left out, because it
// may come at the very end of a window.
type record struct {
	began   time.Time
	served  int
	spacing time.Duration // the least average so far; 0 until it is known
}

func (r *record) add(served int, now time.Time) {
	if r.began.IsZero() {
		r.began = now
		return
	}
	r.served += served
	if r.served < minServed {
		return
	}
	average := now.Sub(r.began) / time.Duration(r.served)
	if r.spacing == 0 || average < r.spacing {
		r.spacing = average
	}
}

// errorShare is how often a site has refused lately. A series counts once, so that neither an outage nor the tries of
// one broken page make a site seem overloaded.
//
// A site whose capacity is shared with other visitors refuses at any rate of ours, just as one with broken pages does,
// and a slowdown seems futile at both. Only the share tells them apart.
type errorShare struct {
	served, series float64
}

// add records a series that has followed so many served requests.
func (e *errorShare) add(served int) {
	e.served = e.served*shareDecay + float64(served)
	e.series = e.series*shareDecay + 1
}

// stretch returns the spacing that a site with this share keeps in place of its usual one.
func (e *errorShare) stretch(usual time.Duration) time.Duration {
	share := e.series / (e.served + e.series + presumedServed)
	overload := min(max(share/harmlessShare, 1), maxOverload)
	return time.Duration(float64(usual) * overload * overload)
}

func newSearch(r RateLimit) search {
	return search{slowdown: firstSlowdown(r), series: series{began: r.At}}
}

// refuse applies a further rate-limit response. The site has served so many requests since the previous one.
func (s *search) refuse(r RateLimit, served int) {
	if served > 0 {
		s.hasServed = true
		s.series = series{servedBefore: served, began: r.At}
		s.record.add(served, r.At)
	}
	// If another process has relayed r, the requests that the site served before it may be missing from the count.
	isCountKnown := served > 0 && r.isOfOwnTraffic
	if isCountKnown {
		s.errors.add(served)
	}

	switch {
	case !s.hasServed:
	case served > 0 && r.MayBeError && s.isFutile():
		s.speedUp()
		s.series.isError = true
	case s.series.isError && r.Page == 0: // a report does not tell whether it is another try of the same page
	case r.earlier.rateLimits > 0: // a broken page fails on every try
		s.series.repeats++
	default:
		s.usual = r.UsualSpacing
		s.status = r.Status
		refused := s.at(0)
		s.stepBack(r.At)
		if isCountKnown && !r.MayBeError {
			s.widenTo(spacingOfLimit(refused, served))
		}
	}
	if !r.MayBeError {
		s.demanded = s.at(0)
	}
}

// spacingOfLimit estimates the spacing that a site allows, if it has served so many requests at a given spacing between
// two rate-limit responses. One that refuses every second request allows about half of them. Steps alone would take
// many rate-limit responses to get that far.
func spacingOfLimit(refused time.Duration, served int) time.Duration {
	return min(refused+refused/time.Duration(served), maxSpacing)
}

func (s *search) widenTo(spacing time.Duration) {
	s.spacing = max(s.spacing, spacing)
	s.halfLife = max(s.halfLife, slowHalfLife(s.spacing))
}

// isFutile reports whether requests are already below a rate that the site has kept up. A limit would not refuse
// them, but errors come at any rate, and would drive the spacing to its maximum.
func (s *search) isFutile() bool {
	// A site with very many errors reaches maxSpacing before it has a record that a slowdown could exceed.
	limit := min(time.Duration(futileRatio*float64(s.record.spacing)), maxSpacing-time.Second)
	return limit > 0 && s.at(0) > limit
}

// speedUp takes back a futile slowdown, as far as the site's share of errors allows. It also drops the record, because
// the site may instead have lowered its limit, which the next rate-limit responses then find.
func (s *search) speedUp() {
	current := s.at(0)
	s.spacing = min(current, max(current/futileSpeedup, s.errors.stretch(s.usual), s.demanded))
	s.progress = 0
	s.record = record{}
}

// countRepeats is for a site that has served a URL which it had refused. The page is not broken, so the repeats have
// met a limit. Otherwise a client that polls one URL would take one step for a whole window of rate-limit responses.
func (s *search) countRepeats(now time.Time) {
	for range min(s.series.repeats, maxSteps) {
		s.stepBack(now)
	}
}

func (s *search) stepBack(now time.Time) {
	if s.series.steps == maxSteps {
		return
	}
	current := s.at(0)
	if current == 0 {
		s.since = now
	}
	s.series.steps++
	refused := max(current, s.usual, 2*minSpacing)
	s.spacing = min(time.Duration(step*float64(refused)), maxSpacing)
	s.progress = 0
	s.halfLife = slowHalfLife(s.spacing)
	if s.series.steps >= windowSteps && s.series.servedBefore >= windowServed {
		// Such a site refuses the whole rest of its window, so its limit must be met less often.
		s.halfLife = slowHalfLife(2 * s.spacing)
	}
}
