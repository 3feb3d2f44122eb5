package registry

import (
	"context"
	"log/slog"
	"time"
)

const (
	// debounceDelay avoids reading a file that is half written or being replaced.
	debounceDelay = 300 * time.Millisecond
	// maxDebounceDelay bounds the wait when events keep arriving.
	maxDebounceDelay = 3 * time.Second
	// defaultPollInterval covers lost events, such as on network file systems or when inotify
	// watches run out.
	defaultPollInterval = 15 * time.Second
)

// Watcher signals that files may have changed. A spurious signal costs one check, and a missed
// one delays the reload until the next poll.
type Watcher interface {
	// Watch replaces the set of watched paths.
	Watch(entries []string) error
	// Changed delivers a value when a watched path may have changed.
	Changed() <-chan struct{}
	Close() error
}

// Follow reloads whenever the providers file or a credential file changes, until ctx is done. If
// w is nil, it only polls.
func (l *Live) Follow(ctx context.Context, w Watcher) {
	r := reloader{live: l, watcher: w}
	if w != nil {
		r.changed = w.Changed()
	}
	poll := time.NewTicker(l.opts.Poll)
	defer poll.Stop()
	r.watch()
	r.debounce(time.Now()) // catch changes from before the watch began
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
			r.debounce(time.Now())
		case <-r.debounced:
			r.reloadIfStale(ctx)
		case <-poll.C:
			r.reloadIfStale(ctx)
		}
	}
}

// reloader is the state of Follow.
type reloader struct {
	live         *Live
	watcher      Watcher
	changed      <-chan struct{}
	debounced    <-chan time.Time // nil if no reload is pending
	firstEvent   time.Time        // start of the current burst
	lastWatchErr string           // suppresses repeated warnings
}

// debounce restarts the reload timer, up to maxDebounceDelay after the first event.
func (r *reloader) debounce(now time.Time) {
	if r.debounced == nil {
		r.firstEvent = now
	}
	r.debounced = time.After(min(debounceDelay, maxDebounceDelay-now.Sub(r.firstEvent)))
}

// reloadIfStale updates the watches before it checks the files, so that no change is missed.
func (r *reloader) reloadIfStale(ctx context.Context) {
	r.debounced = nil
	r.watch()
	if r.live.stale() {
		_ = r.live.Load(ctx) // reported through Reloaded
		r.watch()
	}
}

func (r *reloader) watch() {
	if r.watcher == nil {
		return
	}
	watchErr := ""
	if err := r.watcher.Watch(r.live.files().watchPaths()); err != nil {
		watchErr = err.Error()
	}
	if watchErr != "" && watchErr != r.lastWatchErr {
		r.live.opts.Logger.Warn("cannot watch provider files; falling back to polling",
			slog.Duration("every", r.live.opts.Poll), slog.String("error", watchErr))
	}
	r.lastWatchErr = watchErr
}
