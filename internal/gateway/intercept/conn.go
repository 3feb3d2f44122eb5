package intercept

import (
	"bytes"
	"io"
	"net/http"
	"slices"

	"golang.org/x/net/http/httpguts"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// firstReadSize holds a typical request head or ClientHello.
const firstReadSize = 2 << 10

var (
	errNotHTTP = proxyerr.BadRequest("the tunnel does not carry HTTP")
	// errNoRequest has the status that HTTP clients expect on a connection that they opened in advance.
	errNoRequest = &proxyerr.Error{
		Status: http.StatusRequestTimeout, Result: proxyerr.ResultCanceled, Kind: "http_request_error",
		Details: "the tunnel carried no HTTP request within gateway.headerTimeout",
	}
	errNoRequestOfRun = &proxyerr.Error{
		Status: errNoRequest.Status, Result: errNoRequest.Result, Kind: errNoRequest.Kind,
		Details: "the tunnel carried no HTTP request within gateway.idleTimeout, or until its place was needed",
	}
)

// tunnelConn is the inside of an intercepted tunnel, or of the TLS in it.
type tunnelConn struct {
	relay.PrefixedConn
	tunnel *Tunnel
	// isHTTP1 makes any data end the connection's idle time. HTTP/2 also sends frames while it is idle.
	isHTTP1 bool
}

func (c *tunnelConn) Read(p []byte) (int, error) {
	n, err := c.PrefixedConn.Read(p)
	if n > 0 && c.isHTTP1 {
		c.tunnel.Client.SetIdle(false)
	}
	return n, err
}

// readMore adds at least one byte to pending.
func (c *tunnelConn) readMore() error {
	c.Pending = slices.Grow(c.Pending, firstReadSize)
	n, err := io.ReadAtLeast(c.Conn, c.Pending[len(c.Pending):cap(c.Pending)], 1)
	c.Pending = c.Pending[:len(c.Pending)+n]
	return err
}

// expectRequest reads ahead until it is clear whether c starts with an HTTP/1 request line. The HTTP server would
// answer other protocols with a bare 400, and only after a line break. It gets to refuse a line over limit.
func (c *tunnelConn) expectRequest(limit int) *proxyerr.Error {
	for len(c.Pending) <= limit {
		line, _, complete := bytes.Cut(c.Pending, []byte("\n"))
		if !mayBeRequestLine(line, complete) {
			return errNotHTTP.WithHint(c.tunnel.otherProtocolsAdvice())
		}
		if complete {
			break
		}
		if err := c.readMore(); err != nil {
			return c.tunnel.readError(err)
		}
	}
	c.isHTTP1 = true
	return nil
}

// mayBeRequestLine reports whether line is a method, a target and an HTTP/1 version (RFC 9112, section 3),
// or can still become that.
func mayBeRequestLine(line []byte, complete bool) bool {
	method, _, _ := bytes.Cut(line, []byte(" "))
	if bytes.ContainsFunc(method, func(r rune) bool { return !httpguts.IsTokenRune(r) }) {
		return false
	}
	return !complete || bytes.HasPrefix(line[bytes.LastIndexByte(line, ' ')+1:], []byte("HTTP/1."))
}

func (t *Tunnel) readError(err error) *proxyerr.Error {
	switch {
	case !proxyerr.IsTimeout(err):
		return proxyerr.ErrCanceled
	case t.isOfRun():
		return errNoRequestOfRun.WithHint(t.otherProtocolsAdvice())
	default:
		return errNoRequest.WithHint(t.otherProtocolsAdvice())
	}
}
