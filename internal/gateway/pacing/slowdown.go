package pacing

import (
	"math"
	"time"
)

const (
	// The least spacing after a first refusal, and its range. At minSpacing a slowdown is over. maxSpacing has room
	// above a limit of one request a minute.
	firstSpacing, minSpacing, maxSpacing = 500 * time.Millisecond, 10 * time.Millisecond, 80 * time.Second

	// Each refusal that counts widens the spacing by step. Only maxSteps in a row count, or an outage would leave the
	// longest spacing behind.
	step, maxSteps = 1.2, 6
	// A site seems to count over a window if it serves at least minServed requests, and then refuses windowSteps in a row
	// or asks for a pause of windowSpacings.
	windowSteps, windowSpacings = 3, 10
	// minServed is the fewest requests that tell something about a site's rate.
	minServed = 5

	// So many served requests halve the spacing, after a first refusal and after a further one.
	quickRequests, slowRequests = 4, 55
	// That takes at least so long. Each refusal costs a pause, which a fast site can afford only rarely.
	minQuickHalfLife, minSlowHalfLife = 5 * time.Second, 45 * time.Second

	// A slowdown is futile at futileRatio times the spacing that the site has kept up. The search then starts again, at
	// restartSpeedup times that rate, or at the usual rate if that is less.
	futileRatio, restartSpeedup = 1.1, 16
)

// slowdown spaces the requests that follow a pause. Otherwise they would return at the rate that the site
// has just refused, and crawlers would use up their retries on one pause after another.
//
// Like TCP, it searches for a limit that it is not told. Each refusal widens the spacing by one step. Served requests
// narrow it, slowly at first, since the limit is near, and then ever faster, since it seems to be gone. The zero value
// spaces nothing.
type slowdown struct {
	spacing  time.Duration // after the latest refusal that counted
	usual    time.Duration // the spacing at which the slowdown is over
	halfLife time.Duration // the progress that halves spacing
	progress time.Duration // one spacing for each request that has been served since

	since  time.Time // see Slowdown
	status int
}

// firstSlowdown passes quickly, so that a stray refusal costs seconds.
func firstSlowdown(r Refusal) slowdown {
	spacing := 2 * r.UsualSpacing
	if r.MayBeError {
		spacing = widen(r.UsualSpacing)
	}
	spacing = min(max(spacing, firstSpacing), maxSpacing)
	return slowdown{
		spacing:  spacing,
		usual:    r.UsualSpacing,
		halfLife: max(quickRequests*spacing, minQuickHalfLife),
		since:    r.At,
		status:   r.Status,
	}
}

func widen(spacing time.Duration) time.Duration {
	return min(time.Duration(step*float64(max(spacing, 2*minSpacing))), maxSpacing)
}

func slowHalfLife(spacing time.Duration) time.Duration {
	return max(slowRequests*spacing, minSlowHalfLife)
}

// at returns the spacing so long after the end of the pause, or 0 if the slowdown is over.
//
// A turn that nobody has used counts as served, or the slowdown of an idle site would never end.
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
	// demanded is the spacing after the latest refusal that cannot have been an error.
	demanded time.Duration
}

// series is the latest refusals in a row.
type series struct {
	servedBefore int
	began        time.Time
	steps        int // the refusals that have counted
	repeats      int // those that have not, because their URL had been refused before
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

func newSearch(r Refusal) search {
	return search{slowdown: firstSlowdown(r), series: series{began: r.At}}
}

// refuse applies a further refusal. The site has served so many requests since the previous one.
func (s *search) refuse(r Refusal, served int) {
	if served > 0 {
		s.hasServed = true
		s.series = series{servedBefore: served, began: r.At}
		s.record.add(served, r.At)
	}
	if served > 0 && r.MayBeError && s.isFutile() {
		s.spacing = min(s.at(0), max(s.record.spacing/restartSpeedup, s.demanded))
		s.progress = 0
		s.record = record{}
	}

	switch {
	case !s.hasServed:
	case r.earlier.refusals > 0:
		s.series.repeats++
	default:
		s.usual = r.UsualSpacing
		s.status = r.Status
		s.stepBack(r.At)
	}
	if r.RetryAfter > windowSpacings*s.spacing && served >= minServed {
		s.record.spacing = 0 // it may have been the pace of a part of the window
	}
	if !r.MayBeError {
		s.demanded = s.at(0)
	}
}

// isFutile reports whether requests are already below a rate that the site has kept up. A limit would not refuse
// them, but errors come at any rate, and would drive the spacing to its maximum.
func (s *search) isFutile() bool {
	// A slowdown that is stuck at maxSpacing can never get below the site's average rate.
	limit := min(time.Duration(futileRatio*float64(s.record.spacing)), maxSpacing-time.Second)
	return limit > 0 && s.at(0) > limit
}

// countRepeats is for a site that has served a URL which it had refused. The page is not broken, so the repeats have
// met a limit.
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
	s.spacing = widen(max(current, s.usual))
	s.progress = 0
	s.halfLife = slowHalfLife(s.spacing)
	if s.series.steps >= windowSteps && s.series.servedBefore >= minServed {
		// Each meeting with such a limit is costly, and the best pace may have been that of a part of the window.
		s.halfLife = slowHalfLife(2 * s.spacing)
		s.record.spacing = 0
	}
}
