package upstream

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/relay"
)

const (
	// A connection gets a keep-alive probe after keepAliveIdle of silence, and more until one is answered.
	keepAliveIdle     = 5 * time.Second
	keepAliveInterval = 2 * time.Second
	// keepAliveCount lets the kernel end a connection soon after maxSilence, on systems where liveness cannot.
	keepAliveCount = 8
	// maxSilence is below the default time for fetching a robots.txt, whose end would count against the site.
	maxSilence = 18 * time.Second
	// suspectSilence is enough to explain a failure that something else has noticed first, such as an HTTP/2 ping.
	suspectSilence = 4 * time.Second
)

// liveness closes a connection to a proxy that has died without a word: the proxy's machine is gone, a router has
// forgotten the connection, or this machine has lost its address. The watchdog misses the last two, because it asks on
// a new connection, and it stops once the response begins.
//
// Only the acknowledgements of the proxy's kernel count, which go on however slow the site or the client is. Idle
// connections are watched too, so those that have died together are closed together.
//
// The kernel's own limits do not suffice. Keep-alive stops while data is unacknowledged, as a request on a dead
// connection is. TCP_USER_TIMEOUT covers that, but also ends an upload that a live peer has stopped reading.
type liveness struct {
	socket *net.TCPConn // nil if the connection is of another kind, and is not watched
	lost   atomic.Bool

	mu        sync.Mutex
	timer     *time.Timer // nil once stopped
	isProbing bool
}

// peerState is what the kernel knows about the other end of a connection.
type peerState struct {
	silence time.Duration // since its latest packet
	// isOverdue is set if several packets in a row are unanswered. Silence alone proves nothing, because the probes of a
	// full window can be minutes apart.
	isOverdue bool
}

// start watches conn until stop. A connection that ends within keepAliveIdle costs no system call.
func (l *liveness) start(conn net.Conn) {
	socket, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.socket = socket
	l.timer = time.AfterFunc(keepAliveIdle, l.check)
}

func (l *liveness) check() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil {
		return
	}
	if !l.isProbing {
		l.isProbing = true
		_ = l.socket.SetKeepAliveConfig(net.KeepAliveConfig{
			Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount,
		})
		l.control(limitRetransmission)
	}

	var peer peerState
	var unread int // which a slow client is still to get
	l.control(func(fd int) {
		peer = readPeerState(fd)
		unread = unreadBytes(fd)
	})
	if peer.isOverdue && peer.silence >= maxSilence && unread == 0 {
		l.lost.Store(true)
		relay.Reset(l.socket) // after a plain close, the kernel would still deliver the request if the network came back
		return
	}
	l.timer.Reset(max(maxSilence-peer.silence, time.Second))
}

// stop must be called before the socket is closed, so that IsLost can still answer afterwards.
func (l *liveness) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil {
		return
	}
	l.timer.Stop()
	l.timer = nil
	if l.isSuspect() {
		l.lost.Store(true)
		_ = l.socket.SetLinger(0) // as in check
	}
}

// IsLost reports whether the proxy has stopped answering on the connection. It is for one that has failed.
func (l *liveness) IsLost() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lost.Load() || l.isSuspect()
}

// isSuspect needs the lock.
func (l *liveness) isSuspect() bool {
	if !l.isProbing {
		return false
	}
	var peer peerState
	l.control(func(fd int) { peer = readPeerState(fd) })
	return peer.isOverdue && peer.silence >= suspectSilence
}

// control does nothing if the socket is closed.
func (l *liveness) control(f func(fd int)) {
	_ = relay.RawConn(l.socket).Control(func(fd uintptr) { f(int(fd)) })
}

// explain returns ErrLost in place of the error of a read or a write on a lost connection. If the kernel has given up,
// it says so only once, and the next read would get a clean EOF.
func (l *liveness) explain(err error) error {
	if err == nil {
		return nil
	}
	hasNoRoute := errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
	if hasNoRoute || errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.EADDRNOTAVAIL) {
		l.lost.Store(true)
	}
	if l.lost.Load() {
		return ErrLost
	}
	return err
}

// explainedBody is the body of a response. It fails with ErrLost if its connection is lost, whichever layer notices.
type explainedBody struct {
	io.ReadCloser
	socket net.Conn
}

func (b *explainedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	hasFailed := err != nil && !errors.Is(err, io.EOF)
	if hasFailed && relay.IsLost(b.socket) {
		return n, ErrLost
	}
	return n, err
}
