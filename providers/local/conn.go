package local

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// loopbackListener closes connections from non-loopback addresses without reading from them.
type loopbackListener struct {
	net.Listener
	idle time.Duration // write timeout of accepted connections
}

func (l loopbackListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if fromLoopback(c.RemoteAddr()) {
			return &conn{Conn: c, idle: l.idle}, nil
		}
		_ = c.Close()
	}
}

func fromLoopback(a net.Addr) bool {
	addr, err := netip.ParseAddrPort(a.String())
	return err == nil && addr.Addr().IsLoopback()
}

// conn resets an idle timer on every read and write. It embeds net.Conn rather than *net.TCPConn
// so that io.Copy cannot bypass Read and Write.
type conn struct {
	net.Conn
	idle      time.Duration
	idleTimer atomic.Pointer[idleTimer]
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.idleTimer.Load().touch(n)
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(c.idle)) // in case the peer stops reading
	n, err := c.Conn.Write(p)
	c.idleTimer.Load().touch(n)
	return n, err
}

func (c *conn) Close() error {
	c.idleTimer.Load().stop()
	return c.Conn.Close()
}

// CloseRead shuts down the reading side. goproxy forwards a half-close only if both ends of a
// tunnel implement CloseRead and CloseWrite.
func (c *conn) CloseRead() error { return c.halfClose((*net.TCPConn).CloseRead) }

// CloseWrite shuts down the writing side.
func (c *conn) CloseWrite() error { return c.halfClose((*net.TCPConn).CloseWrite) }

func (c *conn) halfClose(shut func(*net.TCPConn) error) error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return shut(tcp)
	}
	return c.Conn.Close()
}

type clientKey struct{}

// withClient stores the client connection in ctx for the CONNECT dialer.
func withClient(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

func clientOf(ctx context.Context) *conn {
	c, _ := ctx.Value(clientKey{}).(*conn)
	return c
}

// idleTimer closes connections that carry no traffic in either direction for the idle time. Its
// methods are no-ops on a nil receiver.
type idleTimer struct {
	idle   time.Duration
	timer  *time.Timer
	once   sync.Once
	onStop func()
}

func startIdleTimer(idle time.Duration, onStop func(), conns ...*conn) {
	t := &idleTimer{idle: idle, onStop: onStop}
	t.timer = time.AfterFunc(idle, func() {
		for _, c := range conns {
			_ = c.Close()
		}
	})
	for _, c := range conns {
		c.idleTimer.Store(t)
	}
}

func (t *idleTimer) touch(n int) {
	if t != nil && n > 0 {
		t.timer.Reset(t.idle)
	}
}

func (t *idleTimer) stop() {
	if t != nil {
		t.timer.Stop()
		t.once.Do(t.onStop)
	}
}

// tunnels tracks open tunnels so that shutdown can wait for them.
type tunnels struct{ open sync.WaitGroup }

// track registers a tunnel and gives its two ends a shared idle timer.
func (t *tunnels) track(client, target *conn) {
	t.open.Add(1)
	if client == nil {
		startIdleTimer(target.idle, t.open.Done, target)
		return
	}
	startIdleTimer(target.idle, t.open.Done, client, target)
}

func (t *tunnels) wait(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		t.open.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
}
