package relay

import (
	"io"
	"maps"
	"net/http"
	"sync"
)

// maxFrameData limits HTTP/2 DATA frames to half a TLS record. net/http keeps a buffer the size
// of a connection's largest frame for as long as the connection is open.
const maxFrameData = 8 << 10

// download is the http.ResponseWriter that ReverseProxy writes to.
type download struct {
	exchange *exchange
	header   http.Header
	res      *http.Response // the final response, once accepted
	body     io.Writer
	raw      *rawResponse // set if the response bypasses the HTTP server

	mu                 sync.Mutex // orders the response heads
	continued, started bool
}

func (d *download) Header() http.Header { return d.header }

// inform sends a 1xx response, which HTTP/1.0 clients must not get (RFC 9110, section 15.2).
func (d *download) inform(code int, header http.Header) {
	d.mu.Lock()
	defer d.mu.Unlock()
	x := d.exchange
	if d.started || !x.r.ProtoAtLeast(1, 1) || (code == http.StatusContinue && d.continued) {
		return
	}
	d.continued = d.continued || code == http.StatusContinue
	h := x.w.Header()
	final := maps.Clone(h) // set by the Forwarder's caller
	clear(h)
	maps.Copy(h, header)
	x.w.WriteHeader(code)
	clear(h)
	maps.Copy(h, final)
}

func (d *download) WriteHeader(code int) {
	x := d.exchange
	if code < http.StatusOK {
		x.idle.touch()
		d.inform(code, d.header)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.started = true
	h := x.responseHeader(d.header)
	if d.res.ProtoAtLeast(2, 0) && !x.isHTTP2() && len(d.res.Trailer) > 0 && x.r.Method != http.MethodHead {
		h.Del("Content-Length") // in HTTP/1.1, only chunks can be followed by trailers
		d.res.ContentLength = -1
	}
	switch {
	case x.isHTTP2(): // has no reason phrase, and can drop a request body without closing the connection
		if code == http.StatusNoContent {
			h.Del("Content-Length") // a wrong one is an error in HTTP/2
		}
	case !x.upload.complete.Load():
		h.Set("Connection", "close") // the rest of the request may never be read
	case reasonPhrase(d.res) != http.StatusText(code) || http.StatusText(code) == "":
		d.raw = startRawResponse(x, d.res, h)
		if d.raw != nil {
			d.body = d.raw.body
			return
		}
	}
	preserveResponse(h, code)
	x.w.WriteHeader(code)
}

// responseHeader adds the site's headers to those set by the Forwarder's caller.
func (x *exchange) responseHeader(site http.Header) http.Header {
	h := x.w.Header()
	for name, values := range site {
		h[name] = append(h[name], values...)
	}
	return h
}

func (d *download) Write(p []byte) (written int, err error) {
	limit := len(p)
	if d.exchange.isHTTP2() {
		limit = maxFrameData
	}
	for written < len(p) && err == nil {
		var n int
		n, err = d.body.Write(p[written:min(written+limit, len(p))])
		d.exchange.progress(0, int64(n))
		written += n
	}
	return written, err
}

// FlushError is called by http.ResponseController.
func (d *download) FlushError() error {
	if d.raw != nil {
		return d.raw.out.Flush()
	}
	return d.exchange.control.Flush()
}

// finish ends the response so that the client can tell whether it was cut off.
func (d *download) finish(cut bool) {
	if !d.started {
		return
	}
	if d.raw != nil {
		d.raw.finish(cut)
		return
	}
	x := d.exchange
	unknownLength := d.res.ContentLength < 0
	if cut || unknownLength {
		_ = d.FlushError() // or the server would drop the last bytes, or make up a length
	}
	if cut && unknownLength && !x.r.ProtoAtLeast(1, 1) {
		// Without chunks, a normal close marks the end of the body.
		if conn, _, err := Hijack(x.w); err == nil {
			Reset(conn)
		}
	}
	for name, values := range d.res.Trailer {
		x.w.Header().Del(name) // a header of that name would be repeated as a trailer
		x.w.Header()[http.TrailerPrefix+name] = values
	}
}
