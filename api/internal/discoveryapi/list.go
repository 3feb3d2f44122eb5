package discoveryapi

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/internal/discovery"
)

// GetDiscovery lists the usable proxies. With wait and a matching If-None-Match it long-polls.
func (h *Handler) GetDiscovery(
	ctx context.Context, r openapi.GetDiscoveryRequestObject,
) (openapi.GetDiscoveryResponseObject, error) {
	p := r.Params
	key := queryKey{
		filters: filters{p.Namespace, p.Pool, p.Provider, p.Region, p.Zone, p.Labels, string(p.Healthy), p.For},
		limit:   p.Limit, shuffle: p.Shuffle,
	}
	if p.Format != nil {
		key.format = discovery.Format(*p.Format)
		if key.format == "" {
			return nil, request.NotOneOf("format", "", discovery.Formats())
		}
	}
	q, err := h.parseQuery(ctx, key, discovery.Formats()...)
	if err != nil {
		return nil, err
	}
	wait, err := request.ParseWait(p.Wait)
	if err != nil {
		return nil, err
	}
	return h.listOrWait(ctx, q, p.IfNoneMatch, wait)
}

// listOrWait spends wait on the start of a named Pool first, and the rest on a long poll.
func (h *Handler) listOrWait(
	ctx context.Context, q query, ifNoneMatch *string, wait time.Duration,
) (listResponse, error) {
	began, startTimeout := h.Clock.Now(), h.StartTimeout
	if q.pool != "" {
		startTimeout = max(startTimeout, wait)
	}
	if err := h.awaitStart(ctx, q, startTimeout); err != nil {
		return listResponse{}, err
	}
	resp, err := h.list(q, ifNoneMatch)
	if left := wait - h.Clock.Now().Sub(began); err == nil && resp.notModified && wait > 0 && left > 0 {
		return h.longPoll(ctx, q, ifNoneMatch, left)
	}
	return resp, err
}

func (h *Handler) list(q query, ifNoneMatch *string) (listResponse, error) {
	state, err := h.currentFor(q)
	if err != nil {
		return listResponse{}, err
	}
	render := func() (discovery.Document, error) { return q.render(state) }
	// The age, the bans and a shuffled order all vary within one snapshot.
	if !state.Stale && q.site == "" && !q.shuffle {
		render = h.documents.wrap(state.Seq, q.queryKey, render)
	}
	document, err := render()
	return listResponse{document, state.Age, ifNoneMatch != nil && etagMatches(*ifNoneMatch, document.ETag)}, err
}

// longPoll returns when the list no longer matches ifNoneMatch, or when the wait ends.
func (h *Handler) longPoll(
	ctx context.Context, q query, ifNoneMatch *string, wait time.Duration,
) (listResponse, error) {
	release, err := h.Slots.Acquire(ctx)
	if err != nil {
		return listResponse{}, err
	}
	defer release()
	var resp listResponse
	waitErr := h.await(ctx, wait, func() bool {
		resp, err = h.list(q, ifNoneMatch)
		return err != nil || !resp.notModified
	})
	return resp, cmp.Or(waitErr, err)
}

// etagMatches uses the weak comparison that RFC 9110 requires for If-None-Match.
func etagMatches(ifNoneMatch, etag string) bool {
	for tag := range strings.SplitSeq(ifNoneMatch, ",") {
		tag = strings.TrimSpace(tag)
		if tag == "*" || strings.TrimPrefix(tag, "W/") == strings.TrimPrefix(etag, "W/") {
			return true
		}
	}
	return false
}

type listResponse struct {
	discovery.Document
	age         time.Duration
	notModified bool
}

func (r listResponse) VisitGetDiscoveryResponse(w http.ResponseWriter) error {
	w.Header().Set("ETag", r.ETag)
	w.Header().Set(echo.HeaderCacheControl, "private, no-cache")
	if r.notModified {
		setAge(w, r.age)
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	w.Header().Set(echo.HeaderContentLength, strconv.Itoa(len(r.Body)))
	writeHeader(w, r.ContentType, r.age)
	_, err := w.Write(r.Body)
	return err
}
