package h1server

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// clientIO reads from and writes to a client, and notices when it leaves.
type clientIO struct {
	socket net.Conn
	left   func() // called when a read or a write fails
	ahead  ahead

	watched      chan struct{} // closed when the background read has ended; nil without one
	interrupting atomic.Bool   // stopWatching is making the background read fail
	// begunOrAwaited is set by whichever comes first: the start of another request, or the wait for one.
	begunOrAwaited atomic.Bool
}

func (c *clientIO) Read(p []byte) (int, error) {
	n, err := c.socket.Read(p)
	if err != nil && !c.interrupting.Load() {
		c.left()
	}
	return n, err
}

func (c *clientIO) Write(p []byte) (int, error) {
	if c.ahead.done != nil {
		return c.writeRest(p)
	}
	n, err := c.socket.Write(p)
	if err != nil {
		c.left()
	}
	return n, err
}

// watch reads in the background after the end of a request, because only a read shows that the client has closed.
// Whatever the client sends stays in the buffer, and the watch ends if that is full.
//
// Usually the client sends nothing until it has its response. The same read then becomes the wait for the next request,
// which saves interrupting it and reading again. A client that sends early must still be watched, so in that case the
// read goes on until it is interrupted.
func (c *clientIO) watch(in *bufio.Reader) {
	watched := make(chan struct{})
	c.watched = watched
	c.begunOrAwaited.Store(false)
	go func() {
		defer close(watched)
		_, err := in.Peek(requestStart)
		isAwaited := c.begunOrAwaited.Swap(true)
		if err == nil && !isAwaited {
			_, _ = in.Peek(in.Size())
		}
	}()
}

// endWatchAtRequest makes the background read end when the next request begins. It stops the read if that has happened
// already, so the caller must then set a read deadline.
func (c *clientIO) endWatchAtRequest() {
	if hasBegun := c.begunOrAwaited.Swap(true); hasBegun {
		c.stopWatching()
	}
}

// awaitWatch returns once nothing reads in the background.
func (c *clientIO) awaitWatch() {
	if c.watched != nil {
		<-c.watched
		c.watched = nil
	}
}

// stopWatching returns once nothing reads in the background. The caller must then set a read deadline.
func (c *clientIO) stopWatching() {
	if c.watched == nil {
		return
	}
	c.interrupting.Store(true)
	_ = c.socket.SetReadDeadline(time.Unix(1, 0))
	c.awaitWatch()
	c.interrupting.Store(false)
}

// requestBody asks a waiting client for the body, and starts to watch the client at its end.
type requestBody struct {
	io.ReadCloser
	response      *response
	needsContinue bool
	complete      atomic.Bool
}

func (b *requestBody) Read(p []byte) (int, error) {
	if b.complete.Load() {
		return 0, io.EOF
	}
	if b.needsContinue {
		b.needsContinue = false
		b.response.inform(http.StatusContinue, nil)
	}
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		b.end()
	}
	return n, err
}

func (b *requestBody) end() {
	if b.response.req.Method != http.MethodConnect { // whose client may half-close, and still want its tunnel
		c := b.response.conn
		c.client.watch(c.rw.Reader)
	}
	b.complete.Store(true)
}
