package relay

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/http1"
)

const (
	// A connection gets a keep-alive probe after keepAliveIdle of silence, and more until one is answered.
	keepAliveIdle     = 5 * time.Second
	keepAliveInterval = 2 * time.Second
	// keepAliveCount lets the kernel end a connection soon after maxSilence, on systems where Liveness cannot.
	keepAliveCount = 8
	// maxSilence is below the default time for fetching a robots.txt, whose end would count against the site.
	maxSilence = 18 * time.Second
	// suspectSilence is enough to explain a failure that something else has noticed first, such as an HTTP/2 ping.
	suspectSilence = 4 * time.Second
)

// Liveness closes a connection that has died without a word: the peer's machine is gone, a router has forgotten the
// connection, or this machine has lost its address. A check on a new connection would miss the last two.
//
// Only the acknowledgements of the peer's kernel count, which go on however slow the site or the client is. Idle
// connections are watched too, so those that have died together are closed together.
//
// The kernel's own limits do not suffice. Keep-alive stops while data is unacknowledged, as a request on a dead
// connection is. TCP_USER_TIMEOUT covers that, but also ends an upload that a live peer has stopped reading.
//
// Two losses take longer to notice. If only one direction is lost, each packet of data from the peer starts maxSilence
// again. And during an upload that the peer has stopped reading, the kernel's probes can be minutes apart on macOS, and
// on Linux before 6.15.
type Liveness struct {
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

// Start watches conn until Stop. A connection that ends within keepAliveIdle costs no system call.
func (l *Liveness) Start(conn net.Conn) {
	socket, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.socket = socket
	l.timer = time.AfterFunc(keepAliveIdle, l.check)
}

func (l *Liveness) check() {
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
		http1.Reset(l.socket) // after a plain close, the kernel would still deliver the request if the network came back
		return
	}
	l.timer.Reset(max(maxSilence-peer.silence, time.Second))
}

// Stop must be called before the socket is closed, so that IsLost can still answer afterwards.
func (l *Liveness) Stop() {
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

// IsLost reports whether the peer has stopped answering on the connection. It is for one that has failed.
func (l *Liveness) IsLost() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lost.Load() || l.isSuspect()
}

// isSuspect needs the lock.
func (l *Liveness) isSuspect() bool {
	if !l.isProbing {
		return false
	}
	var peer peerState
	l.control(func(fd int) { peer = readPeerState(fd) })
	return peer.isOverdue && peer.silence >= suspectSilence
}

// control does nothing if the socket is closed.
func (l *Liveness) control(f func(fd int)) {
	_ = RawConn(l.socket).Control(func(fd uintptr) { f(int(fd)) })
}

// Explains reports whether a read or a write has failed with err because the connection is lost. If the kernel has
// given up, it says so only once, and the next read would get a clean EOF.
func (l *Liveness) Explains(err error) bool {
	if err == nil {
		return false
	}
	hasNoRoute := errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
	if hasNoRoute || errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.EADDRNOTAVAIL) {
		l.lost.Store(true)
	}
	return l.lost.Load()
}
