package clientconn

import (
	"errors"
	"io"
	"os"
	"time"
)

const (
	// hangUpInterval is the delay before a waiting client is watched, which spares a quick tunnel the
	// goroutine, and the time between checks for a reset.
	hangUpInterval = 50 * time.Millisecond
	// maxEarlyBytes bounds the data that is read from a waiting client. One that sends more is not watched.
	maxEarlyBytes = 16 << 10
)

// HangUpWatch cancels a tunnel request whose client leaves before it has its reply.
//
// The end of the client's data does not prove that it has left, since it may have half-closed. The
// watch then sends the first byte of the reply, which is the same for success and failure. A closed
// socket answers with a reset, and a half-closed one accepts it.
type HangUpWatch struct {
	conn          *Conn
	firstByte     byte // of the reply
	timer         *time.Timer
	stopped, done chan struct{}
	sentFirstByte bool
}

// WatchHangUp takes over c until Stop is called. firstByte starts every possible reply.
func (c *Conn) WatchHangUp(firstByte byte, cancel func()) *HangUpWatch {
	w := &HangUpWatch{conn: c, firstByte: firstByte, stopped: make(chan struct{}), done: make(chan struct{})}
	w.timer = time.AfterFunc(hangUpInterval, func() {
		defer close(w.done)
		if w.clientLeft() {
			cancel()
		}
	})
	return w
}

// Stop ends the watch, and returns the writer for the whole reply.
func (w *HangUpWatch) Stop() io.Writer {
	if w.timer.Stop() {
		return w.conn
	}
	close(w.stopped)
	_ = w.conn.SetReadDeadline(time.Now())
	<-w.done
	_ = w.conn.SetReadDeadline(time.Time{})
	if !w.sentFirstByte {
		return w.conn
	}
	return &skipFirstByte{out: w.conn}
}

func (w *HangUpWatch) clientLeft() bool {
	c := w.conn
	buf := make([]byte, 512)
	for len(c.Pending) < maxEarlyBytes {
		n, err := c.Conn.Read(buf)
		c.Pending = append(c.Pending, buf[:n]...)
		switch {
		case errors.Is(err, io.EOF):
			return w.refusesReply()
		case err != nil:
			return !errors.Is(err, os.ErrDeadlineExceeded)
		}
	}
	return false
}

func (w *HangUpWatch) refusesReply() bool {
	c := w.conn
	_ = c.SetWriteDeadline(time.Now().Add(LingerTimeout)) // earlier responses may have filled the buffer
	_, err := c.Write([]byte{w.firstByte})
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
