package relay

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// Tunnel holds the settings for relaying between pairs of connections. A zero timeout is no limit.
type Tunnel struct {
	// IdleTimeout ends a tunnel that delivers nothing in either direction, whether its peers are
	// silent or have stopped reading.
	IdleTimeout time.Duration
	// HalfCloseTimeout shortens IdleTimeout once one direction has ended.
	HalfCloseTimeout time.Duration
	// Count, if set, is called concurrently with increments. Sent bytes go from client to server.
	Count func(sent, received int64)
	// ShowsCuts makes it an error in the client if the tunnel ends, other than by the server's close, while a response may
	// be under way; see cut.go.
	ShowsCuts bool
}

// Start relays in the background until both directions have ended, then closes both connections
// and calls done. Closing both connections ends the tunnel early.
//
// A *net.TCPConn, bare or Metered, is fastest. A wrapper passes on half-closes and resets if it has the methods
// CloseWrite and SetLinger, or NetConn.
func (t *Tunnel) Start(client, server net.Conn, done func()) {
	t.newPair(client, server).start(done)
}

// Prepare is Start in two steps, for a caller that may want to close the tunnel between requests.
// early is what the caller has already read from the client. The tunnel forwards it first.
func (t *Tunnel) Prepare(client, server net.Conn, early []byte) (_ *Closer, start func(done func())) {
	p := t.newPair(client, server)
	p.early = early
	return &p.closer, p.start
}

func (t *Tunnel) newPair(client, server io.ReadWriteCloser) *pair {
	p := &pair{Tunnel: *t}
	p.closer.pair = p
	p.up = stream{pair: p, src: client, dst: server}
	p.down = stream{pair: p, src: server, dst: client}
	p.idle = newIdleTimer(p.expire)
	return p
}

func (p *pair) start(done func()) {
	p.done = done
	p.idle.limit(p.IdleTimeout)
	// New goroutines have small stacks, unlike the one that parsed the request.
	go p.up.run()
	go p.down.run()
}

// pair is one running tunnel.
type pair struct {
	Tunnel
	up, down stream
	idle     *idleTimer
	closer   Closer
	done     func()
	early    []byte // from the client, until it has been forwarded

	ended     atomic.Int32 // streams that have stopped copying
	exited    atomic.Int32 // streams that have also passed their end on
	aborted   atomic.Bool  // close with a reset
	closed    atomic.Bool
	closeOnce sync.Once
}

func (p *pair) expire() {
	if p.up.writing.Load() || p.down.writing.Load() {
		p.aborted.Store(true) // bytes are lost
	}
	if p.ShowsCuts && p.closer.mayBeInResponse() {
		p.aborted.Store(true) // the site may have stalled in the middle of it
	}
	p.close()
}

func (p *pair) close() {
	p.closeOnce.Do(func() {
		p.closed.Store(true)
		if p.aborted.Load() {
			http1.Reset(p.up.dst)
			p.abortClient()
			return
		}
		_ = p.up.src.Close()
		_ = p.up.dst.Close()
	})
}

// errWrite ends a stream whose destination has failed.
var errWrite = errors.New("write failed")

// stream is one direction of a tunnel.
type stream struct {
	pair     *pair
	src, dst io.ReadWriteCloser
	writing  atomic.Bool
}

func (s *stream) run() {
	p := s.pair
	var err error
	if s == &p.up && len(p.early) > 0 {
		err = s.forward(p.early)
		p.early = nil
	}
	if err == nil {
		err = s.copy()
	}
	s.end(p.closer.streamEnded(s, err))
	if p.exited.Add(1) == 2 {
		p.idle.stop()
		if p.done != nil {
			p.done()
		}
	}
}

// end passes on the reason why copying stopped.
func (s *stream) end(err error) {
	p := s.pair
	last := p.ended.Add(1) == 2
	switch {
	case errors.Is(err, errWrite):
		// The other stream still delivers what dst sent before it failed.
		if !last {
			p.idle.limit(p.HalfCloseTimeout)
			return
		}
	case errors.Is(err, io.EOF):
		if !last && !p.aborted.Load() {
			p.idle.limit(p.HalfCloseTimeout)
			if !errors.Is(CloseWrite(s.dst), errors.ErrUnsupported) {
				return
			}
		}
	case !errors.Is(err, net.ErrClosed), IsLost(s.src):
		p.aborted.Store(true)
	}
	p.close()
}

// forward passes on data that was read from src, as far as the Closer allows.
func (s *stream) forward(b []byte) error {
	switch p := s.pair; {
	case s == &p.down:
		return p.closer.deliver(b)
	case p.closer.admitFromClient(b, len(b)):
		return s.write(b)
	default:
		return nil
	}
}

func (s *stream) write(b []byte) error {
	s.writing.Store(true)
	n, err := s.dst.Write(b)
	return s.wrote(n, err)
}

// wrote records the result of a write.
func (s *stream) wrote(n int, err error) error {
	p := s.pair
	if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.ETIMEDOUT) {
		p.aborted.Store(true) // the kernel reports either once, so the other stream will read EOF
	}
	s.writing.Store(false)
	if n > 0 {
		p.idle.touch()
		switch {
		case p.Count == nil:
		case s == &p.up:
			p.Count(int64(n), 0)
		default:
			p.Count(0, int64(n))
		}
	}
	if err != nil {
		return errWrite
	}
	return nil
}
