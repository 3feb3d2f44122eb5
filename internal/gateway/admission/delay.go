package admission

import (
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// Obstacle is what spaces out the requests to a site the most.
type Obstacle int

// The obstacles.
const (
	ByRule         Obstacle = iota // a rate or a concurrency
	ByAssetRate                    // a rule's assetRate
	ByCrawlDelay                   // of robots.txt
	ByPause                        // of the site, or of its exits
	BySlowdown                     // after a pause
	ByResponseTime                 // of a site that is slow to answer
)

// Obstacle says why a request had to wait, if its LastWait is ForTurn or ForRest.
func (t *Ticket) Obstacle() Obstacle {
	site := t.request.Site.Current()
	pacer := t.controller.pacer
	r := t.pacingRequest(pacing.PlainRequest)
	limits := r.Limits
	var slowSpacing time.Duration
	if !t.request.Tunnel {
		slowSpacing = pacer.SlowSpacing(r)
	}
	isSlowedDown := pacer.Spacing(site.Name, "") > max(spacingOfRate(limits), limits.Delay, slowSpacing)
	switch {
	case pacer.Paused(site.Name, "") > 0, t.hasRested:
		return ByPause
	case isSlowedDown:
		return BySlowdown
	case slowSpacing > limits.Delay:
		return ByResponseTime
	case isDelaySlowest(limits):
		return ByCrawlDelay
	case limits.Rate().Assets:
		return ByAssetRate
	default:
		return ByRule
	}
}

// Spacing returns the time between two turns for such requests, or 0 if nothing spaces them out.
func (t *Ticket) Spacing() time.Duration {
	pacer := t.controller.pacer
	r := t.pacingRequest(pacing.PlainRequest)
	spacing := max(spacingOfRate(r.Limits), r.Limits.Delay, pacer.Spacing(r.Site, ""))
	if t.request.Tunnel {
		return spacing
	}
	return max(spacing, pacer.SlowSpacing(r))
}

// noteHeld follows a wait for a turn.
func (t *Ticket) noteHeld() {
	if t.request.Site.Current().Rule.HasBuiltInRate && t.Obstacle() == ByRule {
		t.heldByBuiltInRate.Store(true)
	}
}

// TakeHeldByBuiltInRate reports whether the built-in rate has made the request, or one in its tunnel, wait since the
// previous call. It is safe for concurrent use.
func (t *Ticket) TakeHeldByBuiltInRate() bool { return t.heldByBuiltInRate.Swap(false) }

// spacingOfRate returns 0 if there is no rate.
func spacingOfRate(limits pacing.Limits) time.Duration {
	rate := limits.Rate().Max
	if rate == 0 {
		return 0
	}
	return time.Duration(float64(time.Second) / rate)
}

func isDelaySlowest(limits pacing.Limits) bool {
	return limits.Delay > 0 && limits.Delay >= spacingOfRate(limits)
}

// blameDelay rewords the error of turnTimedOut if Crawl-delay is the slower limit, which raising a rate would not help.
func blameDelay(e *proxyerr.Error, limits pacing.Limits) *proxyerr.Error {
	if e.Paused || !isDelaySlowest(limits) {
		return e
	}
	e.Delayed = true
	e.Details = fmt.Sprintf("the site's robots.txt has Crawl-delay: %g, and the request's turn did not come in time; "+
		"send fewer requests at once, or raise gateway.siteWait", limits.Delay.Seconds())
	return e
}

// blameSlowdown rewords that error if a slowdown is slower than both the rate and Crawl-delay.
func (t *Ticket) blameSlowdown(e *proxyerr.Error) *proxyerr.Error {
	if e.Paused {
		return e
	}
	const tail = ", and the request's turn did not come in time; send fewer requests at once, or raise gateway.siteWait"
	switch t.Obstacle() {
	case ByPause, BySlowdown:
		e.Details = "the site's refusals have slowed it" + tail
		if t.request.Site.ErrorStatus() != 0 {
			e.Details = "the site's server errors have slowed it" + tail
		}
	case ByResponseTime:
		e.Details = "the site's response time has lowered its rate" + tail
	default:
	}
	return e
}
