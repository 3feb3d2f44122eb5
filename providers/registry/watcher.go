package registry

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"github.com/fsnotify/fsnotify"
)

// fsWatcher implements Watcher with fsnotify. It watches directories, because replacing a file
// removes its watch.
type fsWatcher struct {
	inner   *fsnotify.Watcher
	changed chan struct{} // capacity 1, so events coalesce

	mu      sync.Mutex
	entries []string
}

// NewWatcher returns a Watcher that uses file system events. The caller must close it.
func NewWatcher() (Watcher, error) {
	inner, err := fsnotify.NewWatcher()
	if err != nil {
		return nil, fmt.Errorf("watching files: %w", err)
	}
	w := &fsWatcher{inner: inner, changed: make(chan struct{}, 1)}
	go w.run()
	return w, nil
}

// Watch re-adds every directory, in case one has been replaced.
func (w *fsWatcher) Watch(entries []string) error {
	w.mu.Lock()
	w.entries = entries
	w.mu.Unlock()
	var dirs []string
	for _, entry := range entries {
		dirs = append(dirs, filepath.Dir(entry))
	}
	var errs []error
	for _, dir := range w.inner.WatchList() {
		if !slices.Contains(dirs, dir) {
			_ = w.inner.Remove(dir) // it may have been deleted
		}
	}
	for _, dir := range slices.Compact(slices.Sorted(slices.Values(dirs))) {
		if err := w.inner.Add(dir); err != nil {
			errs = append(errs, fmt.Errorf("watching %q: %w", dir, err))
		}
	}
	return errors.Join(errs...)
}

func (w *fsWatcher) Changed() <-chan struct{} { return w.changed }

func (w *fsWatcher) Close() error { return w.inner.Close() }

func (w *fsWatcher) run() {
	for {
		select {
		case event, open := <-w.inner.Events:
			if !open {
				return
			}
			if w.isWatched(event.Name) {
				w.signal()
			}
		case _, open := <-w.inner.Errors:
			if !open {
				return
			}
			w.signal() // events may have been lost
		}
	}
}

// isWatched reports whether path is a watched entry or the directory of one.
func (w *fsWatcher) isWatched(path string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.entries, func(entry string) bool {
		return entry == path || filepath.Dir(entry) == path
	})
}

func (w *fsWatcher) signal() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}
