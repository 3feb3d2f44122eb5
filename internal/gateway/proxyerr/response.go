package proxyerr

import (
	"bufio"
	"cmp"
	"io"
	"maps"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	// ProxyName identifies the gateway in the Proxy-Status header (RFC 9209).
	ProxyName         = "egressfleet"
	defaultRetryAfter = 5 * time.Second
)

// Quote returns s as a structured field string, which is printable ASCII (RFC 9651, section 3.3.3).
func Quote(s string) string {
	return strconv.Quote(strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s))
}

func (e *Error) header() http.Header {
	status := ProxyName + "; error=" + e.Kind
	if e.NextHop != "" {
		status += "; next-hop=" + Quote(e.NextHop)
	}
	if e.Received != 0 {
		status += "; received-status=" + strconv.Itoa(e.Received)
	}
	if e.Paused {
		status += "; paused"
	}
	if e.Delayed {
		status += "; delayed"
	}
	if e.Signed {
		status += "; signed"
	}
	if e.Rule != "" && e.Status == http.StatusForbidden { // clients take it as final
		status += "; rule=" + string(e.Rule)
	}

	h := http.Header{
		"Proxy-Status":           {status + "; details=" + Quote(e.Details)},
		"Content-Type":           {"text/plain; charset=utf-8"},
		"X-Content-Type-Options": {"nosniff"},
		"Cache-Control":          {"no-store"},
	}
	switch e.Status {
	case http.StatusProxyAuthRequired:
		h.Set("Proxy-Authenticate", `Basic realm="egressfleet"`)
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		h.Set("Retry-After", strconv.Itoa(int(math.Ceil(cmp.Or(e.RetryAfter, defaultRetryAfter).Seconds()))))
	}
	return h
}

// Respond sends the error as the response to a plain request.
func (e *Error) Respond(w http.ResponseWriter) {
	e.RespondWithoutBody(w)
	_, _ = io.WriteString(w, e.Details+"\n")
}

// RespondWithoutBody leaves the explanation to the Proxy-Status header.
func (e *Error) RespondWithoutBody(w http.ResponseWriter) {
	maps.Copy(w.Header(), e.header())
	w.WriteHeader(e.Status)
}

// Send writes the error as the last response of a connection.
func (e *Error) Send(w io.Writer) error {
	body := e.Details + "\n"
	resp := http.Response{
		StatusCode: e.Status, ProtoMajor: 1, ProtoMinor: 1, Header: e.header(), Close: true,
		Body: io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)),
	}
	buffer := bufio.NewWriter(w)
	_ = resp.Write(buffer) // Flush returns the same error
	return buffer.Flush()
}
