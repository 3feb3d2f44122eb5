package clientconn

import (
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// Conn is a client's connection.
type Conn struct {
	relay.PrefixedConn
	listener    *Listener
	Addr        netip.Addr
	Run         *runport.Port // nil unless the client has connected to the port of a run
	OverLimit   bool
	idle        idleState
	tunnel      atomic.Pointer[Tunnel] // nil unless c carries one that is relayed
	closed      atomic.Bool
	hasMadeRoom atomic.Bool // it no longer counts toward the limit
	uploading   atomic.Bool // an admitted request was answered before the end of its body

	// These tell Abort what c carries.
	relayed       atomic.Pointer[relay.Closer]
	hasHTTP1InTLS atomic.Bool
}

// socket returns the connection beneath any TLS.
func (c *Conn) socket() net.Conn {
	secure, isTLS := c.Conn.(*tls.Conn)
	if !isTLS {
		return c.Conn
	}
	socket, _ := secure.NetConn().(*tlsSocket)
	return socket.Conn
}

// Close closes c and stops counting it.
func (c *Conn) Close() error {
	if c.uploading.Swap(false) {
		c.discardUpload()
	}
	c.listener.remove(c)
	return c.Conn.Close()
}

// discardUpload reads until the client pauses. Many clients look for a response only after they have
// sent the whole body, and would report the reset instead of a site's early refusal.
func (c *Conn) discardUpload() {
	const step = 16 << 10
	for end := time.Now().Add(maxDiscardTime); time.Now().Before(end); {
		_ = c.SetReadDeadline(time.Now().Add(maxDiscardPause))
		if n, _ := io.CopyN(io.Discard, c, step); n == 0 {
			return
		}
	}
}

// CloseGracefully discards input before it closes. Closing with unread input sends a reset,
// which can destroy the response (RFC 9112, section 9.6).
func (c *Conn) CloseGracefully() {
	_ = c.SetDeadline(time.Now().Add(LingerTimeout))
	_ = c.CloseWrite()
	_, _ = io.Copy(io.Discard, c)
	_ = c.Close()
}

// Forget stops counting c. Call it after closing the connection beneath c directly, or if c is not a client's.
func (c *Conn) Forget() { c.listener.remove(c) }

// DiscardUploadOnClose notes that a request was answered before the end of its body.
func (c *Conn) DiscardUploadOnClose() { c.uploading.Store(true) }

// IsClosed reports whether the gateway has closed c.
func (c *Conn) IsClosed() bool { return c.closed.Load() }

// HasHungUp reports whether either side has closed c, even if some of the client's data is still unread.
// A client that has closed only its sending side looks the same.
func (c *Conn) HasHungUp() bool {
	if c.IsClosed() {
		return true
	}
	if socket, ok := c.socket().(interface{ HasHungUp() bool }); ok { // a transport other than TCP
		return socket.HasHungUp()
	}
	raw := relay.RawConn(c.socket())
	if raw == nil {
		return false
	}
	hungUp := true // if the socket is closed, Control calls nothing
	_ = raw.Control(func(fd uintptr) { hungUp = peerClosed(int(fd)) })
	return hungUp
}

// ClosedAndSilent reports whether the client has closed its side, and has been sent nothing for d. Asking the
// kernel on demand costs the relay nothing.
func (c *Conn) ClosedAndSilent(d time.Duration) (silent bool) {
	if raw := relay.RawConn(c.socket()); raw != nil {
		_ = raw.Control(func(fd uintptr) { silent = peerClosed(int(fd)) && sentNothingFor(int(fd), d) })
	}
	return silent
}
