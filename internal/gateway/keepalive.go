package gateway

import (
	"net"
	"net/http"
	"sync"
	"time"
)

// idleState records whether a keep-alive connection is between requests.
type idleState struct {
	mu    sync.Mutex
	start time.Time // zero from the first byte of a request until the last of its response
}

func (s *idleState) set(start time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.start = start
}

func (s *idleState) since() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.start
}

// trackIdle is the HTTP server's ConnState hook.
func trackIdle(conn net.Conn, state http.ConnState) {
	if c, ok := conn.(*httpConn); ok && state == http.StateIdle {
		c.idle.set(time.Now())
	}
}

// closeIfIdle makes net/http close c, provided that it has been between requests for at least d.
//
// It fails the pending read instead of closing the socket. If that read has just returned a request,
// net/http sets a new deadline and serves it. The lock keeps the two deadlines in that order.
func (c *clientConn) closeIfIdle(d time.Duration) bool {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	if c.idle.start.IsZero() || time.Since(c.idle.start) < d {
		return false
	}
	_ = c.SetReadDeadline(time.Now())
	return true
}
