package h1server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/http1"
)

const (
	// headSlack is allowed beyond MaxHeaderBytes, as in net/http.
	headSlack = 4 << 10
	// requestStart is how many bytes show that a request has begun. A stray line break after a body has fewer.
	requestStart = 4
	// lingerTime is how long input is discarded after the last response.
	lingerTime = 500 * time.Millisecond
)

var buffers = sync.Pool{New: func() any { return bufio.NewReadWriter(bufio.NewReader(nil), bufio.NewWriter(nil)) }}

// conn is a client's connection.
type conn struct {
	server *Server
	socket net.Conn
	remote string // the client's host:port
	client *clientIO
	rw     *bufio.ReadWriter
	// isTrusted is the result of Options.IsTrusted.
	isTrusted bool
	// hijacked is set once the handler owns the socket.
	hijacked bool
	// unfinished is the response that has not been sent whole, or nil.
	unfinished *response
}

func (s *Server) serve(ctx context.Context, socket net.Conn) {
	if s.opts.ConnContext != nil {
		ctx = s.opts.ConnContext(ctx, socket)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := &conn{server: s, socket: socket, client: &clientIO{socket: socket, left: cancel}}
	c.remote = socket.RemoteAddr().String()
	c.isTrusted = s.opts.IsTrusted != nil && s.opts.IsTrusted(socket)
	c.rw, _ = buffers.Get().(*bufio.ReadWriter)
	c.rw.Reader.Reset(c.client)
	c.rw.Writer.Reset(c.client)
	defer func() {
		c.close()
		s.untrack(c)
	}()
	defer s.logPanic(ctx)

	goOn := s.track(c, false)
	for goOn {
		goOn = c.serveRequest(ctx)
		if goOn {
			goOn = c.awaitRequest(ctx)
		}
	}
	c.client.stopWatching()
	// This is not deferred, because after a panic another goroutine may still use the buffers.
	c.rw.Reader.Reset(nil)
	c.rw.Writer.Reset(nil)
	buffers.Put(c.rw)
}

// close ends the connection. After a panic or a failed write, a part of a response must not pass for all of it.
func (c *conn) close() {
	switch w := c.unfinished; {
	case c.hijacked:
	case w != nil && w.isCutOff():
		http1.Abort(c.socket)
	case c.client.ahead.done != nil: // after a normal close, a part of a status line could pass for a page
		http1.Reset(c.socket)
	default:
		_ = c.socket.Close()
	}
}

// logPanic keeps a handler's panic to its connection. It must be deferred.
func (s *Server) logPanic(ctx context.Context) {
	value := recover()
	if err, _ := value.(error); value == nil || errors.Is(err, http.ErrAbortHandler) {
		return
	}
	s.opts.Logger.ErrorContext(ctx, "panic while serving a request",
		slog.String("panic", fmt.Sprint(value)), slog.String("stack", string(debug.Stack())))
}

// serveRequest reports whether the connection can carry another request after this one.
func (c *conn) serveRequest(ctx context.Context) bool {
	limits := c.server.limits.Load()
	c.limitReads(limits.HeaderTimeoutFor(c.isTrusted))
	req, err := http1.ReadRequest(c.rw.Reader, limits.MaxHeaderBytes+headSlack)
	if err != nil {
		c.refuse(ctx, err)
		return false
	}
	if running := c.setIdle(false); !running {
		return false
	}
	c.limitReads(0)

	req = req.WithContext(ctx)
	req.RemoteAddr = c.remote
	w := newResponse(c, req)
	c.unfinished = w
	c.server.opts.Handler.ServeHTTP(w, req)
	if c.hijacked {
		return false
	}

	if err := w.finish(); err != nil {
		return false
	}
	c.unfinished = nil
	if reusable := !w.isLast && w.requestBody.complete.Load(); reusable {
		_ = c.socket.SetWriteDeadline(time.Time{})
		return ctx.Err() == nil
	}
	c.client.stopWatching()
	if unread := !w.requestBody.complete.Load() || c.rw.Reader.Buffered() > 0; unread {
		c.linger()
	}
	return false
}

// awaitRequest reports whether another request has begun.
func (c *conn) awaitRequest(ctx context.Context) bool {
	c.client.endWatchAtRequest()
	c.limitReads(c.server.limits.Load().IdleTimeout)
	if running := c.setIdle(true); !running {
		return false
	}
	c.client.awaitWatch()
	if ctx.Err() != nil { // as after a failed read
		return false
	}
	_, err := c.rw.Peek(requestStart)
	return err == nil
}

func (c *conn) setIdle(idle bool) (running bool) {
	if onIdle := c.server.opts.OnIdle; onIdle != nil {
		onIdle(c.socket, idle)
	}
	return c.server.track(c, !idle)
}

func (c *conn) limitReads(timeout time.Duration) {
	var deadline time.Time
	if timeout > 0 {
		deadline = time.Now().Add(timeout)
	}
	_ = c.socket.SetReadDeadline(deadline)
}

// refuse tells the client what is wrong with its request, unless the connection itself has failed.
func (c *conn) refuse(ctx context.Context, err error) {
	problem, isSyntax := errors.AsType[http1.SyntaxError](err)
	if !isSyntax {
		return
	}
	var code int
	switch problem {
	case http1.ErrHeadTooLarge:
		code = http.StatusRequestHeaderFieldsTooLarge
	case http1.ErrVersion:
		code = http.StatusHTTPVersionNotSupported
	case http1.ErrTransferCoding:
		code = http.StatusNotImplemented
	default:
		code = http.StatusBadRequest
	}
	if onMalformed := c.server.opts.OnMalformed; onMalformed != nil {
		onMalformed(ctx, code, problem)
	}
	text := standardStatus(code) + ": " + problem.Error() + "\n"
	h := http.Header{"Content-Type": {"text/plain; charset=utf-8"}, "Connection": {"close"}}
	http1.SetFraming(h, int64(len(text)))
	_ = c.socket.SetWriteDeadline(time.Now().Add(lingerTime))
	http1.WriteResponseHead(c.rw.Writer, new(http.Request), standardStatus(code), h)
	_, _ = c.rw.WriteString(text)
	_ = c.rw.Flush()
	c.linger()
}

// linger discards input for a moment. Closing with unread input sends a reset, which can destroy the response
// (RFC 9112, section 9.6).
func (c *conn) linger() {
	if socket, ok := c.socket.(interface{ CloseWrite() error }); ok {
		_ = socket.CloseWrite()
	}
	c.limitReads(lingerTime)
	_, _ = io.Copy(io.Discard, c.client)
}
