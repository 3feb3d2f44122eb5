package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
	"github.com/egressfleet/egressfleet/internal/relay"
)

const (
	// maxRefusals is how many connections over the limit may wait for an error response.
	// Any more are closed at once.
	maxRefusals = 64
	// lingerTimeout is how long a refused client has to read the response.
	lingerTimeout = 500 * time.Millisecond
	// maxDiscardTime is how long a client may go on with an upload that has been answered, and
	// maxDiscardPause how long it may be silent meanwhile.
	maxDiscardTime, maxDiscardPause = 30 * time.Second, 2 * time.Second
)

var errUnknownProtocol = errors.New("neither HTTP nor SOCKS5")

// listener tracks and limits client connections, including those that net/http has handed over.
type listener struct {
	net.Listener
	tls        *tls.Config
	limit      int
	gauge      prometheus.Gauge
	serveSOCKS func(*clientConn)
	drained    chan struct{} // receives when the last connection closes

	mu      sync.Mutex
	conns   map[*clientConn]struct{}
	refused int // open connections that are over the limit
}

func newListener(l net.Listener, opts Options, gauge prometheus.Gauge, serveSOCKS func(*clientConn)) *listener {
	return &listener{
		Listener: l, tls: opts.TLS, limit: opts.Limits.MaxConnections, gauge: gauge, serveSOCKS: serveSOCKS,
		drained: make(chan struct{}, 1), conns: map[*clientConn]struct{}{},
	}
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		socket, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &clientConn{prefixedConn: prefixedConn{Conn: socket}, listener: l}
		if addr, ok := socket.RemoteAddr().(*net.TCPAddr); ok {
			c.addr = addr.AddrPort().Addr().Unmap().WithZone("")
		}
		if l.tls != nil {
			c.Conn = tls.Server(socket, l.tls) // the first read does the handshake, within the header timeout
		}
		if l.add(c) {
			return &httpConn{clientConn: c}, nil
		}
		_ = socket.Close()
	}
}

func (l *listener) add(c *clientConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.overLimit = len(l.conns)-l.refused >= l.limit; c.overLimit {
		if l.refused >= maxRefusals {
			return false
		}
		l.refused++
	}
	l.conns[c] = struct{}{}
	l.gauge.Inc()
	return true
}

func (l *listener) remove(c *clientConn) {
	c.slot.Load().release()
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open := l.conns[c]; !open {
		return
	}
	delete(l.conns, c)
	l.gauge.Dec()
	if c.overLimit {
		l.refused--
	}
	if len(l.conns) == 0 && len(l.drained) == 0 {
		l.drained <- struct{}{}
	}
}

func (l *listener) open() []*clientConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.conns))
}

// wait returns when no connection is open or ctx is done.
func (l *listener) wait(ctx context.Context) {
	for len(l.open()) > 0 {
		select {
		case <-l.drained:
		case <-ctx.Done():
			return
		}
	}
}

func (l *listener) closeAll() {
	for _, c := range l.open() {
		relay.Reset(c.Conn)
	}
}

// prefixedConn is a connection from which some data has been read ahead.
type prefixedConn struct {
	net.Conn
	pending []byte
}

func (c *prefixedConn) Read(p []byte) (int, error) {
	if len(c.pending) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.pending)
	if c.pending = c.pending[n:]; len(c.pending) == 0 {
		c.pending = nil // an empty slice would retain its array
	}
	return n, nil
}

// NetConn lets the relay reset the connection.
func (c *prefixedConn) NetConn() net.Conn { return c.Conn }

// CloseWrite shuts down the sending side.
func (c *prefixedConn) CloseWrite() error { return relay.CloseWrite(c.Conn) }

// clientConn is a client's connection.
type clientConn struct {
	prefixedConn
	listener  *listener
	addr      netip.Addr
	overLimit bool
	idle      idleState
	slot      atomic.Pointer[slot] // nil before the first admitted request
	uploading atomic.Bool          // an admitted request was answered before the end of its body
}

// socket returns the connection beneath any TLS.
func (c *clientConn) socket() net.Conn {
	if secure, ok := c.Conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return c.Conn
}

func (c *clientConn) Close() error {
	if c.uploading.Swap(false) {
		c.discardUpload()
	}
	c.listener.remove(c)
	return c.Conn.Close()
}

// discardUpload reads until the client pauses. Many clients look for a response only after they have
// sent the whole body, and would report the reset instead of a site's early refusal.
func (c *clientConn) discardUpload() {
	const step = 16 << 10
	for end := time.Now().Add(maxDiscardTime); time.Now().Before(end); {
		_ = c.SetReadDeadline(time.Now().Add(maxDiscardPause))
		if n, _ := io.CopyN(io.Discard, c, step); n == 0 {
			return
		}
	}
}

// closeGracefully discards input before it closes. Closing with unread input sends a reset,
// which can destroy the response (RFC 9112, section 9.6).
func (c *clientConn) closeGracefully() {
	_ = c.SetDeadline(time.Now().Add(lingerTimeout))
	_ = c.CloseWrite()
	_, _ = io.Copy(io.Discard, c)
	_ = c.Close()
}

// httpConn is a clientConn as net/http sees it. Its first read detects the protocol. A SOCKS5
// connection is handed over, and appears closed to net/http.
type httpConn struct {
	*clientConn
	detected bool
	socks    atomic.Bool
}

func (c *httpConn) Read(p []byte) (int, error) {
	if c.socks.Load() {
		return 0, io.EOF
	}
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.idle.set(time.Time{})
	}
	if c.detected || n == 0 {
		return n, err
	}
	c.detected = true
	switch {
	case p[0] == socks5.Version:
		c.socks.Store(true)
		c.pending = slices.Clone(p[:n])
		go c.listener.serveSOCKS(c.clientConn)
		return 0, io.EOF
	case p[0] <= ' ' || p[0] > '~':
		// net/http would wait for the end of the line from a SOCKS4 or TLS client.
		return 0, errUnknownProtocol
	default:
		return n, err
	}
}

func (c *httpConn) Close() error {
	if c.socks.Load() {
		return nil
	}
	return c.clientConn.Close()
}

type clientKey struct{}

func withClient(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

func clientOf(ctx context.Context) *clientConn {
	c, _ := ctx.Value(clientKey{}).(*httpConn)
	return c.clientConn
}
