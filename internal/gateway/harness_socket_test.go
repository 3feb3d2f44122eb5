package gateway

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"
)

// connectionPair returns the dialled and the accepted end of a simulated connection.
func (l *lab) connectionPair() (near, far net.Conn) {
	from := netip.MustParseAddr(l.clientIP)
	if !l.buffered {
		near, far = net.Pipe()
		return dialedPipe{near, far}, pipeConn{far, from}
	}
	up, down := newSocketBuffer(), newSocketBuffer()
	return &socket{in: down, out: up, from: from}, &socket{in: up, out: down, from: from}
}

// simulateSockets is simulateTLS for tests whose clients leave data unread, or send it concurrently.
func simulateSockets(t *testing.T, test func(*testing.T, *tlsLab)) {
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.buffered = true
		test(t, l)
	})
}

// socket is a simulated TCP connection with unlimited buffers. Unlike a pipe, it lets a peer send and leave.
type socket struct {
	in, out *socketBuffer
	from    netip.Addr
}

// socketBuffer is one direction of a socket.
type socketBuffer struct {
	*sync.Cond
	data                       bytes.Buffer
	writerClosed, readerClosed bool
	deadline                   time.Time
}

func newSocketBuffer() *socketBuffer { return &socketBuffer{Cond: sync.NewCond(new(sync.Mutex))} }

func (b *socketBuffer) change(f func()) {
	b.L.Lock()
	defer b.L.Unlock()
	f()
	b.Broadcast()
}

func (s *socket) Read(p []byte) (int, error) {
	b := s.in
	b.L.Lock()
	defer b.L.Unlock()
	for {
		switch {
		case b.readerClosed:
			return 0, net.ErrClosed
		case !b.deadline.IsZero() && !time.Now().Before(b.deadline):
			return 0, os.ErrDeadlineExceeded
		case b.data.Len() > 0 || b.writerClosed:
			return b.data.Read(p)
		case b.deadline.IsZero():
			b.Wait()
		default:
			timer := time.AfterFunc(time.Until(b.deadline), func() { b.change(func() {}) })
			b.Wait()
			timer.Stop()
		}
	}
}

func (s *socket) Write(p []byte) (n int, err error) {
	err = syscall.EPIPE
	s.out.change(func() {
		if !s.out.readerClosed && !s.out.writerClosed {
			n, err = s.out.data.Write(p)
		}
	})
	return n, err
}

func (s *socket) CloseWrite() error {
	s.out.change(func() { s.out.writerClosed = true })
	return nil
}

func (s *socket) Close() error {
	s.in.change(func() { s.in.readerClosed = true })
	return s.CloseWrite()
}

func (s *socket) HasHungUp() bool {
	s.in.L.Lock()
	defer s.in.L.Unlock()
	return s.in.writerClosed || s.in.readerClosed
}

func (s *socket) SetReadDeadline(t time.Time) error {
	s.in.change(func() { s.in.deadline = t })
	return nil
}

func (s *socket) SetDeadline(t time.Time) error  { return s.SetReadDeadline(t) }
func (*socket) SetWriteDeadline(time.Time) error { return nil }
func (*socket) LocalAddr() net.Addr              { return new(net.TCPAddr) }
func (s *socket) RemoteAddr() net.Addr           { return &net.TCPAddr{IP: s.from.AsSlice()} }
