package relay

import "time"

// decide waits for a moment at which closing is known to be harmless, and some tunnels never have one. The
// rules in this file bound that wait.
//
// Once a Goal has LastRequest, the client's next request is its last. The response is held and followed by the
// close, familiar or not, so a client that sends one request at a time loses none. A client with concurrent
// HTTP/2 requests starts another meanwhile. That one is not passed on, and since TLS allows no gap,
// neither is anything after it. The responses that are under way get a short time to arrive.
//
// A download starts no request, and is left alone for as long as it keeps going.

// doubtfulQuiet is the silence that ends a tunnel in which a request may be in flight, but probably is not.
const doubtfulQuiet = 20 * time.Second

// countTowardsLastRequest reports whether data of a kind may still go to the site. The caller holds mu.
func (c *Closer) countTowardsLastRequest(kind DataKind) (allowed bool) {
	if kind == otherData {
		return true
	}
	c.history.final = true // also for control frames, because a very short request looks like one
	if kind == controlFrames && !c.goal.NoControlFrames {
		return true
	}
	if !c.sawLastRequest {
		c.sawLastRequest = true
		return true
	}
	c.refusedAt = max(c.now(), 1)
	c.timer.Reset(0)
	return false
}

// decideAfterRefusal chooses the action for a tunnel that no longer passes on its client's data.
func decideAfterRefusal(h *history, silence, sinceRefusal time.Duration) action {
	responsesUnderWay := h.http2 && silence < usualQuiet
	if responsesUnderWay && sinceRefusal < longQuiet {
		return actionPass
	}
	return actionClose
}

// maxSilence returns the silence after which a tunnel that should close soon is closed, even though the
// history shows no finished response. The caller holds mu.
func (c *Closer) maxSilence() time.Duration {
	h := &c.history
	switch {
	case h.replies == 0 && !h.requesting: // nothing has been sent
		return usualQuiet
	case c.requests.tls && !c.requests.sawRequest: // opened in advance
		return longQuiet
	case c.goal.ServerDown:
		return longQuiet
	case h.http2 && !h.requesting && !h.answered(): // the site's greeting, or a small response
		return doubtfulQuiet
	default:
		return noDeadline
	}
}

// isIdle decides for Goal.CloseIdle. The caller holds mu.
func (c *Closer) isIdle(silence time.Duration) bool {
	if c.history.last >= c.closeIdleSetAt {
		return false
	}
	quiet, _ := quietPeriod(&c.history, false)
	responseHasEnded := c.history.answered() && silence >= max(quiet, longQuiet)
	return responseHasEnded || silence >= c.maxSilence()
}
