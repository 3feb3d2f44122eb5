package relay

import "net"

// PrefixedConn is a connection from which some data has been read ahead.
type PrefixedConn struct {
	net.Conn
	Pending []byte
}

func (c *PrefixedConn) Read(p []byte) (int, error) {
	if len(c.Pending) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.Pending)
	c.Pending = c.Pending[n:]
	if len(c.Pending) == 0 {
		c.Pending = nil // an empty slice would retain its array
	}
	return n, nil
}

// NetConn lets the relay reset the connection.
func (c *PrefixedConn) NetConn() net.Conn { return c.Conn }

// CloseWrite shuts down the sending side.
func (c *PrefixedConn) CloseWrite() error { return CloseWrite(c.Conn) }
