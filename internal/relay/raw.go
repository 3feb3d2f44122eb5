package relay

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// rawResponse writes a response to a hijacked connection and closes it. That is the only way to
// pass on a reason phrase such as "403 Crawler Blocked", because the HTTP server writes its own.
type rawResponse struct {
	res     *http.Response
	conn    net.Conn
	out     *bufio.Writer
	body    io.Writer
	chunked bool
}

// startRawResponse returns nil if the connection cannot be hijacked.
func startRawResponse(x *exchange, res *http.Response, h http.Header) *rawResponse {
	conn, rw, err := x.control.Hijack()
	if err != nil {
		return nil
	}
	go func() { // the server no longer notices a client that leaves
		_, _ = io.Copy(io.Discard, conn)
		x.cancel(nil)
	}()
	r := &rawResponse{res: res, conn: conn, out: rw.Writer, body: rw.Writer}
	if res.ContentLength < 0 && x.r.ProtoAtLeast(1, 1) && x.r.Method != http.MethodHead {
		r.chunked = true
		r.body = httputil.NewChunkedWriter(r.out)
		h.Set("Transfer-Encoding", "chunked")
	}
	h.Set("Connection", "close")
	writeHead(r.out, res, h)
	return r
}

func (r *rawResponse) finish(cut bool) {
	if r.chunked && !cut {
		_, _ = r.out.WriteString("0\r\n")
		writeFields(r.out, r.res.Trailer)
	}
	if r.out.Flush() != nil || (cut && !r.chunked && r.res.ContentLength < 0) {
		Reset(r.conn)
		return
	}
	_ = r.conn.Close()
}

// reasonPhrase returns the site's reason phrase, or the standard one if that is unusable.
func reasonPhrase(res *http.Response) string {
	code, reason, _ := strings.Cut(res.Status, " ")
	if code != strconv.Itoa(res.StatusCode) || !httpguts.ValidHeaderFieldValue(reason) {
		return http.StatusText(res.StatusCode)
	}
	return reason
}

// writeHead leaves errors for Flush to report.
func writeHead(w *bufio.Writer, res *http.Response, h http.Header) {
	_, _ = fmt.Fprintf(w, "HTTP/1.1 %d %s\r\n", res.StatusCode, reasonPhrase(res))
	writeFields(w, h)
}

func writeFields(w *bufio.Writer, h http.Header) {
	_ = h.Write(w)
	_, _ = w.WriteString("\r\n")
}
