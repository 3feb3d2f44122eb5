package botauth

import (
	"context"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// The times between two checks. The second is how soon a warning ends once its cause is gone.
const (
	checkInterval = 10 * time.Minute
	retryInterval = time.Minute
)

// Watch keeps checking the directory of the identity that is in use. A nil Watch checks nothing.
type Watch struct {
	log     *slog.Logger
	check   func(*Identity, context.Context, *x509.CertPool) *Fault
	changed chan struct{}

	mu    sync.Mutex
	id    *Identity
	roots *x509.CertPool
	fault *Fault
}

// NewWatch returns a Watch without an identity.
func NewWatch(log *slog.Logger) *Watch {
	return &Watch{log: log, check: (*Identity).Check, changed: make(chan struct{}, 1)}
}

// Configure sets the identity, which may be nil, and starts a check.
func (w *Watch) Configure(id *Identity, roots *x509.CertPool) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !id.equal(w.id) {
		w.fault = nil
	}
	w.id = id
	w.roots = roots
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

func (id *Identity) equal(other *Identity) bool {
	if id == nil || other == nil {
		return id == other
	}
	sameKey := func(a, b Key) bool { return a.ID == b.ID }
	return id.Origin == other.Origin && slices.EqualFunc(id.Keys, other.Keys, sameKey)
}

// Fault returns what the latest check has found, or nil.
func (w *Watch) Fault() *Fault {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fault
}

// Run checks until ctx is done.
func (w *Watch) Run(ctx context.Context) {
	if w == nil {
		return
	}
	for {
		interval := checkInterval
		if w.Fault() != nil {
			interval = retryInterval
		}
		select {
		case <-ctx.Done():
			return
		case <-w.changed:
		case <-time.After(interval):
		}
		w.checkOnce(ctx)
	}
}

func (w *Watch) checkOnce(ctx context.Context) {
	w.mu.Lock()
	id, roots := w.id, w.roots
	w.mu.Unlock()
	if id == nil {
		return
	}
	fault := w.check(id, ctx, roots)

	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() != nil || !id.equal(w.id) {
		return
	}
	isNews := fault != nil && (w.fault == nil || w.fault.Severe != fault.Severe)
	if isNews {
		w.log.Warn("the key directory needs attention", slog.String("url", id.DirectoryURL()),
			slog.String("problem", fault.Problem), slog.String("fix", fault.Fix))
	}
	w.fault = fault
}
