package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// maxReplayBytes is the largest body that is buffered so that its request can be repeated.
const maxReplayBytes = 64 << 10

var errRequestBody = proxyerr.BadRequest("the request body is incomplete or malformed")

// requestBody supplies a plain request's body to each attempt.
type requestBody struct {
	replayable bool // the request may be sent more than once
	buffered   []byte
	stream     io.Reader
	ticket     *admission.Ticket
	failed     atomic.Bool // reading from the client failed, which is no upstream's fault
}

// newRequestBody buffers the small body of an idempotent request (RFC 9110, section 9.2.2).
func newRequestBody(req *http.Request, ticket *admission.Ticket) (*requestBody, error) {
	idempotent := slices.Contains([]string{
		http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete,
	}, req.Method)
	switch {
	case req.ContentLength == 0:
		return &requestBody{replayable: idempotent}, nil
	case !idempotent, req.ContentLength < 0, req.ContentLength > maxReplayBytes, req.Header.Get("Expect") != "":
		return &requestBody{stream: req.Body, ticket: ticket}, nil
	}
	buffered, err := io.ReadAll(req.Body)
	if err != nil {
		return nil, errRequestBody
	}
	return &requestBody{replayable: true, buffered: buffered}, nil
}

// open returns the body for one attempt, or nil if there is none. Closing it has no effect,
// because the transport closes a body even if it cannot connect.
func (b *requestBody) open() io.ReadCloser {
	switch {
	case b.stream != nil:
		return io.NopCloser(b)
	case b.buffered != nil:
		return io.NopCloser(bytes.NewReader(b.buffered))
	default:
		return nil
	}
}

func (b *requestBody) Read(p []byte) (int, error) {
	n, err := b.stream.Read(p)
	// A client's close is queued behind its data, so after a large upload it shows only now. Without the last
	// piece, the site does not get a complete request.
	if errors.Is(err, io.EOF) && b.ticket.ClientLeft() {
		b.ticket.Cancel()
		return 0, context.Canceled
	}
	if err != nil && !errors.Is(err, io.EOF) {
		b.failed.Store(true)
	}
	return n, err
}
