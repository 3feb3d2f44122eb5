package h1server

import (
	"bufio"
	"cmp"
	"io"
	"maps"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// maxHeldBody is how much of a body is held back, so that a short response gets a length.
const maxHeldBody = 2 << 10

// responseBuffers hold a whole TLS record. A connection borrows one for each response, and has a smaller one for
// anything else.
var responseBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 16<<10) }}

// StatusWriter is the http.ResponseWriter of this package.
type StatusWriter interface {
	// WriteStatus is WriteHeader for a final response with a status such as "403 Crawler Blocked".
	WriteStatus(code int, status string)
}

// response implements http.ResponseWriter, and the methods that http.ResponseController calls.
type response struct {
	conn        *conn
	req         *http.Request
	requestBody requestBody
	header      http.Header

	// mu orders the 100 Continue of a goroutine that reads the request with the handler's own heads.
	mu        sync.Mutex
	continued bool
	code      int // 0 until the final response

	status string
	head   http.Header // the header at the time of WriteHeader
	held   []byte
	out    *bufio.Writer // borrowed from when the head is written
	body   io.Writer     // nil until the head has been written
	isLast bool          // on its connection

	handlerDone bool
}

// newResponse also replaces the body of req.
func newResponse(c *conn, req *http.Request) *response {
	w := &response{conn: c, req: req, header: http.Header{}}
	w.requestBody = requestBody{ReadCloser: req.Body, response: w, needsContinue: http1.ExpectsContinue(req)}
	if req.ContentLength == 0 {
		w.requestBody.end()
	} else {
		req.Body = &w.requestBody
	}
	return w
}

func standardStatus(code int) string { return strconv.Itoa(code) + " " + http.StatusText(code) }

func (w *response) Header() http.Header { return w.header }

func (w *response) WriteHeader(code int) {
	if code < http.StatusOK {
		w.inform(code, maps.Clone(w.header))
	} else {
		w.WriteStatus(code, standardStatus(code))
	}
}

// inform sends an interim response, which HTTP/1.0 clients must not get (RFC 9110, section 15.2).
func (w *response) inform(code int, h http.Header) {
	w.mu.Lock()
	defer w.mu.Unlock()
	repeatsContinue := code == http.StatusContinue && w.continued
	if w.code != 0 || repeatsContinue || http1.IsHTTP10(w.req) {
		return
	}
	w.continued = w.continued || code == http.StatusContinue
	http1.WriteResponseHead(w.conn.rw.Writer, w.req, standardStatus(code), h)
	_ = w.conn.rw.Flush()
}

func (w *response) WriteStatus(code int, status string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.code == 0 {
		w.code = code
		w.status = status
		w.head = maps.Clone(w.header)
	}
}

func (w *response) Write(p []byte) (int, error) {
	if w.conn.hijacked {
		return 0, http.ErrHijacked
	}
	w.WriteStatus(http.StatusOK, "200 OK")
	if w.body == nil && !w.hasFraming() && len(w.held)+len(p) <= maxHeldBody {
		w.held = append(w.held, p...)
		return len(p), nil
	}
	w.start()
	return w.body.Write(p)
}

// hasFraming reports whether the handler has announced a length or chunks.
func (w *response) hasFraming() bool {
	return len(w.head["Content-Length"])+len(w.head["Transfer-Encoding"]) > 0
}

// start writes the head and the held part of the body, unless it has already.
func (w *response) start() {
	if w.body != nil {
		return
	}
	w.WriteStatus(http.StatusOK, "200 OK")
	w.out, _ = responseBuffers.Get().(*bufio.Writer)
	w.out.Reset(w.conn.client)
	h, out := w.head, w.out
	isHTTP10 := http1.IsHTTP10(w.req)
	w.isLast = w.req.Close || http1.AsksToClose(h, false) || w.conn.server.stopping.Load() || w.abandonsRequest()
	length, err := http1.Length(h)
	if err != nil {
		length = -1
		h.Del("Content-Length")
	}
	if isHTTP10 {
		h.Del("Transfer-Encoding")
	}
	switch {
	case !http1.HasBody(w.req.Method, w.code):
		w.body = io.Discard
	case length < 0 && isHTTP10: // the close marks the end
		w.body = out
		w.isLast = true
	default:
		http1.SetFraming(h, length)
		w.body = http1.NewBodyWriter(out, length)
	}

	if w.isLast {
		h.Set("Connection", "close")
	} else if isHTTP10 {
		h.Set("Connection", "keep-alive")
	}
	if _, decided := h["Date"]; !decided {
		h.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	}
	http1.WriteResponseHead(out, w.req, w.status, h)
	_, _ = w.body.Write(w.held) // out keeps its error
}

// abandonsRequest reports whether the rest of the request's body is not wanted. As long as it may be, the client must
// not be told of a close, or curl would stop sending.
func (w *response) abandonsRequest() bool {
	if w.requestBody.complete.Load() {
		return false
	}
	neverAsked := http1.ExpectsContinue(w.req) && !w.continued
	return w.handlerDone || neverAsked || w.code >= http.StatusBadRequest
}

// finish completes the response after the handler has returned. It fails if the client has not been sent all of it.
func (w *response) finish() error {
	w.handlerDone = true
	w.WriteStatus(http.StatusOK, "200 OK")
	trailer := http.Header{}
	for key, values := range w.header {
		if name, isTrailer := strings.CutPrefix(key, http.TrailerPrefix); isTrailer {
			trailer[name] = values
		}
	}
	isAllHeld := w.body == nil && !w.hasFraming() && len(trailer) == 0
	knowsLength := len(w.held) > 0 || http1.HasBody(w.req.Method, w.code) // a handler may write no body for HEAD
	if isAllHeld && knowsLength {
		http1.SetFraming(w.head, int64(len(w.held)))
	}
	w.start()
	var tooShort error
	if framed, ok := w.body.(*http1.BodyWriter); ok {
		tooShort = framed.End(trailer)
	}
	err := w.out.Flush()
	w.out.Reset(nil)
	responseBuffers.Put(w.out)
	w.out = nil
	w.body = io.Discard // a late Write must not reach the next user of the buffer
	return cmp.Or(err, tooShort)
}

// isCutOff reports whether a response that has not finished may have reached the client in part.
//
// A handler may fail after the last byte that it has announced, as if an HTTP/2 site never ends its stream. That
// response is whole, and a reset could destroy its end.
func (w *response) isCutOff() bool {
	if w.body == nil {
		return false
	}
	framed, isFramed := w.body.(*http1.BodyWriter)
	if !isFramed || !framed.IsComplete() {
		return true
	}
	return w.out.Flush() != nil
}

func (w *response) FlushError() error {
	if w.conn.hijacked {
		return http.ErrHijacked
	}
	w.start()
	if w.out == nil {
		return net.ErrClosed
	}
	return w.out.Flush()
}

func (w *response) SetReadDeadline(t time.Time) error  { return w.conn.socket.SetReadDeadline(t) }
func (w *response) SetWriteDeadline(t time.Time) error { return w.conn.socket.SetWriteDeadline(t) }

// Hijack implements http.Hijacker. The buffers may be used only until the handler returns.
func (w *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c := w.conn
	if c.hijacked {
		return nil, nil, http.ErrHijacked
	}
	c.hijacked = true
	c.client.stopWatching()
	c.server.untrack(c)
	_ = c.socket.SetDeadline(time.Time{})
	return c.socket, c.rw, nil
}
