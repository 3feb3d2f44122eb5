package relay

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/http1/h1server"
)

const (
	// MaxFrameSize is the largest HTTP/2 frame that a peer may send. net/http keeps a buffer of that size for
	// each connection, and would allow 1 MiB.
	MaxFrameSize = 16 << 10
	// maxFrameData limits HTTP/2 DATA frames to half a TLS record. net/http keeps a buffer the size
	// of a connection's largest frame for as long as the connection is open.
	maxFrameData = 8 << 10
	// gatherTime is how long the start of a response waits for the rest, so that a short one leaves in one write.
	gatherTime = time.Millisecond
)

// download passes on a final response. If that is cut off, it panics with http.ErrAbortHandler, so that the client
// does not take it for a complete one.
func (x *exchange) download(res *http.Response) {
	x.writeHead(res)
	if !http1.HasBody(x.r.Method, res.StatusCode) {
		// The read only ends the exchange. In HTTP/2 it fails if the head has a length, as that of a 304 may.
		out := x.gather()
		defer out.stop()
		_, _ = res.Body.Read(make([]byte, 1))
		x.reportEnd(Whole, nil)
		return
	}
	end, err := x.copyBody(res)
	x.reportEnd(end, err)
	unknownLength := res.ContentLength < 0
	if err != nil || unknownLength {
		_ = x.control.Flush() // or the server would drop the last bytes, or make up a length
	}
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	x.setTrailer(res.Trailer)
}

func (x *exchange) setTrailer(trailer http.Header) {
	if x.isHTTP2() && len(trailer) > 0 {
		trailer = canonical(trailer)
		ToHTTP2(trailer)
	}
	for name, values := range trailer {
		if len(values) == 0 { // with an empty trailer, net/http never ends an HTTP/2 stream
			continue
		}
		x.w.Header().Del(name) // net/http would repeat a header of that name as a trailer
		x.w.Header()[http.TrailerPrefix+name] = values
	}
}

func (x *exchange) writeHead(res *http.Response) {
	h := x.responseHeader(res.Header)
	for _, name := range []string{"Date", "Content-Type", "Content-Length"} {
		if _, ok := h[name]; !ok {
			h[name] = nil // keeps the server from adding it
		}
	}
	if x.isHTTP2() && res.StatusCode == http.StatusNoContent {
		h.Del("Content-Length") // a wrong one is an error in HTTP/2
	}
	if !x.isHTTP2() && len(res.Trailer) > 0 && x.r.Method != http.MethodHead {
		h.Del("Content-Length") // in HTTP/1.1, only chunks can be followed by trailers
		res.ContentLength = -1
	}
	if w, hasReasons := x.w.(h1server.StatusWriter); hasReasons {
		w.WriteStatus(res.StatusCode, res.Status)
	} else {
		x.w.WriteHeader(res.StatusCode)
	}
}

// responseHeader adds the site's headers to those set by the Forwarder's caller.
func (x *exchange) responseHeader(site http.Header) http.Header {
	h := x.w.Header()
	for name, values := range site {
		if own := h[name]; len(own) > 0 {
			values = slices.Concat(own, values)
		}
		h[name] = values
	}
	return h
}

// copyBody sends each piece as it arrives, once gatherTime has passed. It leaves the last piece to the server, which
// sends it after the handler has returned, so that the client's next request does not find this one still counted.
func (x *exchange) copyBody(res *http.Response) (End, error) {
	pool := buffers
	if isIntercepted(x.r) {
		pool = recordBuffers
	}
	buffer := pool.get()
	defer pool.put(buffer)
	out := x.gather()
	defer out.stop()

	var copied int64
	for {
		start := time.Now()
		n, readErr := res.Body.Read(*buffer)
		copied += int64(n)
		isLast := readErr != nil || (copied == res.ContentLength && x.upload.complete.Load())
		if err := out.write((*buffer)[:n], isLast); err != nil {
			return endAfterClientLeft(res, 0), err
		}
		switch {
		case readErr == nil:
		case errors.Is(readErr, io.EOF):
			return Whole, nil
		case x.r.Context().Err() == nil:
			return Broken, readErr
		case copied == res.ContentLength: // the client has all of it, and has closed before the end was read
			return Whole, readErr
		default:
			return endAfterClientLeft(res, time.Since(start)), readErr
		}
	}
}

// gatherer leaves the start of a response in the server's buffer for gatherTime. After that it flushes each write.
type gatherer struct {
	*exchange
	timer *time.Timer

	mu         sync.Mutex // keeps the timer's flush apart from writes
	hasExpired bool       // gatherTime has passed
	isComplete bool       // the last piece has been written, and the server will send it
}

func (x *exchange) gather() *gatherer {
	g := &gatherer{exchange: x}
	g.timer = time.AfterFunc(gatherTime, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.hasExpired = true
		if !g.isComplete {
			_ = x.control.Flush()
		}
	})
	return g
}

func (g *gatherer) write(p []byte, isLast bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isComplete = isLast
	if err := g.exchange.write(p); err != nil {
		return err
	}
	if isLast || !g.hasExpired {
		return nil
	}
	return g.control.Flush()
}

// stop returns once the timer can no longer flush.
func (g *gatherer) stop() {
	g.timer.Stop()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isComplete = true
}

func (x *exchange) write(p []byte) error {
	limit := bufferSize
	if x.isHTTP2() {
		limit = maxFrameData
	}
	for piece := range slices.Chunk(p, limit) {
		n, err := x.w.Write(piece)
		x.progress(0, int64(n))
		if err != nil {
			return err
		}
	}
	return nil
}
