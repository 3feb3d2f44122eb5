package lifecycle

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

const (
	workers              = 2
	minUptime, maxUptime = 3 * time.Second, 9 * time.Second
	maxDowntime          = 1500 * time.Millisecond
)

// supervisor repeatedly starts and kills one worker process.
type supervisor struct {
	start  func() (*scenario.WorkerProcess, error)
	random *rand.Rand
	kills  *atomic.Int64
}

// run keeps a worker running until ctx is done, killing it at random until faultsDone is closed.
func (s *supervisor) run(ctx context.Context, faultsDone <-chan struct{}) error {
	for ctx.Err() == nil {
		if err := s.runOnce(ctx, faultsDone); err != nil {
			return err
		}
		select {
		case <-time.After(s.randomDuration(0, maxDowntime)):
		case <-faultsDone:
		case <-ctx.Done():
		}
	}
	return nil
}

// runOnce runs one worker until it is killed or exits.
func (s *supervisor) runOnce(ctx context.Context, faultsDone <-chan struct{}) error {
	p, err := s.start()
	if err != nil {
		return err
	}
	defer func() { _ = p.Kill() }() // it may have exited
	select {
	case <-time.After(s.randomDuration(minUptime, maxUptime)):
		if p.Ready() {
			s.kills.Add(1)
		}
		return nil
	case <-faultsDone:
	case <-p.Exited():
		return nil
	case <-ctx.Done():
		return nil
	}
	select {
	case <-p.Exited():
	case <-ctx.Done():
	}
	return nil
}

func (s *supervisor) randomDuration(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(s.random.Int64N(int64(hi-lo)))
}
