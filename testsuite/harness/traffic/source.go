// Package traffic keeps requests flowing while a suite changes or breaks a fleet, and records how each has ended.
package traffic

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// Source runs clients in the background, and collects their results. R is Request, unless a suite needs to know more.
type Source[R any] struct {
	starting context.Context //nolint:containedctx // done once no more requests may start
	stop     context.CancelFunc
	running  sync.WaitGroup

	mu      sync.Mutex
	results []R
}

// NewSource returns a source without clients. It starts requests until Stop is called or ctx is done.
func NewSource[R any](ctx context.Context) *Source[R] {
	s := new(Source[R])
	s.starting, s.stop = context.WithCancel(ctx) //nolint:gosec // Stop cancels it
	return s
}

// Repeat adds a client that sends one request at a time, with a pause before each.
func (s *Source[R]) Repeat(pause time.Duration, send func() R) {
	s.running.Go(func() {
		for sleep.For(s.starting, pause) == nil {
			s.record(send())
		}
	})
}

// Pace starts count requests, one at each interval, however long the earlier ones take. It numbers them from 0.
// After a delay, it catches up.
func (s *Source[R]) Pace(interval time.Duration, count int, send func(n int) R) {
	start := time.Now()
	s.running.Go(func() {
		for n := range count {
			due := start.Add(time.Duration(n) * interval)
			if err := sleep.For(s.starting, time.Until(due)); err != nil {
				return
			}
			s.running.Go(func() { s.record(send(n)) })
		}
	})
}

func (s *Source[R]) record(result R) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.results = append(s.results, result)
}

// Results returns the requests that have ended, in that order.
func (s *Source[R]) Results() []R {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.results)
}

// Wait returns the results once each Pace has reached its count, and the requests have ended.
func (s *Source[R]) Wait() []R {
	s.running.Wait()
	return s.Results()
}

// Stop starts no more requests, lets those in flight end, and returns the results.
func (s *Source[R]) Stop() []R {
	s.stop()
	return s.Wait()
}
