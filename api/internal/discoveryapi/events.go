package discoveryapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/discovery"
)

const (
	// keepAliveInterval stops intermediaries from closing an idle stream.
	keepAliveInterval = 15 * time.Second
	// eventWriteTimeout disconnects a client that has stopped reading.
	eventWriteTimeout = 10 * time.Second
)

// WatchDiscovery streams the list as server-sent events.
func (h *Handler) WatchDiscovery(
	ctx context.Context, r openapi.WatchDiscoveryRequestObject,
) (openapi.WatchDiscoveryResponseObject, error) {
	p := r.Params
	f := filters{p.Namespace, p.Pool, p.Provider, p.Region, p.Zone, p.Labels, string(p.Healthy), p.For}
	q, err := h.parseQuery(ctx, queryKey{filters: f}, discovery.JSON)
	if err != nil {
		return nil, err
	}
	release, err := h.Slots.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	lastID := ""
	if p.LastEventID != nil {
		lastID = *p.LastEventID
	}
	return streamResponse(func(w http.ResponseWriter) {
		defer release()
		h.stream(ctx, w, q, lastID)
	}), nil
}

type streamResponse func(http.ResponseWriter)

func (stream streamResponse) VisitWatchDiscoveryResponse(w http.ResponseWriter) error {
	w.Header().Set(echo.HeaderContentType, "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // nginx buffers by default
	w.WriteHeader(http.StatusOK)
	stream(w)
	return nil
}

// stream runs until the client disconnects, the server shuts down, or the token or session ends.
func (h *Handler) stream(ctx context.Context, w http.ResponseWriter, q query, lastID string) {
	keepAlive, stop := h.Clock.Ticker(keepAliveInterval)
	defer stop()
	for connected := send(w, ": egressfleet\n\n"); connected; {
		changed := h.View.Changed()
		// While the list is unavailable nothing is sent, so the client keeps its last one. Each pass
		// counts as a use of the selected Pools.
		if list, err := h.list(q, nil); err == nil && list.ETag != lastID {
			lastID = list.ETag
			// The body ends in a newline, so one more terminates the event.
			if !send(w, fmt.Sprintf("event: discovery\nid: %s\ndata: %s\n", list.ETag, list.Body)) {
				return
			}
		}
		select {
		case <-changed:
		case <-keepAlive:
			connected = send(w, ": still here\n\n")
		case <-h.Shutdown:
			return
		case <-access.Of(ctx).Over():
			return
		case <-ctx.Done():
			return
		}
	}
}

// send writes and flushes text, and reports whether the client is still connected.
func send(w http.ResponseWriter, text string) bool {
	controller := http.NewResponseController(w)
	err := controller.SetWriteDeadline(time.Now().Add(eventWriteTimeout))
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		return false
	}
	_, err = io.WriteString(w, text)
	return err == nil && controller.Flush() == nil
}
