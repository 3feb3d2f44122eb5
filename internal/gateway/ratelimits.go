package gateway

import (
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// minSharedPause is about the time that a pause needs to reach the other gateways.
const minSharedPause = 3 * time.Second

// pausedExit returns the exit that a refusal pauses, or "" for the whole site.
func (v *visit) pausedExit(exit string) string {
	if v.rule.Backoff == siterule.BackoffExit {
		return exit
	}
	return ""
}

// observeRateLimit starts the pause that a response asks for, or notes that it asks for none. sent is
// when the request was. Without a rule it does nothing.
func (g *Gateway) observeRateLimit(v *visit, host string, m *balancer.Candidate, sent time.Time, resp *http.Response) {
	if v.rule.Backoff != siterule.BackoffSite && v.rule.Backoff != siterule.BackoffExit {
		return
	}
	now := time.Now()
	retryAfter, limited := rateLimitOf(resp, now)
	if !limited {
		g.pacer.Succeed(v.site, v.pausedExit(m.ExitID), sent)
		return
	}
	limit := feedback.RateLimit{Domain: host, Exit: m.ExitID, At: now, RetryAfter: retryAfter}
	if limit.RetryAfter = g.pause(v, limit); limit.RetryAfter >= minSharedPause {
		g.opts.Bans.TakeRateLimit(limit)
	}
}

// takeRateLimit applies a rate limit that a client has reported, or another gateway has seen. It needs
// no rule, because the client has asked for it.
func (g *Gateway) takeRateLimit(limit feedback.RateLimit) {
	if now := time.Now(); limit.At.After(now) { // the other process's clock is ahead
		limit.At = now
	}
	if v, ok := g.visitDomain(limit.Domain); ok && v.rule.Backoff != siterule.BackoffNone {
		g.pause(&v, limit)
	}
}

// pause returns the length of the pause, or 0 if limit changes nothing.
func (g *Gateway) pause(v *visit, limit feedback.RateLimit) time.Duration {
	exit := v.pausedExit(limit.Exit)
	left := g.pacer.Paused(v.site, exit)
	length := g.pacer.Pause(v.site, exit, limit.At, limit.RetryAfter)
	if length > 0 {
		g.metrics.pauses.Inc()
	}
	// Each request that was in flight extends a pause slightly, which is not worth a line.
	if begins := left == 0 && length > 0; begins || length-left >= minSharedPause {
		g.log.Info("pausing at a site's request", slog.String("site", v.site), slog.String("exit", exit),
			slog.Duration("duration", length), slog.Duration("spacing", g.pacer.Spacing(v.site, exit)))
	}
	return length
}

// rateLimitOf reports whether a response asks for fewer requests, and for how long if it says.
func rateLimitOf(resp *http.Response, now time.Time) (retryAfter time.Duration, limited bool) {
	switch resp.StatusCode {
	case http.StatusTooManyRequests:
		return parseRetryAfter(resp.Header, now), true
	case http.StatusServiceUnavailable:
		retryAfter = parseRetryAfter(resp.Header, now)
		return retryAfter, retryAfter > 0
	default:
		return 0, false
	}
}

// parseRetryAfter reads seconds or a date (RFC 9110, section 10.2.3), and returns 0 for anything else. A
// date is compared with the response's own, because the site's clock may be wrong.
func parseRetryAfter(h http.Header, now time.Time) time.Duration {
	text := h.Get("Retry-After")
	// The standard has only whole seconds, but some sites send fractions.
	if seconds, err := strconv.ParseFloat(text, 64); (err == nil || errors.Is(err, strconv.ErrRange)) && seconds > 0 {
		return time.Duration(min(seconds, pacing.MaxPause.Seconds()) * float64(time.Second))
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		now = date
	}
	return max(until.Sub(now), 0)
}
