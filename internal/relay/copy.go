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

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

var buffers bufferPool

func (p *bufferPool) Get() []byte {
	if b, ok := p.pool.Get().(*[bufferSize]byte); ok {
		return b[:]
	}
	return make([]byte, bufferSize)
}

func (p *bufferPool) Put(b []byte) { p.pool.Put((*[bufferSize]byte)(b)) }

// recordPool is a bufferPool for responses that arrive in TLS records, which would not fill a larger buffer.
type recordPool struct{ pool sync.Pool }

const recordBufferSize = 16 << 10

var recordBuffers recordPool

func (p *recordPool) Get() []byte {
	if b, ok := p.pool.Get().(*[recordBufferSize]byte); ok {
		return b[:]
	}
	return make([]byte, recordBufferSize)
}

func (p *recordPool) Put(b []byte) { p.pool.Put((*[recordBufferSize]byte)(b)) }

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
	buf := buffers.Get()
	defer buffers.Put(buf)
	for {
		if _, err := s.copyOnce(buf); err != nil {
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
