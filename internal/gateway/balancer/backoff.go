package balancer

import "time"

const (
	minBackoff = 2 * time.Second
	maxBackoff = 2 * time.Minute
)

// backoff is the wait until the next check of something that failed. The zero value is due.
type backoff struct {
	delay time.Duration
	until time.Time
}

// start begins the wait after a new failure. The delay goes on doubling if the previous wait ended
// recently, so that a flapping upstream is used less and less. It reports whether that was so.
func (b *backoff) start() (relapse bool) {
	if relapse = time.Since(b.until) <= maxBackoff; !relapse {
		b.delay = 0
	}
	b.extend()
	return relapse
}

// extend begins a longer wait after a failed check.
func (b *backoff) extend() {
	b.delay = min(max(2*b.delay, minBackoff), maxBackoff)
	b.until = time.Now().Add(b.delay)
}

func (b *backoff) due() bool { return !time.Now().Before(b.until) }
