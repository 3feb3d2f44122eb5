package gateway

import (
	"errors"
	"io"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
)

const (
	// hangUpInterval is the delay before a waiting client is watched, which spares a quick tunnel the
	// goroutine, and the time between checks for a reset.
	hangUpInterval = 50 * time.Millisecond
	// maxEarlyBytes bounds the data that is read from a waiting client. One that sends more is not watched.
	maxEarlyBytes = 16 << 10
)

// hangUpWatch cancels a tunnel request whose client leaves before it has its reply.
//
// The end of the client's data does not prove that it has left, since it may have half-closed. The
// watch then sends the first byte of the reply, which is the same for success and failure. A closed
// socket answers with a reset, and a half-closed one accepts it.
type hangUpWatch struct {
	request       *request
	timer         *time.Timer
	stopped, done chan struct{}
	sentFirstByte bool
}

// watchHangUp takes over r's connection until stop is called.
func watchHangUp(r *request) *hangUpWatch {
	w := &hangUpWatch{request: r, stopped: make(chan struct{}), done: make(chan struct{})}
	w.timer = time.AfterFunc(hangUpInterval, func() {
		defer close(w.done)
		if w.clientLeft() {
			r.cancel()
		}
	})
	return w
}

// stop ends the watch, and returns a replyFunc that sends what remains of reply.
func (w *hangUpWatch) stop(reply replyFunc) replyFunc {
	if w.timer.Stop() {
		return reply
	}
	close(w.stopped)
	_ = w.request.client.SetReadDeadline(time.Now())
	<-w.done
	_ = w.request.client.SetReadDeadline(time.Time{})
	if !w.sentFirstByte {
		return reply
	}
	return func(out io.Writer, m *member, e *proxyError) error { return reply(&skipFirstByte{out: out}, m, e) }
}

func (w *hangUpWatch) clientLeft() bool {
	c := w.request.client
	buf := make([]byte, 512)
	for len(c.pending) < maxEarlyBytes {
		n, err := c.Conn.Read(buf)
		c.pending = append(c.pending, buf[:n]...)
		switch {
		case errors.Is(err, io.EOF):
			return w.refusesReply()
		case err != nil:
			return !errors.Is(err, os.ErrDeadlineExceeded)
		}
	}
	return false
}

func (w *hangUpWatch) refusesReply() bool {
	c := w.request.client
	first := byte('H') // of "HTTP/1.1"
	if w.request.protocol == protocolSOCKS {
		first = socks5.Version
	}
	_ = c.SetWriteDeadline(time.Now().Add(lingerTimeout)) // earlier responses may have filled the buffer
	_, err := c.Write([]byte{first})
	_ = c.SetWriteDeadline(time.Time{})
	w.sentFirstByte = err == nil
	for err == nil {
		select {
		case <-w.stopped:
			return false
		case <-time.After(hangUpInterval):
			_, err = c.socket().Write(nil) // after EOF, only a write reports a reset
		}
	}
	return true
}

// skipFirstByte drops the first byte that is written to it.
type skipFirstByte struct {
	out     io.Writer
	skipped bool
}

func (s *skipFirstByte) Write(p []byte) (int, error) {
	if s.skipped || len(p) == 0 {
		return s.out.Write(p)
	}
	s.skipped = true
	n, err := s.out.Write(p[1:])
	return n + 1, err
}
