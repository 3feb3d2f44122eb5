package rest

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

// PollInterval is how often a write with ?wait= reads its proxy.
const PollInterval = 500 * time.Millisecond

// awaitSettled implements ?wait=. It returns when the proxy is settled or gone (204), or the
// wait ends. The write has already succeeded, so running out of time or of wait slots returns
// the current state instead of an error.
func (h *Handler) awaitSettled(ctx context.Context, waitParam string, r proxyResponse) (proxyResponse, error) {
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
	for !h.poll(ctx, &r) {
		select {
		case <-ticks:
		case <-deadline:
			return r, nil
		case <-access.Of(ctx).Over():
			return r, nil
		case <-h.shutdown:
			return r, nil
		case <-ctx.Done():
			return r, nil
		}
	}
	return r, nil
}

// poll updates a response from primary storage and reports whether the wait is over. It reads
// through the view, so discovery is never behind the response.
func (h *Handler) poll(ctx context.Context, r *proxyResponse) (done bool) {
	p, err := h.view.Reload(ctx, r.proxy.Metadata.Namespace, r.proxy.Metadata.Name)
	switch {
	case errors.Is(err, fleet.ErrNotFound):
		*r = proxyResponse{status: http.StatusNoContent}
		return true
	case err != nil: // the next poll may succeed
		return false
	case !access.Of(ctx).Sees(p.Metadata.Namespace, p.Metadata.Labels): // relabelled during the wait
		return true
	default:
		r.proxy = p
		return p.Settled()
	}
}
