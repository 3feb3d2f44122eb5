package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/internal/supervision"
)

// Span says how long a part runs when a successor replaces its process.
type Span int

const (
	// UntilHandOver is for work that only one process may do. Two workers would each keep the firewalls, and probe
	// through the other's echo server.
	UntilHandOver Span = iota
	// UntilExit is for what the gateway's open connections need.
	UntilExit
)

// UsageError reports an invalid flag, setting or file. Starting again does not help.
type UsageError struct{ error }

// Usage marks err as a UsageError.
func Usage(err error) error { return UsageError{err} }

// Unwrap returns the cause.
func (e UsageError) Unwrap() error { return e.error }

// Process owns the goroutines and cleanups of a worker. Only the start function of Run may register them. The other
// methods are safe for concurrent use.
type Process struct {
	log        *slog.Logger
	supervisor *supervision.Supervisor // may be nil

	leaving   []func()
	drains    []func() error
	stops     []func() error
	handOvers []func() error // those of drains and stops that are UntilHandOver
	inherited []*gatedListener
	lingering Lingering // may be nil

	failed   chan error    // receives the first failure of a part
	serving  chan struct{} // closed once connections may be accepted
	mayServe chan struct{} // closed when the supervisor lets a standby take over
	ready    atomic.Pointer[func() bool]
	up       atomic.Bool
	replaced atomic.Bool
	stopping atomic.Bool

	statusChanged chan struct{}
	exitChecks    chan supervision.Exits
}

// New returns a Process without parts. supervisor may be nil.
func New(log *slog.Logger, supervisor *supervision.Supervisor) *Process {
	return &Process{
		log:        log,
		supervisor: supervisor,
		failed:     make(chan error, 1),
		serving:    make(chan struct{}),
		mayServe:   make(chan struct{}),

		statusChanged: make(chan struct{}, 1),
		exitChecks:    make(chan supervision.Exits, 1),
	}
}

// Run calls start, and waits until a part fails or ctx is done, which is not an error. It then stops every part.
func (p *Process) Run(ctx context.Context, start func(context.Context) error) error {
	untilReplaced, stopFollowing := p.followSupervisor(ctx)
	err := p.startAndWait(untilReplaced, start)
	for _, f := range p.leaving {
		f()
	}
	if err == nil && errors.Is(context.Cause(untilReplaced), errReplaced) {
		err = p.handOver(ctx)
	}
	if err == nil {
		p.log.Info("stopping")
	}
	stopFollowing()
	return errors.Join(err, p.stop())
}

func (p *Process) startAndWait(ctx context.Context, start func(context.Context) error) error {
	if err := start(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // interrupted during startup
		}
		return err
	}
	p.Tell(supervision.Message{Kind: supervision.Ready})
	select {
	case <-ctx.Done():
		return nil
	case err := <-p.failed:
		return err
	}
}

// MarkUp records that every part has started.
func (p *Process) MarkUp() { p.up.Store(true) }

// IsUp reports whether MarkUp has been called.
func (p *Process) IsUp() bool { return p.up.Load() }

// ReadyWhen sets the condition of Ready.
func (p *Process) ReadyWhen(ready func() bool) { p.ready.Store(&ready) }

// Ready reports whether the process can do its job. It cannot before ReadyWhen, or while it stops.
func (p *Process) Ready() bool {
	ready := p.ready.Load()
	return ready != nil && !p.stopping.Load() && (*ready)()
}

// OnStop registers a cleanup.
func (p *Process) OnStop(span Span, stop func() error) {
	p.stops = append(p.stops, p.limit(span, stop))
}

// OnDrain registers a function that runs while the servers drain.
func (p *Process) OnDrain(f func()) {
	p.drains = append(p.drains, func() error {
		f()
		return nil
	})
}

// Go runs work in a goroutine, with the values of ctx. Its cleanup cancels the work, and waits for it.
func (p *Process) Go(ctx context.Context, span Span, work func(context.Context)) {
	p.Serve(ctx, "", span, func(ctx context.Context) error {
		work(ctx)
		<-ctx.Done()
		return nil
	})
}

// Serve is Go for a server. If serve returns before it is cancelled, the process fails.
func (p *Process) Serve(ctx context.Context, name string, span Span, serve func(context.Context) error) {
	p.OnStop(span, p.background(ctx, name, serve))
}

// ServeClients is Serve for a server that must drain before any cleanup runs.
func (p *Process) ServeClients(ctx context.Context, name string, span Span, serve func(context.Context) error) {
	stop := p.background(ctx, name, serve)
	p.drains = append(p.drains, p.limit(span, stop))
}

// limit returns stop, and arranges that handOver calls it too if span says so.
func (p *Process) limit(span Span, stop func() error) func() error {
	once := sync.OnceValue(stop)
	if span == UntilHandOver {
		p.handOvers = append(p.handOvers, once)
	}
	return once
}

func (p *Process) stop() error {
	p.stopping.Store(true)
	errs := make([]error, len(p.drains))
	var wg sync.WaitGroup
	for i, drain := range p.drains {
		wg.Go(func() { errs[i] = drain() })
	}
	wg.Wait()
	for i := len(p.stops) - 1; i >= 0; i-- {
		errs = append(errs, p.stops[i]())
	}
	return errors.Join(errs...)
}

// Fail makes Run return err. Only the first failure is reported.
func (p *Process) Fail(name string, err error) {
	select {
	case p.failed <- fmt.Errorf("%s: %w", name, err):
	default:
	}
}

// background runs serve in a goroutine. stop cancels it and waits for it to return.
func (p *Process) background(
	ctx context.Context, name string, serve func(context.Context) error,
) (stop func() error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() {
		err := serve(ctx)
		if ctx.Err() == nil {
			p.Fail(name, errors.Join(errors.New("stopped unexpectedly"), err))
			err = nil // already reported
		}
		done <- err
	}()
	return func() error {
		cancel()
		if err := <-done; err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
}
