package local

import (
	"context"
	"errors"
	"net"

	"github.com/egressfleet/egressfleet/internal/relay"
)

var errSiteConnLost = errors.New("the connection to the site was lost")

// siteConn is a connection to a site, which is closed if it dies silently. The gateway watches only its own connection
// to this proxy. That is on loopback, so it survives when the machine loses its network.
type siteConn struct {
	net.Conn
	socket   *net.TCPConn // the same connection
	liveness relay.Liveness
}

// withLiveness returns a function that dials a siteConn.
func withLiveness(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		socket, isTCP := conn.(*net.TCPConn)
		if !isTCP {
			return conn, err
		}
		c := &siteConn{Conn: conn, socket: socket}
		c.liveness.Start(socket)
		return c, nil
	}
}

func (c *siteConn) Read(p []byte) (int, error) {
	n, err := c.socket.Read(p)
	return n, c.explain(err)
}

func (c *siteConn) Write(p []byte) (int, error) {
	n, err := c.socket.Write(p)
	return n, c.explain(err)
}

func (c *siteConn) explain(err error) error {
	if c.liveness.Explains(err) {
		return errSiteConnLost
	}
	return err
}

func (c *siteConn) Close() error {
	c.liveness.Stop()
	return c.socket.Close()
}

// The remaining methods let package relay splice, half-close and reset the socket, as it would a bare one.

func (c *siteConn) Socket() net.Conn            { return c.socket }
func (c *siteConn) Count(int)                   {}
func (c *siteConn) CloseWrite() error           { return c.socket.CloseWrite() }
func (c *siteConn) SetLinger(seconds int) error { return c.socket.SetLinger(seconds) }
func (c *siteConn) IsLost() bool                { return c.liveness.IsLost() }
