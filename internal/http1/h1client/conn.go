// Package h1client sends requests on one HTTP/1 connection, with the codec of package http1. It adds nothing to a
// request, and never repeats one.
package h1client

import (
	"bufio"
	"cmp"
	"errors"
	"net"
	"sync"
	"time"
)

var errUnsolicited = errors.New("the server sent data without a request")

// Conn is a connection to a site or a proxy. It carries one exchange at a time, and closes itself after one that
// leaves any doubt about where the next response begins.
type Conn struct {
	socket net.Conn
	in     *bufio.Reader
	out    *bufio.Writer
	closed chan struct{}

	mu   sync.Mutex
	err  error // why it is closed
	idle bool
	// firstByte gets the result of the read that began while the connection was idle. It is nil on a new one.
	firstByte chan error
}

// NewConn takes over socket.
func NewConn(socket net.Conn) *Conn {
	return &Conn{socket: socket, in: bufio.NewReader(socket), out: bufio.NewWriter(socket), closed: make(chan struct{})}
}

// Err returns why c is closed, or nil. Once a response has been closed, nil means that c can be used again.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close closes c, and interrupts its exchange.
func (c *Conn) Close() error {
	_ = c.fail(net.ErrClosed)
	return nil
}

// fail closes c. It returns the first reason, since closing makes other reads and writes fail too.
func (c *Conn) fail(reason error) error {
	c.mu.Lock()
	earlier := c.err
	c.err = cmp.Or(earlier, reason)
	c.mu.Unlock()
	if earlier != nil {
		return earlier
	}
	close(c.closed)
	// Closing TLS sends an alert first. What the server does about that must not be read as its response, or as the
	// end of one.
	_ = c.socket.SetReadDeadline(time.Unix(1, 0))
	_ = c.socket.Close()
	return reason
}

// beginIdle reads in the background, so that c closes as soon as the server does. It also closes if the server
// sends anything, which the next request would otherwise take for its response.
func (c *Conn) beginIdle() {
	c.mu.Lock()
	c.idle = true
	if c.firstByte == nil {
		c.firstByte = make(chan error, 1)
	}
	c.mu.Unlock()
	go func() {
		_, err := c.in.Peek(1)
		c.mu.Lock()
		idle := c.idle
		c.mu.Unlock()
		if idle {
			err = c.fail(cmp.Or(err, errUnsolicited))
		}
		c.firstByte <- err
	}()
}

func (c *Conn) endIdle() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = false
	return c.err
}

// awaitFirstByte returns when the response to the current request has begun.
func (c *Conn) awaitFirstByte() error {
	if c.firstByte != nil {
		return <-c.firstByte
	}
	_, err := c.in.Peek(1)
	return err
}
