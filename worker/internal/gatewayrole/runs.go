package gatewayrole

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/history"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

const (
	// socketCheckInterval is how soon the socket for runs is back after the state directory has been removed.
	socketCheckInterval = time.Second
	// countInterval is how much of a run's traffic its summary lacks if this process is killed.
	countInterval = 250 * time.Millisecond
	// runEndTimeout bounds the count of a run's last requests, and then their delivery.
	runEndTimeout = 3 * time.Second
)

// ListenForRuns lets "egressfleet run" attach its port, if the supervisor has asked for that. A standby calls it only
// after its predecessor's HandOver, because it replaces that one's socket.
func (r *Role) ListenForRuns(ctx context.Context) {
	life := r.deps.Life
	path := life.Instructions().RunsSocket
	if path == "" {
		return
	}
	// The links outlast the socket. They count the traffic of a gateway that is finishing its connections.
	links := make(chan *net.UnixConn)
	life.Go(ctx, lifecycle.UntilExit, func(ctx context.Context) {
		var serving sync.WaitGroup
		defer serving.Wait()
		for {
			select {
			case conn := <-links:
				serving.Go(func() { r.serveRun(ctx, conn) })
			case <-ctx.Done():
				return
			}
		}
	})
	life.ServeClients(ctx, "the socket for runs", lifecycle.UntilHandOver, func(ctx context.Context) error {
		r.keepSocket(ctx, path, links)
		return nil
	})
}

// keepSocket passes the connections at path to links until ctx is done.
func (r *Role) keepSocket(ctx context.Context, path string, links chan<- *net.UnixConn) {
	hasFailed := false
	for ctx.Err() == nil {
		err := acceptLinks(ctx, path, links)
		if err != nil && !hasFailed {
			r.deps.Log.Warn(`"egressfleet run" cannot reach the gateway; retrying`, slog.String("error", err.Error()))
		}
		hasFailed = err != nil
		_ = sleep.For(ctx, socketCheckInterval)
	}
}

// acceptLinks returns when ctx is done or the socket has been removed.
func acceptLinks(ctx context.Context, path string, links chan<- *net.UnixConn) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		return err
	}
	l.SetUnlinkOnClose(false) // the path may be the successor's by then

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	go timing.Every(ctx, socketCheckInterval, func() {
		if _, err := os.Stat(path); err != nil {
			cancel()
		}
	})

	for {
		conn, err := l.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case links <- conn:
		case <-ctx.Done():
			_ = conn.Close()
		}
	}
}

// serveRun serves a run until it is over, or until the gateway has ended.
func (r *Role) serveRun(ctx context.Context, conn *net.UnixConn) {
	defer conn.Close()
	ctx, end := context.WithCancel(ctx)
	defer end()
	// A run that has been suspended reads nothing, and must not keep this process from exiting.
	context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now().Add(2 * runEndTimeout)) })
	link, err := runlink.Accept(conn)
	if err != nil {
		r.deps.Log.Warn("cannot attach a run", slog.String("error", err.Error()))
		return
	}
	defer link.Port.Close()
	port, err := r.newRunPort(link.Hello) //nolint:contextcheck // its routes use the request's
	if err != nil {
		link.Send(runlink.Message{Kind: runlink.Refused, Text: err.Error()})
		return
	}
	if link.Hello.History != "" {
		port.History = history.Open(link.Hello.History)
		defer port.History.Close()
	}
	r.links.add(link)
	go func() {
		link.AwaitEnd(port.WindDown)
		r.links.remove(link)
		end()
	}()

	sendTraffic := func() {
		if warning := port.TakeOverload(); warning != "" {
			link.Send(runlink.Message{Kind: runlink.Overloaded, Text: warning})
		}
		if reason := port.TakeNoExit(); reason != "" {
			link.Send(runlink.Message{Kind: runlink.NoExit, Text: reason})
		}
		for _, warning := range port.History.TakeWarnings() {
			link.Send(runlink.Message{Kind: runlink.OfHistory, Text: warning})
		}
		if holds := port.TakeHolds(); len(holds) > 0 {
			link.Send(runlink.Message{Kind: runlink.Holding, Holds: holds})
		}
		if traffic := port.Take(); !traffic.IsEmpty() {
			link.Send(runlink.Message{Kind: runlink.Counted, Traffic: &traffic})
		}
	}
	var tasks sync.WaitGroup
	tasks.Go(func() {
		for ticks := time.Tick(countInterval); ctx.Err() == nil; {
			select {
			case <-ticks:
			case <-port.Urgent:
			case <-ctx.Done():
			}
			sendTraffic()
		}
	})
	tasks.Go(func() { r.gateway.NoteSlowdowns(ctx, port) })
	link.Send(runlink.Message{Kind: runlink.Attached})
	accepting, release := context.WithCancel(ctx)
	if link.Hello.AwaitExit {
		tasks.Go(func() { r.awaitExit(accepting, link, port) })
	}
	r.gateway.AcceptRun(ctx, port.OnlyFor(link.Hello.UID, link.Port), port)
	release()
	if ctx.Err() == nil {
		link.Send(runlink.Message{Kind: runlink.Released})
	}
	tasks.Wait()

	counting, cancel := context.WithTimeout(context.WithoutCancel(ctx), runEndTimeout)
	defer cancel()
	r.gateway.EndRun(counting, port)
	sendTraffic()
	link.Send(runlink.Message{Kind: runlink.Ended})
}

func (r *Role) newRunPort(hello runlink.Hello) (_ *runport.Port, err error) {
	port := &runport.Port{Token: hello.Token, User: hello.User, StartBy: hello.StartBy, Urgent: make(chan struct{}, 1)}
	port.ResumeHolds(hello.Holds)
	port.Reports = r.reportsOfRun(port)
	if hello.Certificate == nil {
		return port, nil
	}
	port.Issuer, err = ca.FromPEM(hello.Certificate, hello.Key)
	if err != nil {
		return nil, errors.New("the gateway cannot use the run's CA; check this machine's clock")
	}
	r.allowForInterception()
	return port, nil
}

func (r *Role) awaitExit(ctx context.Context, link *runlink.WorkerSide, port *runport.Port) {
	progress := func(text, cause string) { link.Send(runlink.Message{Kind: runlink.Waiting, Text: text, Cause: cause}) }
	warning, err := r.gateway.AwaitExit(ctx, port, progress)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		link.Send(runlink.Message{Kind: runlink.Refused, Text: err.Error()})
	default:
		link.Send(runlink.Message{Kind: runlink.Ready, Text: warning})
	}
}

// allowForInterception lowers the default limits to those of a gateway that has a CA, for the rest of this process.
func (r *Role) allowForInterception() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.settings.hasInterceptingRun {
		return
	}
	r.settings.hasInterceptingRun = true
	r.gateway.Reconfigure(r.settings.forGateway(r.content))
}
