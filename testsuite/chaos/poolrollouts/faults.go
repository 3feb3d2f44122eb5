package poolrollouts

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

const (
	workers = 2
	outage  = 5 * time.Second
	// triggerInterval is short, so that a kill lands among the calls of the step that triggered it.
	triggerInterval = 10 * time.Millisecond
)

// inject carries out the faults in order, each once it is due. If one is not due in time, it and
// the rest are left out, which the report shows as gaps.
func (s *suite) inject(ctx context.Context, faults []fault, due func(fault) bool) error {
	for n := range faults {
		f := &faults[n]
		for start := time.Now(); !due(*f) || !s.workersReady(); {
			if time.Since(start) > settleTimeout {
				return nil
			}
			if err := sleep.For(ctx, triggerInterval); err != nil {
				return err
			}
		}
		f.At = time.Now()
		s.Logf("%s: killing %s", f.At.Format(clockFormat), f.Target)
		restart := s.restartWorkers
		if f.Target == targetTemporal {
			restart = s.restartTemporal
		}
		if err := restart(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *suite) restartTemporal(ctx context.Context) error {
	if err := s.Server.Stop(os.Kill); err != nil {
		return err
	}
	if err := sleep.For(ctx, outage); err != nil {
		return err
	}
	return s.Server.Start(ctx)
}

// restartWorkers kills all workers at once, so that every task in progress is lost.
func (s *suite) restartWorkers(context.Context) error {
	s.killWorkers()
	for n := range workers {
		p, err := s.StartWorkerProcess(n, s.socket)
		if err != nil {
			return err
		}
		s.workers = append(s.workers, p)
	}
	return nil
}

func (s *suite) killWorkers() {
	for _, p := range s.workers {
		_ = p.Kill() // it may have exited
	}
	s.workers = nil
}

func (s *suite) workersReady() bool {
	return !slices.ContainsFunc(s.workers, func(p *scenario.WorkerProcess) bool { return !p.Ready() })
}
