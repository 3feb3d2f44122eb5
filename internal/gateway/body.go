package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// maxReplayBytes is how much of a body any request may keep, so that it can be repeated.
const maxReplayBytes = 64 << 10

var (
	errRequestBody = proxyerr.BadRequest("the request body is incomplete or malformed")
	errBodyNotKept = &proxyerr.Error{
		Status: http.StatusServiceUnavailable, Result: proxyerr.ResultTargetError, Kind: "connection_terminated",
		Details: "the site did not process the request, whose body is too large for the gateway to repeat; send it again",
	}
)

// requestBody supplies a plain request's body to each attempt.
//
// The small body of an idempotent request is read in advance. Any other is streamed, because the site may respond
// before its end. What has been read of it can be kept, in case the site declares the request unprocessed.
type requestBody struct {
	replayable bool // the request may be sent again, even if the site has processed it
	req        *http.Request
	ticket     *admission.Ticket
	transport  *upstream.Transport
	keeping    atomic.Bool // what is read should be kept
	answered   atomic.Bool // the response has begun, so a client that closes has not given up
	failed     atomic.Bool // reading from the client failed, which is no upstream's fault
	// endedAt is when the latest attempt has read the last byte. It is nil until then.
	endedAt atomic.Pointer[time.Time]

	mu    sync.Mutex // held during a read, which can outlive its attempt
	kept  []byte
	limit int   // of kept
	read  int64 // from the client; more than len(kept) if something is lost
	ended bool
}

func newRequestBody(req *http.Request, ticket *admission.Ticket, t *upstream.Transport) (*requestBody, error) {
	idempotent := slices.Contains([]string{ // RFC 9110, section 9.2.2
		http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete,
	}, req.Method)
	b := &requestBody{req: req, ticket: ticket, transport: t, limit: maxReplayBytes}
	switch {
	case req.ContentLength == 0:
		b.replayable = idempotent
		return b, nil
	case !idempotent, req.ContentLength < 0, req.ContentLength > maxReplayBytes, req.Header.Get("Expect") != "":
		return b, nil
	}
	whole, err := io.ReadAll(req.Body)
	if err != nil {
		return nil, errRequestBody
	}
	b.replayable = true
	b.kept = whole
	b.read = int64(len(whole))
	b.ended = true
	return b, nil
}

// open returns the body for one attempt, or nil if there is none.
func (b *requestBody) open() io.ReadCloser {
	if b.req.ContentLength == 0 {
		return nil
	}
	b.endedAt.Store(nil)
	return io.NopCloser(&attemptBody{body: b})
}

// sentAt returns when the latest attempt has sent its whole request, given when it sent the head. It reports false if
// the body is still on its way.
func (b *requestBody) sentAt(head time.Time) (_ time.Time, isWhole bool) {
	if b.req.ContentLength == 0 {
		return head, true
	}
	end := b.endedAt.Load()
	if end == nil {
		return time.Time{}, false
	}
	return *end, true
}

// canRestart reports whether another attempt would get the whole body.
func (b *requestBody) canRestart() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.read == int64(len(b.kept))
}

func (b *requestBody) readAt(p []byte, offset int64) (n int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case offset < int64(len(b.kept)):
		n = copy(p, b.kept[offset:])
	case offset < b.read:
		return 0, errBodyNotKept
	case !b.ended:
		n, err = b.readFromClient(p)
	}
	if b.ended && offset+int64(n) == b.read {
		b.endedAt.CompareAndSwap(nil, new(time.Now()))
		return n, io.EOF
	}
	return n, err
}

func (b *requestBody) readFromClient(p []byte) (int, error) {
	n, err := b.req.Body.Read(p)
	ended := errors.Is(err, io.EOF)
	// A client's close is queued behind its data, so after a large upload it shows only now. Without the last
	// piece, the site does not get a complete request.
	if ended && !b.answered.Load() && b.ticket.ClientLeft() {
		b.ticket.Cancel()
		return 0, context.Canceled
	}
	if err != nil && !ended {
		b.failed.Store(true)
	}
	b.keep(p[:n])
	b.read += int64(n)
	b.ended = ended
	return n, err
}

// keep appends piece to b.kept. A body that outgrows b.limit cannot be repeated, so b.kept is then freed.
func (b *requestBody) keep(piece []byte) {
	if !b.keeping.Load() || b.read > int64(len(b.kept)) {
		return
	}
	size := len(b.kept) + len(piece)
	if size > b.limit && b.limit == maxReplayBytes {
		b.limit += b.transport.ReserveBuffer(b.req.Context())
	}
	if size > b.limit {
		b.kept = nil
		return
	}
	b.kept = append(b.kept, piece...)
}

// attemptBody reads a requestBody from its start.
type attemptBody struct {
	body   *requestBody
	offset int64
}

func (a *attemptBody) Read(p []byte) (int, error) {
	n, err := a.body.readAt(p, a.offset)
	a.offset += int64(n)
	return n, err
}
