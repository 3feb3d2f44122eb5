package upstream

import (
	"context"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// watchdog cancels an attempt whose upstream has gone silent. A deadline cannot do that: on the
// attempt's own connection, a frozen proxy and a slow site look the same.
type watchdog struct {
	mu      sync.Mutex
	timer   *time.Timer
	stopped bool
}

// watch returns a context that is cancelled with ErrSilent if u stops responding before the
// watchdog is stopped. Detection takes at most two intervals and a ping, which is d.timeout().
func (d *Dialer) watch(ctx context.Context, u *Proxy) (context.Context, *watchdog) {
	ctx, cancel := context.WithCancelCause(ctx) // released with the request
	interval := d.timeout() / 4
	w := new(watchdog)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(interval, func() {
		silent := !u.lastResponse.Within(interval) && d.IsSilent(ctx, u)
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case w.stopped:
		case silent:
			cancel(ErrSilent)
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

// IsSilent pings u, once for all concurrent callers. A proxy that refuses the ping, or is too busy
// with other requests to accept it, may still finish those that it has.
func (d *Dialer) IsSilent(ctx context.Context, u *Proxy) bool {
	_, err, _ := u.pings.Do("", func() (any, error) { return nil, d.Ping(context.WithoutCancel(ctx), u) })
	return err != nil && proxyerr.From(err).IsTimeout() && !u.lastResponse.Within(d.timeout()/2)
}
