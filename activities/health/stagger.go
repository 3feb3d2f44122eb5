package health

import (
	"context"
	"sync"
	"time"
)

// A round schedules all of its batches at once. If a worker also started them at once, its memory
// would grow with the fleet: each batch has 200 connections open, with a TLS handshake on each.
//
// Running one batch at a time would not do either. A single hanging proxy keeps its batch waiting for
// 25 seconds, though at almost no cost. So a batch holds up the next one only for headStart, which is
// about as long as its working proxies need.
const (
	headStart = time.Second
	// maxStaggerDelay leaves a batch in which every proxy hangs the time to finish.
	maxStaggerDelay = 20 * time.Second
)

// stagger spreads the starts of a worker's batches. The zero value is ready for use.
type stagger struct {
	once sync.Once
	turn chan struct{} // full during a batch's head start
}

// await returns when the caller may start its batch. The caller must call done at the batch's end.
func (s *stagger) await(ctx context.Context) (done func()) {
	s.once.Do(func() { s.turn = make(chan struct{}, 1) })
	select {
	case s.turn <- struct{}{}:
		done = sync.OnceFunc(func() { <-s.turn })
		time.AfterFunc(headStart, done)
		return done
	case <-time.After(maxStaggerDelay):
	case <-ctx.Done():
	}
	return func() {}
}
