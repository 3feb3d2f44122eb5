package pacing

import "time"

// Cause is the rate-limit response behind a pause or a slowdown. It has no effect on the pace.
type Cause struct {
	Status int // as in Slowdown
	// HasRetryAfter is set while a pause lasts whose length the site has chosen.
	HasRetryAfter bool
	// IsCapped is set while a pause lasts for which the site has asked for more than MaxPause.
	IsCapped bool
	// IsPaused is set while any pause lasts.
	IsPaused bool
}

func (p pause) cause() Cause {
	if !p.until.After(time.Now()) {
		return Cause{Status: p.slowdown.status}
	}
	return Cause{Status: p.slowdown.status, HasRetryAfter: p.length != p.backoff, IsCapped: p.isCapped, IsPaused: true}
}

// Cause returns that of the latest pause of a whole site. With orOfExits, it returns that of the pause which ends last
// among those of the site and of its exits, which takes a look at every pause.
func (p *Pacer) Cause(site string, orOfExits bool) Cause {
	p.mu.Lock()
	defer p.mu.Unlock()
	latest := p.pauses.get(pauseKey{site, ""})
	if !orOfExits {
		return latest.cause()
	}
	for key, other := range p.pauses.values {
		if key.site == site && other.until.After(latest.until) {
			latest = other
		}
	}
	return latest.cause()
}
