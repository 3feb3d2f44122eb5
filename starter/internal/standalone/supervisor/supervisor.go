package supervisor

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	maxLogBytes      = 32 << 20
	logCheckInterval = 2 * time.Second
)

// Supervisor holds the processes and ports of one run.
type Supervisor struct {
	state *statedir.Dir
	logf  func(format string, args ...any)

	temporal       temporalService
	worker         workerService
	temporalKeeper *keeper
	workerKeeper   *keeper
	closeWebUI     func()
}

// Open opens the ports of cfg, and starts no process. Unless it fails, the caller must call Stop.
func Open(ctx context.Context, cfg Config, logf func(format string, args ...any)) (*Supervisor, error) {
	set, err := sockets.Open(ctx, cfg.Worker.Sockets, nil)
	if err != nil {
		return nil, err
	}
	closeWebUI, err := cfg.serveWebUI(ctx)
	if err != nil {
		set.CloseExcept(nil)
		return nil, err
	}
	state := cfg.Temporal.State
	s := &Supervisor{
		state:      state,
		logf:       logf,
		temporal:   temporalService{logf: logf, server: cfg.Temporal},
		worker:     workerService{state: state, logf: logf, config: cfg, sockets: set},
		closeWebUI: closeWebUI,
	}
	s.worker.reports = make(chan supervision.Report, 1)
	s.temporalKeeper = newKeeper("Temporal", &s.temporal, logf)
	s.workerKeeper = newKeeper("the worker", &s.worker, logf)
	return s, nil
}

// PrepareDatabase must precede StartTemporal. If the version of Temporal has changed, it tries the new one on a
// copy of the database, and then migrates the database. That takes longer for a larger one, so it has no time limit.
func (s *Supervisor) PrepareDatabase(ctx context.Context) error {
	s.temporal.server.RemoveTrial()
	return s.temporal.prepareDatabase(ctx)
}

// StartTemporal returns when the server responds.
func (s *Supervisor) StartTemporal(ctx context.Context) error { return s.temporal.startFirst(ctx) }

// StartWorker returns when the worker is ready. If either process exits first, the error is a *child.ExitError. After
// an exit of the worker, StartWorker may be called again.
func (s *Supervisor) StartWorker(ctx context.Context) error {
	s.worker.current = nil
	ctx, stop := s.Watch(ctx)
	defer stop()
	if err := s.worker.startFirst(ctx); err != nil {
		return err
	}
	return s.temporal.recordVersion()
}

// FaultsAtStart returns the problems of the files that the worker has started with.
// Call it between StartWorker and Keep.
func (s *Supervisor) FaultsAtStart() []v1.FleetProblem { return s.worker.current.faults }

// Watch returns a context that also ends if a process that has been started so far exits. Its cause is then a
// *child.ExitError.
func (s *Supervisor) Watch(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx) // also ends the contexts below
	if s.temporal.current != nil {
		ctx, _ = s.temporal.current.Watch(ctx)
	}
	if s.worker.current != nil {
		ctx, _ = s.worker.current.Watch(ctx)
	}
	return ctx, cancel
}

// Keep keeps both processes running, and rotates their logs, until ctx is done.
func (s *Supervisor) Keep(ctx context.Context) {
	var tasks sync.WaitGroup
	tasks.Go(func() { s.temporalKeeper.Run(ctx) })
	tasks.Go(func() { s.workerKeeper.Run(ctx) })
	tasks.Go(func() { s.rotateLogs(ctx) })
	tasks.Wait()
}

// TemporalHistory returns the failures of Temporal that Keep has seen.
func (s *Supervisor) TemporalHistory() History { return s.temporalKeeper.History() }

// WorkerHistory returns the failures of the worker that Keep has seen.
func (s *Supervisor) WorkerHistory() History { return s.workerKeeper.History() }

// Reports receives the fleet's status from whichever worker is serving.
func (s *Supervisor) Reports() <-chan supervision.Report { return s.worker.reports }

// CheckExits returns nil if the gateway gets an answer from the exits, and otherwise what is missing. Calls must follow
// StartWorker and must not overlap, and there must be none after ctx has ended one.
func (s *Supervisor) CheckExits(ctx context.Context, exits supervision.Exits) error {
	errNoWorker := errors.New("waiting for the worker")
	w := s.worker.serving.Load()
	if err := w.await(ctx, w.ready); err != nil {
		return errNoWorker
	}
	w.link.Send(supervision.Message{Kind: supervision.CheckExits, Exits: exits})
	select {
	case missing := <-w.exitsChecked:
		if missing != "" {
			return errors.New(missing)
		}
		return nil
	case <-w.Done():
		return errNoWorker
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Supervisor) rotateLogs(ctx context.Context) {
	failing := map[string]bool{}
	timing.Every(ctx, logCheckInterval, func() {
		for _, name := range []string{statedir.WorkerLog, statedir.ServerLog} {
			err := logfile.Rotate(s.state.Path(statedir.LogDir, name), maxLogBytes)
			if err != nil && !failing[name] {
				s.logf("warning: cannot rotate %s; retrying: %v", name, err)
			}
			failing[name] = err != nil
		}
	})
}

// Stop stops every process, and kills those that are left when killCtx is done. The worker goes first, so that it can
// report its last activity results to Temporal. Those that it has replaced stop with it.
func (s *Supervisor) Stop(killCtx context.Context) {
	s.worker.stop(killCtx)
	if server := s.temporal.current; server != nil && !server.Exited() {
		s.logf("stopping %s …", server.Name)
		server.Stop(killCtx, temporal.StopTimeout)
	}
	if s.temporal.hasResponded {
		if err := s.temporal.server.MergeWriteAheadLog(killCtx); err != nil {
			s.logf("warning: %v", err)
		}
	}
	s.closeWebUI()
}

// UntilNextSignal returns a context that outlasts ctx, and ends with the next Ctrl-C or SIGTERM.
func UntilNextSignal(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt, syscall.SIGTERM)
}

// Explain returns the error to show for a run that has ended with err, which may be nil. It prefers the root cause to
// the step that has failed because of it. ctx ends when the user interrupts the run.
func Explain(ctx context.Context, err error) error {
	if damaged, ok := errors.AsType[*temporal.DamageError](err); ok { // it explains the server's exit
		return damaged
	}
	if exit, ok := errors.AsType[*child.ExitError](err); ok {
		return exit
	}
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted during startup; all started processes were stopped")
	}
	return err
}
