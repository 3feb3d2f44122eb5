package relay

import (
	"sync"
	"sync/atomic"
	"time"
)

// idleTimer calls expire after a period without a touch. A touch only stores the time, so that
// traffic causes no timer operations.
type idleTimer struct {
	start  time.Time
	last   atomic.Int64 // nanoseconds since start
	expire func()
	// holder, if set, is asked when the timeout seems to be over.
	holder holder

	mu      sync.Mutex
	timeout time.Duration // 0 while stopped
	timer   *time.Timer
}

// holder knows of a wait that is no idle time.
type holder interface{ sinceHeld() time.Duration }

// newIdleTimer returns a stopped timer.
func newIdleTimer(expire func()) *idleTimer { return &idleTimer{start: time.Now(), expire: expire} }

func (t *idleTimer) touch() { t.last.Store(int64(time.Since(t.start))) }

// limit starts the timer or shortens its timeout. It ignores 0.
func (t *idleTimer) limit(timeout time.Duration) {
	t.touch()
	t.mu.Lock()
	defer t.mu.Unlock()
	if timeout <= 0 || (t.timeout > 0 && t.timeout <= timeout) {
		return
	}
	t.timeout = timeout
	if t.timer == nil {
		t.timer = time.AfterFunc(timeout, t.check)
	} else {
		t.timer.Reset(timeout)
	}
}

func (t *idleTimer) check() {
	idle := time.Since(t.start) - time.Duration(t.last.Load())
	if t.holder != nil {
		idle = min(idle, t.holder.sinceHeld())
	}

	t.mu.Lock()
	running := t.timeout > 0
	left := t.timeout - idle
	if running && left > 0 {
		t.timer.Reset(left)
	}
	t.mu.Unlock()
	if running && left <= 0 {
		t.expire()
	}
}

func (t *idleTimer) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timeout = 0
	if t.timer != nil {
		t.timer.Stop()
	}
}
