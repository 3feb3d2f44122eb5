package clientconn

import (
	"net"
	"sync"
	"time"
)

// idleState records whether a keep-alive connection is between requests.
type idleState struct {
	mu    sync.Mutex
	start time.Time // zero from the first byte of a request until the last of its response
	// isUnused is set by SetUnused, and start can then be in the future.
	isUnused bool

	farewell  func() // see SetFarewell
	isRetired bool
}

// SetIdle records whether c is between requests.
func (c *Conn) SetIdle(idle bool) {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	c.idle.start = time.Time{}
	c.idle.isUnused = false
	c.idle.isRetired = false // it has got a request after all, or has finished that
	if idle {
		c.idle.start = time.Now()
	}
}

// SetUnused records that c awaits its first request, until SetIdle is called. After grace, c counts as idle, so that it
// can be closed if another connection needs its place. Retire leaves it open, because its client may only be busy, and
// would not repeat a request that has failed on a new connection.
func (c *Conn) SetUnused(grace time.Duration) {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	c.idle.start = time.Now().Add(grace)
	c.idle.isUnused = true
}

func (c *Conn) isUnused() bool {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	return c.idle.isUnused
}

// IdleSince returns when c's last response or the grace of SetUnused ended, or the zero time if c is not idle.
func (c *Conn) IdleSince() time.Time {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	if c.idle.isUnused && time.Now().Before(c.idle.start) {
		return time.Time{}
	}
	return c.idle.start
}

// TrackIdle is the HTTP server's OnIdle hook.
func TrackIdle(conn net.Conn, idle bool) {
	if c, ok := conn.(*httpConn); ok {
		c.SetIdle(idle)
	}
}

// CloseIfIdle makes the HTTP server close c, provided that it has been between requests for at least d.
//
// It fails the pending read instead of closing the socket. If that read has just returned a request,
// the HTTP server sets a new deadline and serves it. The lock keeps the two deadlines in that order.
func (c *Conn) CloseIfIdle(d time.Duration) bool {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	if c.idle.start.IsZero() || time.Since(c.idle.start) < d {
		return false
	}
	_ = c.SetReadDeadline(time.Now())
	return true
}
