package registry

import (
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// defaultPollInterval covers lost events, such as on network file systems or when inotify
// watches run out.
const defaultPollInterval = 15 * time.Second

// Watcher signals that files may have changed. A spurious signal costs one check, and a missed
// one delays the reload until the next poll.
type Watcher interface {
	// Watch replaces the set of watched paths.
	Watch(entries []string) error
	// Changed delivers a value when a watched path may have changed.
	Changed() <-chan struct{}
	Close() error
}

// Follow reloads whenever the providers file or a credential file has changed and then stayed the same for a second,
// until ctx is done. If w is nil, it only polls.
func (l *Live) Follow(ctx context.Context, w Watcher) {
	r := reloader{live: l, watcher: w}
	if w != nil {
		r.changed = w.Changed()
	}
	poll := time.NewTicker(l.opts.Poll)
	defer poll.Stop()
	r.watch()
	r.look() // catch changes from before the watch began
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
			r.look()
		case <-r.settled:
			if changed := r.look(); !changed {
				r.reloadIfStale(ctx)
			}
		case <-poll.C:
			r.look()
		}
	}
}

// reloader is the state of Follow.
type reloader struct {
	live         *Live
	watcher      Watcher
	changed      <-chan struct{}
	settled      <-chan time.Time // nil if no reload is pending
	seen         digests          // at the latest look
	lastWatchErr string           // suppresses repeated warnings
}

// look starts the wait for the files to settle, or starts it again if they have changed. An event without a change does
// not prolong the wait.
func (r *reloader) look() (changed bool) {
	latest := r.live.files().digests()
	changed = !maps.Equal(latest, r.seen)
	r.seen = latest
	if changed || r.settled == nil {
		r.settled = time.After(reload.Quiet)
	}
	return changed
}

// reloadIfStale updates the watches before it checks the files, so that no change is missed.
func (r *reloader) reloadIfStale(ctx context.Context) {
	r.settled = nil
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
