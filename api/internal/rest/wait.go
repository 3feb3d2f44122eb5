package rest

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/request"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
)

// PollInterval is how often a write with ?wait= reads its object.
const PollInterval = 500 * time.Millisecond

// awaitSettled implements ?wait=. It returns when the object is settled or gone (204), or the
// wait ends. The write has already succeeded, so running out of time or of wait slots returns
// the current state instead of an error.
func awaitSettled[T object](ctx context.Context, h *Handler, waitParam string, r response[T]) (response[T], error) {
	timeout, err := request.ParseWait(waitParam)
	if err != nil || timeout == 0 {
		return r, err
	}

	release, full := h.waitSlots.Acquire(ctx)
	if full != nil {
		return r, nil
	}
	defer release()

	deadline, stop := h.clock.Ticker(timeout)
	defer stop()
	ticks, stopTicks := h.clock.Ticker(PollInterval)
	defer stopTicks()
	until := func(done func() bool) bool {
		for !done() {
			select {
			case <-ticks:
				continue
			case <-deadline:
			case <-access.Of(ctx).Over():
			case <-h.shutdown:
			case <-ctx.Done():
			}
			return false
		}
		return true
	}

	if until(func() bool { return r.poll(ctx) }) && r.resource.changesOthers {
		h.awaitRefresh(until)
	}
	return r, nil
}

// awaitRefresh waits for a refresh of the view that begins after now, unless refreshes are failing.
func (h *Handler) awaitRefresh(until func(done func() bool) bool) {
	h.refreshWaiters.Add(1)
	defer h.refreshWaiters.Add(-1)
	began := h.clock.Now()
	until(func() bool {
		state, loaded := h.view.Current()
		return !loaded || state.Stale || !state.At.Before(began)
	})
}

// Watched reports whether a write is waiting for the view's next refresh.
func (h *Handler) Watched() bool { return h.refreshWaiters.Load() > 0 }

// poll updates a response from primary storage and reports whether the wait is over. It reads
// through the view, so discovery is never behind the response.
func (r *response[T]) poll(ctx context.Context) (done bool) {
	key := r.resource.key(r.object)
	o, err := r.resource.reload(ctx, key.namespace, key.name)
	switch {
	case errors.Is(err, fleet.ErrNotFound):
		r.status = http.StatusNoContent
		return true
	case err != nil: // the next poll may succeed
		return false
	case !r.resource.visible(ctx, o): // relabelled during the wait
		return true
	default:
		r.object = o
		return r.resource.settled(o)
	}
}

// reloadPool reads a Pool, and updates the view if that ends a wait.
func (h *Handler) reloadPool(ctx context.Context, namespace, name string) (v1.Pool, error) {
	p, err := h.poolFleet.GetPool(ctx, namespace, name)
	switch {
	case errors.Is(err, fleet.ErrNotFound):
		h.view.RecordPool(ctx, v1.Pool{Metadata: v1.Metadata{Namespace: namespace, Name: name}})
	case err == nil && poolSettled(p):
		h.view.RecordPool(ctx, p)
	}
	return p, err
}

// poolSettled counts a stall only if it is about the current spec.
func poolSettled(p v1.Pool) bool {
	stalled := p.Status.Phase == v1.PoolStalled && p.Status.ObservedGeneration >= p.Metadata.Generation
	return p.Settled() || stalled
}
