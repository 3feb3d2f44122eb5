package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/config"
)

// Listen returns the supervisor's socket for addr, or else opens the port. Errors name the listener and the variable
// that sets its port.
func (p *Process) Listen(ctx context.Context, addr config.Listen, name, variable string) (net.Listener, error) {
	if l := p.inherit(addr); l != nil {
		return l, nil
	}
	return listenWith(ctx, &net.ListenConfig{}, addr, name, variable)
}

// BeginServing lets the listeners accept.
func (p *Process) BeginServing() { close(p.serving) }

// ListenGateway is Listen for the gateway, which must not accept before its state is restored.
func (p *Process) ListenGateway(ctx context.Context, addr config.Listen) (net.Listener, error) {
	if l := p.inherit(addr); l != nil {
		return l, nil
	}
	// Keep-alive and MPTCP cost CPU per tunnel, and the idle timeout already covers dead peers.
	tcp := &net.ListenConfig{KeepAlive: -1}
	tcp.SetMultipathTCP(false)
	l, err := listenWith(ctx, tcp, addr, "the gateway", config.EnvGatewayPort)
	if err != nil {
		return nil, err
	}
	return newGatedListener(l, p.serving), nil
}

// inherit returns nil unless the supervisor has a socket for addr.
func (p *Process) inherit(addr config.Listen) *gatedListener {
	if p.supervisor == nil {
		return nil
	}
	socket, ok := p.supervisor.Listeners[addr.Address()]
	if !ok {
		return nil
	}
	l := newGatedListener(socket, p.serving)
	p.inherited = append(p.inherited, l)
	return l
}

func listenWith(
	ctx context.Context, options *net.ListenConfig, addr config.Listen, name, variable string,
) (net.Listener, error) {
	l, err := options.Listen(ctx, "tcp", addr.Address())
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("port %d for %s is in use on %s: %s", addr.Port, name, addr.Host, config.BusyPortFix(variable))
	case err != nil:
		return nil, fmt.Errorf("%s cannot listen on %s (%s): %w", name, addr.Address(), variable, err)
	default:
		return l, nil
	}
}

// gatedListener accepts connections only from the opening of its gate until release. Outside that time, the server that
// calls Accept just waits.
type gatedListener struct {
	net.Listener
	gate      <-chan struct{}
	released  atomic.Bool
	closed    chan struct{}
	closeOnce sync.Once
}

func newGatedListener(l net.Listener, gate <-chan struct{}) *gatedListener {
	return &gatedListener{Listener: l, gate: gate, closed: make(chan struct{})}
}

func (l *gatedListener) Accept() (net.Conn, error) {
	select {
	case <-l.gate:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	conn, err := l.Listener.Accept()
	if err != nil && l.released.Load() {
		<-l.closed
	}
	return conn, err
}

// release leaves further connections to the other processes that have the socket.
func (l *gatedListener) release() {
	l.released.Store(true)
	_ = l.Listener.Close()
}

func (l *gatedListener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	if l.released.Load() {
		return nil
	}
	return l.Listener.Close()
}
