package admission

import (
	"fmt"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// blameDelay rewords the error of turnTimedOut if Crawl-delay is the slower limit, which raising a rate would not help.
func blameDelay(e *proxyerr.Error, limits pacing.Limits) *proxyerr.Error {
	rate := limits.Rate().Max
	isRateSlower := rate > 0 && 1/rate > limits.Delay.Seconds()
	if e.Paused || limits.Delay == 0 || isRateSlower {
		return e
	}
	e.Delayed = true
	e.Details = fmt.Sprintf("the site's robots.txt has Crawl-delay: %g, and the request's turn did not come in time; "+
		"send fewer requests at once, or raise gateway.siteWait", limits.Delay.Seconds())
	return e
}
