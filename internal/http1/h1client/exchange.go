package h1client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// ErrNoResponse is wrapped by the error for a connection that ended before the first byte of a response.
var ErrNoResponse = errors.New("the connection closed without a response")

// Send sends req with the given target, and returns the final response. Interim ones go to the Got1xxResponse of
// the httptrace.ClientTrace in ctx. The caller must read or close the response's body, which after a 101 is a net.Conn.
//
// Unless req.ContentLength is 0, req.Body is read in the background and then closed. That can outlast the
// response, so such a request is the last on its connection.
func (c *Conn) Send(ctx context.Context, req *http.Request, target string) (*http.Response, error) {
	if err := c.endIdle(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoResponse, err)
	}
	x := &exchange{conn: c, req: req}
	x.ignoreContext = context.AfterFunc(ctx, func() { _ = c.fail(context.Cause(ctx)) })
	res, err := x.roundTrip(target, httptrace.ContextClientTrace(ctx))
	if err != nil {
		x.ignoreContext()
		return nil, err
	}
	if res.StatusCode == http.StatusSwitchingProtocols {
		x.ignoreContext()
		res.Body = &upgradedConn{Conn: c.socket, owner: c}
		return res, nil
	}
	x.res = res
	x.body = res.Body
	res.Body = x
	return res, nil
}

// exchange is one request and its response. It also serves as the response's Body.
type exchange struct {
	conn          *Conn
	req           *http.Request
	upload        *upload // nil without a body
	ignoreContext func() (inTime bool)

	res   *http.Response
	body  io.Reader
	ended atomic.Bool
	err   error // that Read has returned
}

func (x *exchange) roundTrip(target string, trace *httptrace.ClientTrace) (*http.Response, error) {
	c := x.conn
	if err := http1.WriteRequestHead(c.out, x.req, target); err != nil {
		return nil, c.fail(err)
	}
	_ = c.out.Flush() // if the server has closed, it may have sent the reason first
	if x.req.ContentLength != 0 {
		x.upload = startUpload(c, x.req)
	}

	if err := c.awaitFirstByte(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoResponse, c.fail(err))
	}
	var interim http1.InterimBudget
	for {
		res, err := http1.ReadResponse(c.in, x.req, &interim)
		if err != nil {
			return nil, c.fail(err)
		}
		isFinal := !http1.IsInterim(res.StatusCode)
		if !isFinal && trace != nil && trace.Got1xxResponse != nil {
			if err := trace.Got1xxResponse(res.StatusCode, textproto.MIMEHeader(res.Header)); err != nil {
				return nil, c.fail(err)
			}
		}
		if x.upload != nil && (isFinal || res.StatusCode == http.StatusContinue) {
			x.upload.answer(res.StatusCode < http.StatusMultipleChoices)
		}
		if isFinal {
			return res, nil
		}
	}
}

func (x *exchange) Read(p []byte) (int, error) {
	if x.err != nil {
		return 0, x.err
	}
	n, err := x.body.Read(p)
	switch {
	case err == nil:
	case !errors.Is(err, io.EOF):
		x.err = x.conn.fail(err)
	default:
		x.finish()
		x.err = io.EOF
	}
	return n, x.err
}

// finish frees or closes the connection after the whole response.
func (x *exchange) finish() {
	c := x.conn
	if x.upload != nil {
		c.beginIdle() // the upload may go on until either side closes
		return
	}
	if alreadyClosed := x.ended.Swap(true); alreadyClosed {
		return
	}
	inTime := x.ignoreContext()
	isLast := x.res.Close || http1.AsksToClose(x.req.Header, http1.IsHTTP10(x.req))
	if !inTime || isLast || c.in.Buffered() > 0 {
		_ = c.Close()
		return
	}
	c.beginIdle()
}

// Close closes the connection, unless it is ready for another request. It may be called during a Read.
func (x *exchange) Close() error {
	if alreadyEnded := x.ended.Swap(true); alreadyEnded {
		return nil
	}
	x.ignoreContext()
	return x.conn.Close()
}

// upgradedConn is the body of a 101 response. It starts with the bytes that arrived with the head.
type upgradedConn struct {
	net.Conn
	owner *Conn
}

func (c *upgradedConn) NetConn() net.Conn          { return c.Conn }
func (c *upgradedConn) Read(p []byte) (int, error) { return c.owner.in.Read(p) }
func (c *upgradedConn) Close() error               { return c.owner.Close() }
