// Package conn manages libvirt connections over SSH. Callers share one connection per host. The
// package adds context cancellation, keepalives and reconnection to go-libvirt.
package conn

import (
	"context"
	"net"
	"sync"

	"github.com/digitalocean/go-libvirt"
)

// Host manages the connections to one host. It is safe for concurrent use.
type Host struct {
	config  Config
	dialTCP DialFunc

	mu        sync.Mutex
	current   *link        // the shared connection, or nil
	dialling  *dialAttempt // the dial that will set current, or nil
	attempts  map[*dialAttempt]struct{}
	links     map[*link]struct{} // all open connections
	abandoned int                // abandoned calls across all links
	closed    bool
}

// New returns a Host that has not dialled yet.
func New(config Config, options ...Option) *Host {
	h := &Host{
		config: config.withDefaults(), dialTCP: (&net.Dialer{}).DialContext,
		attempts: map[*dialAttempt]struct{}{}, links: map[*link]struct{}{},
	}
	for _, option := range options {
		option(h)
	}
	return h
}

// Option configures a Host.
type Option func(*Host)

// WithDial replaces how TCP connections are opened.
func WithDial(dial DialFunc) Option { return func(h *Host) { h.dialTCP = dial } }

// Do runs fn on the shared connection, dialling if necessary.
//
// If ctx is done first, Do returns immediately and the call is abandoned: fn keeps running, so
// after an error the caller must not read variables that fn writes. Use Call to return a value
// safely.
//
// An abandoned call triggers a ping, and the connection is closed if libvirt does not respond.
// If the call is still running after StuckAfter, new calls use a new connection and the old one
// closes when its last caller returns.
//
// Connection failures are of type *Error. Errors from libvirt and fn are returned unchanged, and
// a panic in fn propagates to the caller.
func (h *Host) Do(ctx context.Context, fn func(*libvirt.Libvirt) error) error {
	l, err := h.acquire(ctx)
	if err != nil {
		return err
	}
	return h.call(ctx, l, fn)
}

// Probe is like Do but uses a dedicated connection and closes it afterwards. It exercises the
// whole dial without affecting other calls.
func (h *Host) Probe(ctx context.Context, fn func(*libvirt.Libvirt) error) error {
	l, err := h.acquireDedicated(ctx)
	if err != nil {
		return err
	}
	defer func() { h.closeDedicated(l, ctx.Err() == nil) }()
	return h.call(ctx, l, fn)
}

// Close closes all connections, waiting up to CloseTimeout for a graceful disconnect. Calls in
// progress fail with ConnectionLost and later calls with Closed.
func (h *Host) Close() error {
	var wg sync.WaitGroup
	h.mu.Lock()
	h.closed = true
	for a := range h.attempts {
		a.cancel()
	}
	for l := range h.links {
		graceful := l.calls+l.abandoned == 0
		wg.Go(func() { l.disconnect(graceful) })
	}
	h.links = map[*link]struct{}{}
	h.current = nil
	h.mu.Unlock()
	wg.Wait()
	return nil
}
