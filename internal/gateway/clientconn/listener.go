package clientconn

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/internal/gateway/descriptors"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/relay"
)

const (
	// maxRefusals is how many connections over the limit may wait for an error response.
	// Any more are closed at once.
	maxRefusals = 64
	// LingerTimeout is how long a refused client has to read the response.
	LingerTimeout = 500 * time.Millisecond
	// maxDiscardTime is how long a client may go on with an upload that has been answered, and
	// maxDiscardPause how long it may be silent meanwhile.
	maxDiscardTime, maxDiscardPause = 30 * time.Second, 2 * time.Second
)

// Listener tracks and limits client connections, including those that the HTTP server has handed over.
type Listener struct {
	net.Listener
	opts      Options
	closeOnce func() error
	drained   chan struct{} // receives when the last connection closes

	awaitingRoom atomic.Int32 // new connections

	mu      sync.Mutex
	conns   map[*Conn]struct{}
	refused int                // open connections that are over the limit
	retired map[*Conn]struct{} // open connections that have made room for others
}

// Options configures a Listener.
type Options struct {
	TLS         *tls.Config // nil serves plain TCP
	Limit       func() int  // of open connections
	Descriptors descriptors.Limit
	Gauge       prometheus.Gauge
	// ServeSOCKS takes over a connection that turns out to speak SOCKS5.
	ServeSOCKS func(*Conn)
	// Rejected is called for a connection that is turned away before its request is read.
	Rejected func(*Conn, *proxyerr.Error)
	// Closed is called at least once for each connection that has ended.
	Closed func(*Conn)
}

// NewListener returns a listener for an HTTP server that has the hooks NewContext, IsOfRun and TrackIdle.
func NewListener(l net.Listener, opts Options) *Listener {
	return &Listener{
		Listener:  l,
		opts:      opts,
		closeOnce: sync.OnceValue(l.Close),
		drained:   make(chan struct{}, 1),
		conns:     map[*Conn]struct{}{},
		retired:   map[*Conn]struct{}{},
	}
}

// Close stops accepting. Both the HTTP server and its owner may call it.
func (l *Listener) Close() error { return l.closeOnce() }

// Accept returns the next connection that may be served, or at least told of the limit.
func (l *Listener) Accept() (net.Conn, error) { return l.accept(l.Listener, nil) }

// OfRun returns a listener for the port of a run, whose connections l tracks and limits with its own. Closing either
// listener leaves the other open.
func (l *Listener) OfRun(socket net.Listener, run *runport.Port) net.Listener {
	return &runListener{Listener: socket, clients: l, run: run}
}

type runListener struct {
	net.Listener
	clients *Listener
	run     *runport.Port
}

func (l *runListener) Accept() (net.Conn, error) { return l.clients.accept(l.Listener, l.run) }

func (l *Listener) accept(from net.Listener, run *runport.Port) (net.Conn, error) {
	for {
		socket, err := from.Accept()
		if err != nil {
			return nil, err
		}
		c := &Conn{PrefixedConn: relay.PrefixedConn{Conn: socket}, listener: l, Run: run}
		if addr, ok := socket.RemoteAddr().(*net.TCPAddr); ok {
			c.Addr = addr.AddrPort().Addr().Unmap().WithZone("")
		}
		if l.opts.TLS != nil && run == nil {
			// The first read does the handshake, within the header timeout.
			c.Conn = tls.Server(&tlsSocket{Conn: socket}, l.opts.TLS)
		}
		l.makeRoom()
		raw := relay.RawConn(socket)
		leavesDescriptors := raw == nil || l.opts.Descriptors.Check(raw) == nil
		if leavesDescriptors {
			if added := l.add(c); added {
				return &httpConn{Conn: c}, nil
			}
		}
		_ = socket.Close()
		l.opts.Rejected(c, proxyerr.ErrOverloaded)
	}
}

func (l *Listener) isFull() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counted() >= l.opts.Limit()
}

// counted needs the lock.
func (l *Listener) counted() int { return len(l.conns) - l.refused - len(l.retired) }

func (l *Listener) stopCounting(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open := l.conns[c]; open && !c.OverLimit {
		l.retired[c] = struct{}{}
	}
}

func (l *Listener) add(c *Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.OverLimit = l.counted() >= l.opts.Limit()
	if c.OverLimit {
		if l.refused >= maxRefusals {
			return false
		}
		l.refused++
	}
	l.conns[c] = struct{}{}
	l.opts.Gauge.Inc()
	return true
}

func (l *Listener) remove(c *Conn) {
	c.closed.Store(true)
	l.opts.Closed(c)
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open := l.conns[c]; !open {
		return
	}
	delete(l.conns, c)
	delete(l.retired, c)
	l.opts.Gauge.Dec()
	if c.OverLimit {
		l.refused--
	}
	if len(l.conns) == 0 && len(l.drained) == 0 {
		l.drained <- struct{}{}
	}
}

func (l *Listener) open() []*Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.conns))
}

// Wait returns when no connection is open or ctx is done.
func (l *Listener) Wait(ctx context.Context) {
	for len(l.open()) > 0 {
		select {
		case <-l.drained:
		case <-ctx.Done():
			return
		}
	}
}

// CloseAll aborts every open connection.
func (l *Listener) CloseAll() { abortAll(l.open()) }

// CloseRun aborts the open connections of a run.
func (l *Listener) CloseRun(run *runport.Port) {
	abortAll(slices.DeleteFunc(l.open(), func(c *Conn) bool { return c.Run != run }))
}
