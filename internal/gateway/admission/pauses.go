package admission

import (
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/retryafter"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// minSharedPause is about the time that a pause needs to reach other gateways through Temporal. Peers learn of shorter
// ones too, from pacing.News.
const minSharedPause = 3 * time.Second

// pausedExit returns the exit that a rate-limit response pauses, or "" for the whole site.
func (s *Site) pausedExit(exit string) string {
	if s.Rule.Backoff == siterule.BackoffExit {
		return exit
	}
	return ""
}

// Observe starts the pause that a response asks for, or notes that it asks for none. sent is when the request
// was. Without a rule it does nothing.
func (s *Site) Observe(exitID string, sent time.Time, resp *http.Response) {
	s = s.Current()
	if s.Rule.Backoff != siterule.BackoffSite && s.Rule.Backoff != siterule.BackoffExit {
		return
	}
	now := time.Now()
	retryAfter, limited := RateLimitOf(s.Rule, resp, now)
	var page pacing.Page
	if resp.Request != nil {
		page = pacing.PageOf(s.host, resp.Request.URL)
	}
	if !limited {
		s.controller.pacer.Succeed(s.Name, s.pausedExit(exitID), page, sent)
		return
	}
	length := s.pause(exitID, pacing.RateLimit{
		At:         now,
		RetryAfter: retryAfter,
		Status:     resp.StatusCode,
		MayBeError: isServerError(resp.StatusCode),
		Page:       page,
	})
	if length >= minSharedPause {
		limit := feedback.RateLimit{Domain: s.host, Exit: exitID, At: now, RetryAfter: length}
		s.controller.opts.Feedback.TakeRateLimit(limit)
	}
}

// takeRateLimit applies a rate limit that a client has reported, or another gateway has seen. It needs
// no rule, because the client has asked for it.
func (c *Controller) takeRateLimit(limit feedback.RateLimit) {
	if s, ok := c.ParseSite(limit.Domain); ok && s.Rule.Backoff != siterule.BackoffNone {
		source := pacing.Reported
		if limit.Relayed {
			source = pacing.Relayed
		}
		s.pause(limit.Exit, pacing.RateLimit{
			At:         notAfterNow(limit.At),
			RetryAfter: limit.RetryAfter,
			MayBeError: slices.ContainsFunc(s.Rule.PauseStatus, isServerError), // a report does not tell its status
			Source:     source,
		})
	}
}

// TakePeersPause applies the pause and the slowdown of another gateway, unless the rules here have none by that name.
func (c *Controller) TakePeersPause(shared pacing.SharedPause) {
	s, found := c.siteOfPause(shared.Site, shared.Exit)
	if !found || s.Rule.Backoff == siterule.BackoffNone {
		return
	}
	left := c.pacer.Paused(s.Name, shared.Exit)
	s.notePause(shared.Exit, left, c.pacer.HearPause(shared))
}

// isServerError reports whether a status is one that a broken server sends, from 500 to 504.
func isServerError(status int) bool {
	return status >= http.StatusInternalServerError && status <= http.StatusGatewayTimeout
}

// notAfterNow corrects a time from a process whose clock is ahead.
func notAfterNow(at time.Time) time.Time {
	if now := time.Now(); at.After(now) {
		return now
	}
	return at
}

// Unpause lifts the pauses of the site and of its exits, here at once and in other gateways through Temporal. It tells
// them even if it has found no pause, because one may be on its way.
func (s *Site) Unpause() pacing.Lifted {
	now := time.Now()
	lifted := s.unpause(now)
	s.controller.opts.Feedback.ShareUnpause(s.Name, now)
	return lifted
}

// takeUnpause applies an Unpause of another gateway, or of an earlier process.
func (c *Controller) takeUnpause(site string, at time.Time) {
	if s, ok := c.ParseSite(site); ok && s.Name == site {
		s.unpause(notAfterNow(at))
	}
}

func (s *Site) unpause(at time.Time) pacing.Lifted {
	lifted := s.controller.pacer.Unpause(s.Name, at, s.usualSpacing())
	if lifted != (pacing.Lifted{}) {
		s.controller.opts.Logger.Info("lifted a site's pause", slog.String("site", s.Name), slog.Int("exits", lifted.Exits))
	}
	return lifted
}

// Pauses returns the end of each pause that holds back requests, by site and then by exit. The pause of a whole site
// has the exit "".
func (c *Controller) Pauses() map[string]map[string]time.Time {
	now := time.Now()
	pauses := map[string]map[string]time.Time{}
	for _, p := range c.pacer.SavePauses() {
		if !p.Until.After(now) {
			continue
		}
		if _, ok := c.siteOfPause(p.Site, p.Exit); !ok {
			continue
		}
		if pauses[p.Site] == nil {
			pauses[p.Site] = map[string]time.Time{}
		}
		pauses[p.Site][p.Exit] = p.Until
	}
	return pauses
}

// Slowdown is one that keeps a site, or one exit for it, below the site's usual rate.
type Slowdown struct {
	pacing.Slowdown
	Usual time.Duration // the spacing that the rules and Crawl-delay ask for; 0 if there is none
}

// Slowdowns returns those in force, by site and then by exit. That of a whole site has the exit "".
func (c *Controller) Slowdowns() map[string]map[string]Slowdown {
	slowdowns := map[string]map[string]Slowdown{}
	for name, byExit := range c.pacer.Slowdowns() {
		for exit, slowdown := range byExit {
			s, ok := c.siteOfPause(name, exit)
			if !ok {
				continue
			}
			// A Crawl-delay belongs to a host, which is rarely the one that names the site.
			usual := max(s.usualSpacing(), c.pacer.UsualSpacing(name, exit))
			if slowdown.Spacing <= usual {
				continue
			}
			if slowdowns[name] == nil {
				slowdowns[name] = map[string]Slowdown{}
			}
			slowdowns[name][exit] = Slowdown{Slowdown: slowdown, Usual: usual}
		}
	}
	return slowdowns
}

// siteOfPause returns the site whose requests a pause applies to. An edit of the rules leaves pauses behind under names
// that no request has any more.
func (c *Controller) siteOfPause(name, exit string) (_ *Site, found bool) {
	s, valid := c.ParseSite(name)
	return s, valid && s.Name == name && s.pausedExit(exit) == exit
}

// usualSpacing returns the time between the host's requests without a slowdown.
func (s *Site) usualSpacing() time.Duration {
	limits := s.request(pacing.Client{}, pacing.PlainRequest).Limits
	return max(spacingOfRate(limits), limits.Delay)
}

// pause returns the length of the pause, or 0 if the rate-limit response changes nothing.
func (s *Site) pause(exitID string, limit pacing.RateLimit) time.Duration {
	c := s.controller
	exit := s.pausedExit(exitID)
	left := c.pacer.Paused(s.Name, exit)
	limit.UsualSpacing = s.usualSpacing()
	length := c.pacer.Pause(s.Name, exit, limit)
	s.notePause(exit, left, length)
	return length
}

// notePause counts and logs a pause of some length, which has replaced one with so much left. A length of 0 is none.
func (s *Site) notePause(exit string, left, length time.Duration) {
	if length == 0 {
		return
	}
	c := s.controller
	c.opts.Pauses.Inc()
	// Each request that was in flight extends a pause slightly, which is not worth a line.
	if left == 0 || length-left >= minSharedPause {
		message := "pausing at a site's request"
		if s.ErrorStatus() != 0 {
			message = "pausing after a site's server error"
		}
		c.opts.Logger.Info(message, slog.String("site", s.Name), slog.String("exit", exit),
			slog.Duration("duration", length), slog.Duration("spacing", c.pacer.Spacing(s.Name, exit)))
	}
}

// Paused returns what remains of the pause that applies to requests through an exit.
func (s *Site) Paused(exitID string) time.Duration {
	s = s.Current()
	pacer := s.controller.pacer
	left := pacer.Paused(s.Name, "")
	if s.pace.restsExits { // a report that names no exit still pauses the whole site
		left = max(left, pacer.Paused(s.Name, exitID))
	}
	return left
}

// RateLimitOf reports whether a response asks for fewer requests, and for how long if it says.
func RateLimitOf(rule *siterule.Rule, resp *http.Response, now time.Time) (retryAfter time.Duration, limited bool) {
	switch {
	case rule.IsRateLimit(resp.StatusCode):
		return retryafter.Delay(resp.Header, now), true
	case resp.StatusCode == http.StatusServiceUnavailable:
		retryAfter = retryafter.Delay(resp.Header, now)
		return retryAfter, retryAfter > 0
	default:
		return 0, false
	}
}
