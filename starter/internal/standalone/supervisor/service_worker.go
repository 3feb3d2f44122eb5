package supervisor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// releaseTimeout is how long a worker has to hand over. No connection is accepted meanwhile.
const releaseTimeout = 10 * time.Second

// slowRestart is when a restart says what it is waiting for.
const slowRestart = 5 * time.Second

// workerService is the worker of a run, as a keeper's service.
type workerService struct {
	state   *statedir.Dir
	logf    func(format string, args ...any)
	reports chan supervision.Report

	config   Config // with which current was started
	sockets  sockets.Set
	current  *workerProcess
	replaced []*workerProcess // finishing their connections
	grace    longestGrace

	serving atomic.Pointer[workerProcess] // current, for other goroutines than the keeper's
}

// startFirst returns when the run's first worker is ready.
func (s *workerService) startFirst(ctx context.Context) error {
	opts := workerOptions{config: s.config, sockets: s.sockets, startsLog: true}
	opts.start.Edited = s.config.Worker.Applied
	opts.start.IgnoresMemory = s.config.Worker.IgnoresMemory
	w, err := s.spawn(opts)
	if err != nil {
		return err
	}
	s.current = w
	s.serving.Store(w)
	err = w.await(ctx, w.ready)
	if err != nil && w.Exited() {
		return w.ExitError() // the end of the log says more than the worker's last words
	}
	return err
}

func (s *workerService) Start(context.Context) error {
	opts := workerOptions{config: s.config, sockets: s.sockets}
	opts.start.Edited = *s.current.edited.Load()
	next, err := s.spawn(opts)
	if err == nil {
		s.current = next
		s.serving.Store(next)
	}
	return err
}

func (s *workerService) Exited() <-chan struct{} { return s.current.Done() }

func (s *workerService) ExitReason() string {
	if failure := s.current.lastWords(); failure != "" {
		return "failed (" + failure + ")"
	}
	return s.current.ExitReason()
}

// Check asks for liveness only. A worker is not ready while Temporal or a vendor's list is missing, and a restart would
// cure neither.
func (s *workerService) Check(ctx context.Context) error {
	url := s.config.Worker.LivenessURL
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("%s gives no answer", url)
	}
	return resp.Body.Close()
}

func (s *workerService) Kill() { s.current.Kill() }

// replace starts a worker with the settings of next, and lets it take over once it is prepared. With an error, nothing
// has changed. Package supervision describes the steps.
func (s *workerService) replace(ctx context.Context, next Config, set sockets.Set, say func(string)) error {
	old := s.current
	opts := workerOptions{config: next, sockets: set}
	opts.start.Standby = !old.Exited() // otherwise nothing serves, and the new worker must not wait for Temporal
	opts.start.AwaitList = opts.start.Standby && old.listed.Load()
	w, err := s.spawn(opts)
	if err != nil {
		return err
	}
	if opts.start.Standby {
		if err := s.awaitPrepared(ctx, w, say); err != nil {
			w.Kill()
			return err
		}
	}

	// A port that is given up must close with the old worker's socket, or connections would queue where none accepts.
	s.sockets.CloseExcept(set)
	old.link.Send(supervision.Message{Kind: supervision.HandOver})
	releaseCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if err := old.await(releaseCtx, old.released); err != nil {
		old.Kill()
	}
	w.link.Send(supervision.Message{Kind: supervision.Serve})

	s.replaced = slices.DeleteFunc(append(s.replaced, old), (*workerProcess).Exited)
	s.config = next
	s.sockets = set
	s.current = w
	s.serving.Store(w)
	return nil
}

// awaitPrepared gives up if the current worker exits meanwhile. Nothing serves then, and w may be waiting for a
// Temporal or a list that does not come.
func (s *workerService) awaitPrepared(ctx context.Context, w *workerProcess, say func(string)) error {
	ctx, cancel := context.WithTimeout(ctx, child.StartTimeout)
	defer cancel()
	progress := time.AfterFunc(slowRestart, func() { say("the new worker is waiting for " + *w.waitingFor.Load() + " …") })
	defer progress.Stop()
	ctx, stop := s.current.Watch(ctx)
	defer stop()
	err := w.await(ctx, w.prepared)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("after %s, it was still waiting for %s; see %s", child.StartTimeout, *w.waitingFor.Load(), w.Log)
	}
	return err
}

// stop returns when every worker has exited.
func (s *workerService) stop(killCtx context.Context) {
	// A port should now refuse its clients once the worker has closed it, rather than keep them waiting.
	s.sockets.CloseExcept(nil)
	workers := slices.Clone(s.replaced)
	if s.current != nil && !s.current.Exited() {
		s.logf("stopping %s …", s.current.Name)
		workers = append(workers, s.current)
	}
	var stops sync.WaitGroup
	for _, w := range workers {
		stops.Go(func() { w.Stop(killCtx, s.grace.stopTimeout()) })
	}
	stops.Wait()
	_ = os.Remove(s.state.Path(statedir.GraceFile))
}
