package gateway

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
)

// maxReplayBytes is the largest body that is kept so that its request can be repeated.
const maxReplayBytes = 64 << 10

var errRequestBody = badRequest("the request body is incomplete or malformed")

// requestBody supplies a plain request's body to each attempt.
type requestBody struct {
	// kept is set if every attempt can have the whole body. The request may then be repeated after an
	// attempt that did not reach the site.
	kept bool
	// replayable is set if it may be repeated after any attempt (RFC 9110, section 9.2.2).
	replayable bool
	failed     atomic.Bool // reading from the client failed, which is no upstream's fault

	mu     sync.Mutex // a failed attempt may still be reading when the next one starts
	stream io.Reader  // nil without a body
	read   []byte     // from stream so far, if kept
}

func newRequestBody(req *http.Request) *requestBody {
	b := &requestBody{kept: true}
	if req.ContentLength != 0 {
		b.stream = req.Body
		b.kept = req.ContentLength > 0 && req.ContentLength <= maxReplayBytes && req.Header.Get("Expect") == ""
	}
	b.replayable = b.kept && slices.Contains([]string{
		http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete,
	}, req.Method)
	return b
}

// open returns the body for one attempt, or nil if there is none. Closing it has no effect,
// because the transport closes a body even if it cannot connect.
func (b *requestBody) open() io.ReadCloser {
	if b.stream == nil {
		return nil
	}
	return io.NopCloser(&bodyReader{body: b})
}

// bodyReader reads what earlier attempts have read, and then from the client.
type bodyReader struct {
	body   *requestBody
	offset int
}

func (r *bodyReader) Read(p []byte) (n int, err error) {
	b := r.body
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.offset < len(b.read) {
		n = copy(p, b.read[r.offset:])
	} else if n, err = b.stream.Read(p); b.kept {
		b.read = append(b.read, p[:n]...)
	}
	r.offset += n
	if err != nil && !errors.Is(err, io.EOF) {
		b.failed.Store(true)
	}
	return n, err
}
