package server

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/egressfleet/egressfleet/api/access"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

// proxyResponse is the response of every operation that returns one proxy.
type proxyResponse struct {
	status   int
	proxy    v1.Proxy
	location string // set on 201
}

func (r proxyResponse) write(w http.ResponseWriter) error {
	header := w.Header()
	if r.location != "" {
		header.Set(echo.HeaderLocation, r.location)
	}
	if r.status == http.StatusNoContent {
		w.WriteHeader(r.status)
		return nil
	}
	header.Set("ETag", etagOf(r.proxy))
	header.Set(echo.HeaderContentType, echo.MIMEApplicationJSON)
	w.WriteHeader(r.status)
	return json.NewEncoder(w).Encode(redacted(r.proxy))
}

// These methods implement the generated response interfaces.

func (r proxyResponse) VisitGetProxyResponse(w http.ResponseWriter) error     { return r.write(w) }
func (r proxyResponse) VisitApplyProxyResponse(w http.ResponseWriter) error   { return r.write(w) }
func (r proxyResponse) VisitDeleteProxyResponse(w http.ResponseWriter) error  { return r.write(w) }
func (r proxyResponse) VisitReplaceProxyResponse(w http.ResponseWriter) error { return r.write(w) }
func (r proxyResponse) VisitRetryProxyResponse(w http.ResponseWriter) error   { return r.write(w) }
func (r proxyResponse) VisitHoldProxyResponse(w http.ResponseWriter) error    { return r.write(w) }
func (r proxyResponse) VisitResumeProxyResponse(w http.ResponseWriter) error  { return r.write(w) }

// etagOf identifies the spec and labels of a Proxy, not its status.
func etagOf(p v1.Proxy) string { return strconv.Quote(strconv.FormatInt(p.Metadata.Generation, 10)) }

var generationTag = regexp.MustCompile(`^"([1-9][0-9]{0,17})"$`)

// parseIfMatch returns the generation in an If-Match header, or 0 if there is no header.
func parseIfMatch(tag *string) (generation int64, err error) {
	if tag == nil {
		return 0, nil
	}
	match := generationTag.FindStringSubmatch(*tag)
	if match == nil {
		return 0, &v1.FieldError{
			Field: IfMatch, Value: *tag, Problem: `is not the ETag of one Proxy, its generation in quotes: "3"`,
		}
	}
	return strconv.ParseInt(match[1], 10, 64)
}

// notFoundAsPrecondition turns a 404 into a 412 if the request had If-Match.
func notFoundAsPrecondition(req fleet.Request, err error) error {
	if req.IfGeneration > 0 && errors.Is(err, fleet.ErrNotFound) {
		return &problem{kind: preconditionFailed, detail: IfMatch + ": the proxy does not exist"}
	}
	return err
}

// PollInterval is how often a write with ?wait= reads its proxy.
const PollInterval = 500 * time.Millisecond

// awaitSettled implements ?wait=. It returns when the proxy is settled or gone (204), or the
// wait ends. The write has already succeeded, so running out of time or of wait slots returns
// the current state instead of an error.
func (h handlers) awaitSettled(ctx context.Context, waitParam string, r proxyResponse) (proxyResponse, error) {
	timeout, err := waitOf(waitParam)
	if err != nil || timeout == 0 {
		return r, err
	}
	release, full := h.waits.take(ctx)
	if full != nil {
		return r, nil
	}
	defer release()
	deadline, stop := h.snapshot.clock.Ticker(timeout)
	defer stop()
	ticks, stopTicks := h.snapshot.clock.Ticker(PollInterval)
	defer stopTicks()
	for !h.poll(ctx, &r) {
		select {
		case <-ticks:
		case <-deadline:
			return r, nil
		case <-access.Of(ctx).Over():
			return r, nil
		case <-h.snapshot.ending:
			return r, nil
		case <-ctx.Done():
			return r, nil
		}
	}
	return r, nil
}

// poll updates a response from primary storage and reports whether the wait is over. It reads
// through the view, so discovery is never behind the response.
func (h handlers) poll(ctx context.Context, r *proxyResponse) (done bool) {
	p, err := h.snapshot.overlay.read(ctx, proxyKeyOf(&r.proxy), nil)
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
