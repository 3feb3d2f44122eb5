package lifecycle

import (
	"context"
	"errors"
	"sync"

	"github.com/egressfleet/egressfleet/internal/supervision"
)

// This file is the worker's side of the protocol in package supervision.

var errReplaced = errors.New("another worker takes over")

// Instructions returns the supervisor's first message, which is empty without a supervisor.
func (p *Process) Instructions() supervision.Start {
	if p.supervisor == nil {
		return supervision.Start{}
	}
	return p.supervisor.Start
}

// CanRestart reports whether "egressfleet restart" applies to this process. "dev" passes no listeners.
func (p *Process) CanRestart() bool {
	return p.supervisor != nil && len(p.supervisor.Listeners) > 0
}

// Tell sends m to the supervisor, if there is one.
func (p *Process) Tell(m supervision.Message) {
	if p.supervisor != nil {
		p.supervisor.Send(m)
	}
}

// followSupervisor returns a context that also ends when the supervisor has gone, or with errReplaced.
func (p *Process) followSupervisor(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if link := p.supervisor; link != nil {
		allowServing := sync.OnceFunc(func() { close(p.mayServe) })
		go func() {
			defer cancel(nil)
			for m, ok := link.Receive(); ok; m, ok = link.Receive() {
				switch m.Kind {
				case supervision.Serve:
					allowServing()
				case supervision.HandOver:
					cancel(errReplaced)
				case supervision.CheckExits:
					p.exitChecks <- m.Exits // one at a time
				default:
				}
			}
		}()
	}
	return ctx, func() { cancel(nil) }
}

// AnswerExitChecks has check answer the supervisor's CheckExits.
func (p *Process) AnswerExitChecks(ctx context.Context, check func(context.Context, supervision.Exits) string) {
	p.Go(ctx, UntilExit, func(ctx context.Context) {
		for {
			select {
			case <-ctx.Done():
				return
			case exits := <-p.exitChecks:
				p.Tell(supervision.Message{Kind: supervision.CheckExits, Text: check(ctx, exits)})
			}
		}
	})
}

// AwaitHandOver is a standby's last step before it serves.
func (p *Process) AwaitHandOver(ctx context.Context) error {
	p.Tell(supervision.Message{Kind: supervision.Prepared})
	select {
	case <-p.mayServe:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Lingering is a server that keeps its open connections when a successor takes the new ones.
type Lingering interface {
	// HandOver returns once the successor may serve. The channel is closed when the last client has left.
	HandOver() (ended <-chan struct{})
}

// LingerFor makes a replaced process wait for l.
func (p *Process) LingerFor(l Lingering) { p.lingering = l }

// BeforeLeaving has f called once, before the process hands over or begins to drain.
func (p *Process) BeforeLeaving(f func()) { p.leaving = append(p.leaving, f) }

// IsReplaced reports whether a successor has taken over.
func (p *Process) IsReplaced() bool { return p.replaced.Load() }

// handOver leaves new connections and activities to a successor, and returns when the gateway's last client has left
// or ctx is done.
func (p *Process) handOver(ctx context.Context) error {
	p.log.Info("handing over to a new worker, and finishing the open connections")
	p.replaced.Store(true)
	for _, l := range p.inherited {
		l.release()
	}
	for _, stop := range p.handOvers {
		go stop() //nolint:errcheck // Process.stop waits for the same result
	}
	if p.lingering == nil {
		p.Tell(supervision.Message{Kind: supervision.Released})
		return nil
	}
	ended := p.lingering.HandOver()
	p.Tell(supervision.Message{Kind: supervision.Released})
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return nil
	case err := <-p.failed:
		return err
	}
}
