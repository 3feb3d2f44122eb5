package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

// This file is the worker's side of the protocol in package supervision.

const listPollInterval = 100 * time.Millisecond

var errReplaced = errors.New("another worker takes over")

func (p *process) isStandby() bool {
	return p.opts.Supervisor != nil && p.opts.Supervisor.Start.Standby
}

// tell sends m to the supervisor, if there is one.
func (p *process) tell(m supervision.Message) {
	if p.opts.Supervisor != nil {
		p.opts.Supervisor.Send(m)
	}
}

// followSupervisor returns a context that also ends when the supervisor has gone, or with errReplaced.
func (p *process) followSupervisor(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if link := p.opts.Supervisor; link != nil {
		allowServing := sync.OnceFunc(func() { close(p.mayServe) })
		go func() {
			defer cancel(nil)
			for m, ok := link.Receive(); ok; m, ok = link.Receive() {
				switch m.Kind {
				case supervision.Serve:
					allowServing()
				case supervision.HandOver:
					cancel(errReplaced)
				default:
				}
			}
		}()
	}
	return ctx, func() { cancel(nil) }
}

// awaitList returns once the list of upstreams has loaded, if there is one.
func (p *process) awaitList(ctx context.Context) error {
	for p.upstreams != nil && !p.gateway.Load().HasList() {
		if err := sleep.For(ctx, listPollInterval); err != nil {
			return err
		}
	}
	return nil
}

// announceList tells the supervisor when a successor would have to wait for its own list.
func (p *process) announceList(ctx context.Context) error {
	if p.upstreams == nil {
		return nil
	}
	p.onStop(p.background(ctx, "list", func(ctx context.Context) error {
		if err := p.awaitList(ctx); err == nil {
			p.tell(supervision.Message{Kind: supervision.Listed})
		}
		<-ctx.Done()
		return nil
	}))
	return nil
}

// awaitHandOver is a standby's last step before it serves.
func (p *process) awaitHandOver(ctx context.Context) error {
	if p.opts.Supervisor.Start.AwaitList {
		p.tell(supervision.Message{Kind: supervision.Waiting, Text: "its list of upstreams, as the old worker has one"})
		if err := p.awaitList(ctx); err != nil {
			return err
		}
	}
	p.tell(supervision.Message{Kind: supervision.Prepared})
	select {
	case <-p.mayServe:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// untilReplaced returns stop, and arranges that handOver calls it too. Only what the gateway's open connections need
// may outlast that: two workers would each keep the firewalls, and probe through the other's echo server.
func (p *process) untilReplaced(stop func() error) func() error {
	once := sync.OnceValue(stop)
	p.handOvers = append(p.handOvers, once)
	return once
}

// handOver leaves new connections and activities to a successor, and returns when the gateway's last client has left
// or ctx is done.
func (p *process) handOver(ctx context.Context) error {
	p.log.Info("handing over to a new worker, and finishing the open connections")
	p.replaced.Store(true)
	for _, l := range p.inherited {
		l.release()
	}
	for _, stop := range p.handOvers {
		go stop() //nolint:errcheck // process.stop waits for the same result
	}
	g := p.gateway.Load()
	if g != nil {
		g.HandOver()
	}
	if p.state != nil {
		p.state.Release()
	}
	p.tell(supervision.Message{Kind: supervision.Released})
	if g == nil {
		return nil
	}
	select {
	case <-p.gatewayEnded:
		return nil
	case <-ctx.Done():
		return nil
	case err := <-p.failed:
		return err
	}
}
