package gateway

import (
	"context"
	"sync"
	"time"
)

// watchdog cancels an attempt whose upstream has gone silent. A deadline cannot do that: on the
// attempt's own connection, a frozen proxy and a slow site look the same.
type watchdog struct {
	mu      sync.Mutex
	timer   *time.Timer
	stopped bool
}

// watch returns a context that is cancelled with errSilent if u stops responding before the
// watchdog is stopped. Detection takes at most two intervals and a ping, which is d.timeout.
func (d *dialer) watch(ctx context.Context, u *upstream) (context.Context, *watchdog) {
	ctx, cancel := context.WithCancelCause(ctx) // released with the request
	interval := d.timeout / 4
	w := new(watchdog)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(interval, func() {
		silent := !u.lastResponse.within(interval) && d.isSilent(ctx, u)
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case w.stopped:
		case silent:
			cancel(errSilent)
		default:
			w.timer.Reset(interval)
		}
	})
	return ctx, w
}

func (w *watchdog) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.timer.Stop()
}

// isSilent pings u, once for all concurrent callers. A proxy that refuses the ping, or is too busy
// with other requests to accept it, may still finish those that it has.
func (d *dialer) isSilent(ctx context.Context, u *upstream) bool {
	_, err, _ := u.pings.Do("", func() (any, error) { return nil, d.ping(context.WithoutCancel(ctx), u) })
	return err != nil && asProxyError(err).isTimeout() && !u.lastResponse.within(d.timeout/2)
}
