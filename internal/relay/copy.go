package relay

import (
	"errors"
	"os"
	"sync"
	"time"
)

const (
	bufferSize = 64 << 10
	// idleBufferSize is what a stream holds while it waits in an ordinary Read.
	idleBufferSize = 1 << 10
	// burstTime is how long a stream may wait for data with a borrowed buffer or pipe.
	burstTime = 250 * time.Millisecond
)

// bufferPool lends buffers of one size.
type bufferPool struct {
	size int
	pool sync.Pool
}

var (
	buffers = &bufferPool{size: bufferSize}
	// recordBuffers are for responses that arrive in TLS records, which would not fill a larger buffer.
	recordBuffers = &bufferPool{size: 16 << 10}
)

func (p *bufferPool) get() *[]byte {
	if b, ok := p.pool.Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, p.size))
}

func (p *bufferPool) put(b *[]byte) { p.pool.Put(b) }

// copyPortable copies from any connection. It returns the read error, io.EOF or errWrite.
func (s *stream) copyPortable() error {
	buf := make([]byte, idleBufferSize)
	for {
		n, err := s.copyOnce(buf)
		if err == nil && n == len(buf) {
			err = s.burst(s.copyBuffered)
		}
		if err != nil {
			return err
		}
	}
}

func (s *stream) copyBuffered() error {
	buf := buffers.get()
	defer buffers.put(buf)
	for {
		if _, err := s.copyOnce(*buf); err != nil {
			return err
		}
	}
}

func (s *stream) copyOnce(buf []byte) (int, error) {
	n, err := s.src.Read(buf)
	if n > 0 {
		if err := s.forward(buf[:n]); err != nil {
			return n, err
		}
	}
	return n, err
}

// burst runs loop for burstTime, and returns nil if the stream should continue.
func (s *stream) burst(loop func() error) error {
	src, ok := s.src.(interface{ SetReadDeadline(time.Time) error })
	if !ok {
		return loop()
	}
	// A deadline fails only on a closed connection, which the next read reports.
	_ = src.SetReadDeadline(time.Now().Add(burstTime))
	err := loop()
	_ = src.SetReadDeadline(time.Time{})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}
