package relay

import (
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
)

// OnEnd makes res call done once, when its body has been read or closed. Waiting for Close would be too late: the
// client may have sent its next request by then, and found the connection still taken.
func OnEnd(res *http.Response, done func()) {
	if conn, upgraded := res.Body.(net.Conn); upgraded {
		res.Body = &trackedConn{Conn: conn, done: done}
	} else {
		res.Body = &trackedBody{body: res.Body, done: done}
	}
}

type trackedBody struct {
	body io.ReadCloser
	done func()
	once sync.Once
}

func (b *trackedBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if errors.Is(err, io.EOF) {
		b.once.Do(b.done)
	}
	return n, err
}

func (b *trackedBody) Close() error {
	defer b.once.Do(b.done)
	return b.body.Close()
}

// trackedConn is the body of a 101 response.
type trackedConn struct {
	net.Conn
	done func()
	once sync.Once
}

func (c *trackedConn) NetConn() net.Conn { return c.Conn }

func (c *trackedConn) Close() error {
	defer c.once.Do(c.done)
	return c.Conn.Close()
}
