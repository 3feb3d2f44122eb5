package gateway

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

	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
)

const (
	// proxyName identifies the gateway in the Proxy-Status header (RFC 9209).
	proxyName         = "egressfleet"
	defaultRetryAfter = 5 * time.Second
)

// proxyStatus names the exit that served a request.
func (m *member) proxyStatus() string {
	status := proxyName + "; next-hop=" + quote(m.name)
	if m.proxy != nil && m.proxy.Status.EgressIP != "" {
		status += "; exit-ip=" + quote(m.proxy.Status.EgressIP)
	}
	return status
}

// quote returns s as a structured field string, which is printable ASCII (RFC 9651, section 3.3.3).
func quote(s string) string {
	return strconv.Quote(strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s))
}

func (e *proxyError) header() http.Header {
	status := proxyName + "; error=" + e.kind
	if e.nextHop != "" {
		status += "; next-hop=" + quote(e.nextHop)
	}
	if e.received != 0 {
		status += "; received-status=" + strconv.Itoa(e.received)
	}
	h := http.Header{
		"Proxy-Status":           {status + "; details=" + quote(e.details)},
		"Content-Type":           {"text/plain; charset=utf-8"},
		"X-Content-Type-Options": {"nosniff"},
		"Cache-Control":          {"no-store"},
	}
	switch e.status {
	case http.StatusProxyAuthRequired:
		h.Set("Proxy-Authenticate", `Basic realm="egressfleet"`)
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		h.Set("Retry-After", strconv.Itoa(int(math.Ceil(cmp.Or(e.retryAfter, defaultRetryAfter).Seconds()))))
	}
	return h
}

// respond sends the error as the response to a plain request.
func (e *proxyError) respond(w http.ResponseWriter) {
	maps.Copy(w.Header(), e.header())
	w.WriteHeader(e.status)
	_, _ = io.WriteString(w, e.details+"\n") //nolint:gosec // sent as text/plain with nosniff
}

// replyConnect answers a CONNECT request with the exit m, or with e if it is not nil. An intercepted
// tunnel has no exit.
func replyConnect(w io.Writer, m *member, e *proxyError) error {
	if e == nil {
		status := proxyName
		if m != nil {
			status = m.proxyStatus()
		}
		_, err := io.WriteString(w, "HTTP/1.1 200 Connection established\r\nProxy-Status: "+status+"\r\n\r\n")
		return err
	}
	body := e.details + "\n"
	resp := http.Response{
		StatusCode: e.status, ProtoMajor: 1, ProtoMinor: 1, Header: e.header(), Close: true,
		Body: io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)),
	}
	buffer := bufio.NewWriter(w)
	_ = resp.Write(buffer) // Flush returns the same error
	return buffer.Flush()
}

// replySOCKS is replyConnect for SOCKS5, which cannot name the exit.
func replySOCKS(w io.Writer, _ *member, e *proxyError) error {
	reply := socks5.GeneralFailure
	switch {
	case e == nil:
		reply = socks5.Succeeded
	case e.result == resultForbidden, e.result == resultLimited:
		reply = socks5.NotAllowed
	case e.result == resultNoUpstream:
		reply = socks5.NetworkUnreachable
	case e.isTimeout():
		reply = socks5.TTLExpired
	case e.result == resultTargetError:
		reply = socks5.HostUnreachable
	}
	return socks5.WriteReply(w, reply)
}
