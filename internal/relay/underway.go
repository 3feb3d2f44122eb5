package relay

import "time"

// maxResponseWait is how long a request in a tunnel is believed to await its response. The client's last data may
// also have needed none, as the pong of a WebSocket does.
const maxResponseWait = time.Minute

// ResponseUnderWay reports whether the tunnel seems to await or carry a response, and for how long that exchange has
// been going on. A tunnel whose response has ended counts until its silence is too long to be a pause.
func (c *Closer) ResponseUnderWay() (lasted time.Duration, underWay bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outcome == Closed || c.siteEnded || !c.requests.sawRequest {
		return 0, false
	}

	h := &c.history
	now := c.now()
	silence := now - h.last
	switch {
	case c.pair.down.writing.Load(): // the client reads slowly
		return now - h.exchangeStart, true
	case !h.answered():
		return now - h.exchangeStart, silence < min(maxResponseWait, c.maxSilence())
	default:
		return h.last - h.exchangeStart, silence < max(longQuiet, h.pause+h.pause/2)
	}
}
