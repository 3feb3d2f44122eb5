package health

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// A round schedules all of its batches at once. If a worker also started them at once, its memory
// would grow with the fleet: each batch has 200 connections open, with a TLS handshake on each.
//
// Running one batch at a time would not do either. A single hanging proxy keeps its batch waiting for
// 25 seconds, though at almost no cost. So a batch holds up the next one for headStart. That time is
// renewed while its probes keep ending, unless the waiting batches need the rest of maxStaggerDelay for
// their own head starts.
const (
	headStart = time.Second
	// maxStaggerDelay leaves a batch in which every proxy hangs the time to finish.
	maxStaggerDelay = 20 * time.Second
)

// stagger spreads the starts of a worker's batches. The zero value is ready for use.
type stagger struct {
	once    sync.Once
	turn    chan struct{} // full during a batch's head start
	waiting atomic.Int64
}

// await returns when the caller may start its batch. The caller must set progress whenever a probe ends, and call done
// at the batch's end.
func (s *stagger) await(ctx context.Context, progress *atomic.Bool) (done func()) {
	s.once.Do(func() { s.turn = make(chan struct{}, 1) })
	lastStart := time.Now().Add(maxStaggerDelay)
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	select {
	case s.turn <- struct{}{}:
		ctx, done = context.WithCancel(ctx)
		go s.hold(ctx, progress, lastStart)
		return done
	case <-time.After(maxStaggerDelay):
	case <-ctx.Done():
	}
	return func() {}
}

// hold gives up the turn when the batch has ended or its head start is over.
func (s *stagger) hold(ctx context.Context, progress *atomic.Bool, lastStart time.Time) {
	defer func() { <-s.turn }()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(headStart):
		}
		isWorking := progress.Swap(false)
		neededByOthers := time.Duration(s.waiting.Load()) * headStart
		if !isWorking || time.Until(lastStart) <= neededByOthers {
			return
		}
	}
}
