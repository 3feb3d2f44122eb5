package pacing

import (
	"math"
	"time"
)

const (
	// The least spacing after a first refusal, and its range. Below minSpacing a slowdown is over. maxSpacing has room
	// above a limit of one request a minute.
	firstSpacing, minSpacing, maxSpacing = 500 * time.Millisecond, 10 * time.Millisecond, 80 * time.Second

	// A slowdown's half-life is so many of its first spacings, after a first refusal and after a further one. That
	// makes the share of refusals the same for a slow site as for a fast one.
	quickRequests, slowRequests = 4, 40
	// windowRequests replaces slowRequests at a site whose limit costs several refusals each time that it is met.
	windowRequests = 150
	// slowHalfLife is the least after a further refusal, so that a fast site is not refused every second.
	slowHalfLife = time.Minute
	maxHalfLife  = windowRequests * maxSpacing

	// A refusal within closeRequests of the previous one is far from the limit, and doubles the spacing. A later one has
	// only just crossed it.
	closeRequests       = 4
	farStep, closerStep = 2, 1.4
	// maxStep bounds the step toward a site's average, which an outage would make far too long.
	maxStep = 8
)

// slowdown spaces the requests that follow a pause. Otherwise they would return at the rate that the site
// has just refused, and crawlers would use up their retries on one pause after another.
//
// Like TCP, it searches for a limit that it is not told. After a first refusal it starts slowly and
// speeds up quickly, so a stray 429 costs seconds. A further refusal has found the limit: it lowers the
// rate, which then grows slowly. If the site lets that rate double, its limit is gone, and the rate grows
// quickly again. The zero value spaces nothing.
type slowdown struct {
	spacing  time.Duration // at the end of the pause
	halfLife time.Duration
}

// at returns the spacing so long after the end of the pause.
func (s slowdown) at(elapsed time.Duration) time.Duration {
	if elapsed = max(elapsed, 0); elapsed >= s.length() {
		return 0
	}
	first := min(elapsed, s.halfLife)
	halvings := float64(first)/float64(s.halfLife) + float64(elapsed-first)/float64(s.laterHalfLife())
	return time.Duration(float64(s.spacing) / math.Exp2(halvings))
}

// laterHalfLife replaces halfLife once that has passed.
func (s slowdown) laterHalfLife() time.Duration { return min(s.halfLife, quickRequests*s.spacing) }

func (s slowdown) length() time.Duration {
	if s.spacing <= minSpacing {
		return 0
	}
	halvings := math.Log2(float64(s.spacing) / float64(minSpacing))
	first := min(halvings, 1)
	return time.Duration(first*float64(s.halfLife) + (halvings-first)*float64(s.laterHalfLife()))
}

// refusal is what is known when a site refuses a request after a pause.
type refusal struct {
	elapsed      time.Duration // since the end of the pause
	usualSpacing time.Duration // the spacing that the site has without a slowdown
	// hasServed is set if the site has served a request since the previous refusal.
	hasServed bool
	// average is set if the site has refused several requests in a row, and then served several. It is the time for each
	// request that the site has served since it began to refuse.
	average time.Duration
}

// hasMetWindow reports whether the site has been found to count requests over a long window.
func (s slowdown) hasMetWindow() bool {
	return s.halfLife > slowHalfLife && s.halfLife >= windowRequests*s.spacing
}

// after returns the slowdown that follows a refusal.
func (s slowdown) after(r refusal) slowdown {
	current := s.at(r.elapsed)
	if current == 0 && r.average == 0 {
		spacing := min(max(firstSpacing, farStep*r.usualSpacing), maxSpacing)
		return slowdown{spacing: spacing, halfLife: quickRequests * spacing}
	}
	if !r.hasServed {
		return s // the pause was too short, whatever the spacing
	}
	step := closerStep
	if r.elapsed < closeRequests*s.spacing {
		step = farStep
	}
	spacing := time.Duration(step * float64(max(current, r.usualSpacing)))
	// A site that counts over a long window serves many requests at any spacing, and then refuses many. The steps would
	// never get ahead of the decay in between, but the average is its limit.
	spacing = max(spacing, min(r.average, maxStep*s.spacing))
	spacing = min(spacing, maxSpacing)
	requests := time.Duration(slowRequests)
	if r.average > 0 || s.hasMetWindow() {
		requests = windowRequests
	}
	return slowdown{spacing: spacing, halfLife: max(requests*spacing, slowHalfLife)}
}
