package relay

import "time"

// minWait tells a request that has waited from one that a busy machine has held up.
const minWait = 50 * time.Millisecond

// Gate decides when a tunnel passes on what its client sends.
type Gate interface {
	// Delay returns how long everything must still be kept back.
	Delay() time.Duration
	// AwaitTurn blocks until data may go. If it returns false, the tunnel ends. It is called for a
	// FirstRequest or LaterRequest, and for any data that was delayed, or all tunnels would resume at once.
	AwaitTurn(kind DataKind) bool
	// ClientLeft reports whether the client has closed its connection behind the data that is still unread.
	ClientLeft() bool
}

// SetGate must be called before the tunnel starts.
func (c *Closer) SetGate(g Gate) { c.gate = g }

// awaitDelay blocks the client's stream. The data is not in the history yet, so a Goal can close the
// tunnel meanwhile, and the site then never sees the request. It polls, because a channel for the end of
// the tunnel would cost every tunnel memory.
func (c *Closer) awaitDelay() (delayed bool) {
	for c.gate != nil {
		delay := c.gate.Delay()
		if delay <= 0 || c.isClosed() || c.pair.closed.Load() {
			break
		}
		delayed = true
		<-time.After(min(delay, longReview))
	}
	return delayed
}

// admitFromClient records n bytes from the client, and reports whether to forward them. data is nil if
// they are spliced. A request is in the history while it waits for its turn, so that it is not lost to a close.
func (c *Closer) admitFromClient(data []byte, n int) bool {
	delayed := c.awaitDelay()
	kind, open := c.recordFromClient(data, n)
	if !open || c.gate == nil {
		return open
	}
	admitted := c.passGate(kind, delayed)
	if !admitted {
		c.pair.close()
	}
	return admitted
}

// passGate drops a request that has waited if its client has left. A close is queued behind the client's data, and
// may show only at the end of a large upload, so every piece of such a request is checked.
func (c *Closer) passGate(kind DataKind, delayed bool) (admitted bool) {
	c.requestWaited = c.requestWaited || delayed
	if c.requestWaited && c.gate.ClientLeft() {
		return false
	}
	needsTurn := delayed || kind == FirstRequest || kind == LaterRequest
	if !needsTurn {
		return true
	}
	start := c.now()
	admitted = c.gate.AwaitTurn(kind)
	if c.now()-start > minWait {
		c.requestWaited = true
	}
	return admitted
}
