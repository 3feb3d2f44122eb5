package upstream

import (
	"errors"
	"io"
	"net"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// Meter counts the bytes on the sockets to upstreams, in both directions.
type Meter interface {
	// Count is called for each read and write. token is empty for the gateway's own checks.
	Count(provider, token string, bytes int)
	// HasBudgets reports whether Count does anything.
	HasBudgets() bool
}

// meteredConn is a socket to an upstream, below any TLS. It implements relay.Metered.
//
// A socket is wrapped even while there is no budget, because a reload may add one while it is open.
type meteredConn struct {
	net.Conn
	meter  Meter // may be nil
	proxy  *Proxy
	token  string
	closed atomic.Bool
	// hasReadEOF is set once Read has met the end of the upstream's data.
	hasReadEOF atomic.Bool

	liveness relay.Liveness
}

func (c *meteredConn) Socket() net.Conn { return c.Conn }

func (c *meteredConn) Count(bytes int) {
	if bytes > 0 && c.meter != nil {
		c.meter.Count(c.proxy.Provider, c.token, bytes)
	}
}

func (c *meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.Count(n)
	if errors.Is(err, io.EOF) {
		c.hasReadEOF.Store(true)
	}
	return n, c.explain(err)
}

func (c *meteredConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.Count(n)
	return n, c.explain(err)
}

// Close counts what has arrived and will never be read. The exit has sent it, and for a download that the client
// abandons it can be most of the bytes.
func (c *meteredConn) Close() error {
	wasClosed := c.closed.Swap(true)
	if !wasClosed && c.meter != nil && c.meter.HasBudgets() {
		c.Count(relay.Unread(c.Conn))
	}
	c.liveness.Stop()
	return c.Conn.Close()
}

func (c *meteredConn) CloseWrite() error { return relay.CloseWrite(c.Conn) }

// IsLost serves relay.IsLost.
func (c *meteredConn) IsLost() bool { return c.liveness.IsLost() }

// SetLinger lets http1.Reset work through Close.
func (c *meteredConn) SetLinger(seconds int) error {
	if socket, ok := c.Conn.(interface{ SetLinger(seconds int) error }); ok {
		return socket.SetLinger(seconds)
	}
	return errors.ErrUnsupported
}
