package terminal

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stalledAfter is how long a write waits for its reader.
	stalledAfter = 2 * time.Second
	// maxQueued bounds the writes that wait, because a fleet can run for months.
	maxQueued = 5000
	// closeTimeout is how long Close waits for the reader.
	closeTimeout = 10 * time.Second
)

// Output passes text on in order, without letting its reader hold up the writer. It is safe for concurrent use.
//
// A pager, a terminal after Ctrl-S or a stuck logger may stop reading for good. A plain write would then keep a fleet
// from restarting its worker, or a run from deleting its instances. Errors are ignored for the same reason.
type Output struct {
	to     io.Writer
	queued atomic.Int64

	mu        sync.Mutex
	written   chan struct{} // closed once the latest text is; nil before the first
	isStalled bool
	dropped   int // writes since the last one that was queued
}

// NewOutput returns an Output that writes to w.
func NewOutput(w io.Writer) *Output { return &Output{to: w} }

// Write usually returns once text is written, which keeps it in order with what other programs print.
func (o *Output) Write(text []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queued.Load() >= maxQueued {
		o.dropped++
		return len(text), nil
	}

	wasStalled := o.isStalled && !isClosed(o.written)
	o.reportDropped()
	o.enqueue(slices.Clone(text))
	if wasStalled {
		return len(text), nil
	}
	select {
	case <-o.written:
		o.isStalled = false
	case <-time.After(stalledAfter):
		o.isStalled = true
	}
	return len(text), nil
}

func (o *Output) reportDropped() {
	if o.dropped > 0 {
		o.enqueue(fmt.Appendf(nil, "(%d messages are left out here, because nothing read this output)\n", o.dropped))
		o.dropped = 0
	}
}

func (o *Output) enqueue(text []byte) {
	previous := o.written
	written := make(chan struct{})
	o.written = written
	o.queued.Add(1)
	go func() {
		defer close(written)
		if previous != nil {
			<-previous
		}
		_, _ = o.to.Write(text)
		o.queued.Add(-1)
	}()
}

// Flush returns once all text is written.
func (o *Output) Flush() { o.flush(nil) }

// Close is like Flush, but gives up on a reader that stays stuck. It is for a service that has been told to stop.
func (o *Output) Close() { o.flush(time.After(closeTimeout)) }

func (o *Output) flush(giveUp <-chan time.Time) {
	o.mu.Lock()
	o.reportDropped()
	written := o.written
	o.mu.Unlock()
	if written == nil {
		return
	}
	select {
	case <-written:
	case <-giveUp:
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
