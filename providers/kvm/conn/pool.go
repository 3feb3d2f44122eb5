package conn

import (
	"context"
	"errors"
	"log/slog"
	"net"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
)

// dialAttempt is a dial in progress that one or more callers wait for.
type dialAttempt struct {
	done    chan struct{}
	link    *link // link and err are valid once done is closed
	err     error
	waiters int // guarded by Host.mu
	cancel  context.CancelFunc
}

// acquire takes a reference to the shared link, dialling if necessary.
func (h *Host) acquire(ctx context.Context) (*link, error) {
	h.mu.Lock()
	if err := h.admit(ctx); err != nil {
		h.mu.Unlock()
		return nil, err
	}
	lost := h.dropClosed()
	if l := h.current; l != nil {
		l.calls++
		h.mu.Unlock()
		return l, nil
	}
	a, shared := h.dialling, h.dialling != nil
	if !shared {
		a = h.startDial(ctx)
		h.dialling = a
	}
	a.waiters++
	h.mu.Unlock()
	if lost != nil {
		providers.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "host connection lost",
			slog.String("host", h.config.Host), slog.Any("error", lost.cause))
	}
	return h.awaitDial(ctx, a, shared)
}

// acquireDedicated dials an unshared link and takes a reference to it.
func (h *Host) acquireDedicated(ctx context.Context) (*link, error) {
	h.mu.Lock()
	if err := h.admit(ctx); err != nil {
		h.mu.Unlock()
		return nil, err
	}
	a := h.startDial(ctx)
	a.waiters++
	h.mu.Unlock()
	return h.awaitDial(ctx, a, false)
}

// admit returns an error if no new call may start. h.mu must be held.
func (h *Host) admit(ctx context.Context) error {
	switch {
	case h.closed:
		return h.closedError()
	case ctx.Err() != nil:
		return h.stageError(ctx, StageDial, Timeout, ctx.Err())
	case h.abandoned >= h.config.MaxAbandoned:
		err := errors.New("too many abandoned calls are still running")
		return &Error{h.config.Host, StageRPC, Overloaded, "check libvirtd's log on the host", err}
	}
	return nil
}

// dropClosed removes and returns the current link if it has closed. h.mu must be held.
func (h *Host) dropClosed() (lost *link) {
	if h.current != nil && h.current.isClosed() {
		lost = h.current
		delete(h.links, lost)
		h.current = nil
	}
	return lost
}

// startDial dials in the background. It ignores cancellation of ctx, because other callers may
// join the dial. h.mu must be held.
func (h *Host) startDial(ctx context.Context) *dialAttempt {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.config.DialTimeout)
	a := &dialAttempt{done: make(chan struct{}), cancel: cancel}
	h.attempts[a] = struct{}{}
	go func() {
		defer cancel()
		a.link, a.err = h.dial(ctx)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.finishDial(a)
		close(a.done)
	}()
	return a
}

// finishDial gives each waiter a reference to the new link, or closes it if there are none. h.mu
// must be held.
func (h *Host) finishDial(a *dialAttempt) {
	delete(h.attempts, a)
	shared := h.dialling == a
	if shared {
		h.dialling = nil
	}
	if a.err != nil {
		return
	}
	if h.closed || a.waiters == 0 {
		a.link.close(net.ErrClosed)
		a.link = nil
		a.err = h.closedError()
		return
	}
	h.links[a.link] = struct{}{}
	a.link.calls = a.waiters
	if shared {
		h.current = a.link
	}
}

func (h *Host) closedError() error {
	return &Error{h.config.Host, StageDial, Closed, "", errors.New("the client is closed")}
}

// awaitDial waits for a. Each waiter gets its own span, so every trace shows the wait.
func (h *Host) awaitDial(ctx context.Context, a *dialAttempt, shared bool) (l *link, err error) {
	if parent := trace.SpanFromContext(ctx); parent.SpanContext().IsValid() {
		_, span := parent.TracerProvider().Tracer("providers/kvm/conn").Start(ctx, "kvm.dial",
			trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(
				attribute.String("kvm.host", h.config.Host), attribute.Bool("kvm.dial.shared", shared)))
		defer func() { endSpan(span, err) }()
	}
	select {
	case <-a.done:
		return a.link, a.err
	case <-ctx.Done():
		h.leaveDial(a)
		return nil, h.stageError(ctx, StageDial, Timeout, ctx.Err())
	}
}

func endSpan(span trace.Span, err error) {
	if e, ok := errors.AsType[*Error](err); ok {
		span.SetAttributes(attribute.String("kvm.dial.stage", string(e.Stage)))
		span.SetStatus(codes.Error, string(e.Reason))
	} else if err != nil {
		span.SetStatus(codes.Error, "libvirt refused the connection")
	}
	span.End()
}

// leaveDial removes a waiter and cancels the dial if it was the last.
func (h *Host) leaveDial(a *dialAttempt) {
	h.mu.Lock()
	defer h.mu.Unlock()
	select {
	case <-a.done: // finishDial already took a reference for this caller
		if a.link != nil {
			h.release(a.link)
		}
		return
	default:
	}
	a.waiters--
	if a.waiters == 0 {
		a.cancel()
		if h.dialling == a {
			h.dialling = nil
		}
	}
}

// release drops a reference to l. h.mu must be held.
func (h *Host) release(l *link) {
	l.calls--
	if l.retired && l.calls == 0 {
		l.close(errRetired)
	}
	if l.isClosed() {
		delete(h.links, l)
	}
}

var errRetired = errors.New("connection retired after a call hung")

// retire stops new calls from using l, which closes after its last caller. h.mu must be held.
func (h *Host) retire(l *link) {
	l.retired = true
	if h.current == l {
		h.current = nil
	}
	if l.calls == 0 {
		l.close(errRetired)
		delete(h.links, l)
	}
}

func (h *Host) closeDedicated(l *link, graceful bool) {
	h.mu.Lock()
	delete(h.links, l)
	h.mu.Unlock()
	l.disconnect(graceful)
}
