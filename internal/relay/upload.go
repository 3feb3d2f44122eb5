package relay

import (
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// lingerTime is how long the HTTP server may spend on a connection that it is about to close.
const lingerTime = time.Second

// upload is the request body. The transport reads it in a goroutine that can outlive the handler.
type upload struct {
	exchange    *exchange
	complete    atomic.Bool
	interrupted atomic.Bool

	mu      sync.Mutex // held during Read
	stopped bool
}

func (u *upload) Read(p []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	x := u.exchange
	if u.complete.Load() {
		return 0, io.EOF
	}
	if u.stopped {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := x.r.Body.Read(p)
	u.complete.Store(errors.Is(err, io.EOF))
	x.progress(int64(n), 0)
	return n, err
}

// interrupt ends a blocked Read, after which the connection cannot be reused.
func (u *upload) interrupt() {
	if !u.complete.Load() {
		u.interrupted.Store(true)
		_ = u.exchange.control.SetReadDeadline(longAgo)
	}
}

// stop returns once nothing reads from the client any more.
func (u *upload) stop() {
	// A failed read cancels the request's context, which ErrorHandler would take for a client that
	// has left. Interrupt only a read in progress.
	if !u.mu.TryLock() {
		u.interrupt()
		u.mu.Lock()
	}
	defer u.mu.Unlock()
	u.stopped = true
	if unread := u.interrupted.Load() || !u.complete.Load(); unread && !u.exchange.isHTTP2() {
		u.exchange.w.Header().Set("Connection", "close")
	}
}
