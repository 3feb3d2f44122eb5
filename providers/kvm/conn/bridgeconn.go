package conn

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// writeChunk splits large writes so that link.ping can see their progress.
const writeChunk = 32 << 10

// errLost distinguishes write failures from the errors of an RPC.
var errLost = errors.New("the connection ended")

// bridgeConn adapts a bridge to the net.Conn that go-libvirt needs.
type bridgeConn struct {
	bridge  io.ReadWriteCloser
	frames  *frameReader
	packets atomic.Int64  // received
	written atomic.Int64  // bytes
	ready   chan struct{} // closed when the libvirt handshake returns
	onClose func(error)   // may be called more than once
}

var _ net.Conn = (*bridgeConn)(nil)

func newBridgeConn(bridge io.ReadWriteCloser, onClose func(error)) *bridgeConn {
	b := &bridgeConn{bridge: bridge, onClose: onClose, ready: make(chan struct{})}
	b.frames = newFrameReader(bridge, func() { b.packets.Add(1) })
	return b
}

// Read calls onClose before it returns an error. go-libvirt misses a disconnect between the
// reply to ConnectOpen and the end of its own set-up, so the error is delayed until ready is
// closed.
func (b *bridgeConn) Read(p []byte) (int, error) {
	n, err := b.frames.Read(p)
	if err != nil {
		b.onClose(fmt.Errorf("the stream to libvirt ended: %w", err))
		if b.frames.opened {
			<-b.ready
		}
	}
	return n, err
}

func (b *bridgeConn) Write(p []byte) (total int, err error) {
	for total < len(p) && err == nil {
		var n int
		n, err = b.bridge.Write(p[total:min(len(p), total+writeChunk)])
		total += n
		b.written.Add(int64(n))
	}
	if err != nil { // Read will report the underlying cause
		err = fmt.Errorf("%w: %w", errLost, err)
	}
	return total, err
}

// Close is called by go-libvirt after a disconnect or a failed handshake. In the second case it
// closes only the bridge, so that Read can report a more specific cause.
func (b *bridgeConn) Close() error {
	select {
	case <-b.ready:
		b.onClose(net.ErrClosed)
		return nil
	default:
		return b.bridge.Close()
	}
}

// Addresses and deadlines are unused. A stuck connection is interrupted by closing its TCP
// socket.

func (b *bridgeConn) LocalAddr() net.Addr              { return &net.UnixAddr{Net: "unix"} }
func (b *bridgeConn) RemoteAddr() net.Addr             { return &net.UnixAddr{Net: "unix"} }
func (b *bridgeConn) SetDeadline(time.Time) error      { return nil }
func (b *bridgeConn) SetReadDeadline(time.Time) error  { return nil }
func (b *bridgeConn) SetWriteDeadline(time.Time) error { return nil }

// countingConn counts the bytes read.
type countingConn struct {
	net.Conn
	read atomic.Int64
}

func (c *countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.read.Add(int64(n))
	return n, err
}

// Dial implements go-libvirt's dialer by returning b itself.
func (b *bridgeConn) Dial() (net.Conn, error) { return b, nil }
