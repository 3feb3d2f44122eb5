package fleetsweeps

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/elazarl/goproxy"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/echo"
)

const (
	loopback = "127.0.0.1"
	// guardIP is a loopback address that no instance uses. Listening on it reserves the port
	// against concurrent runs, even while no instance is listening.
	guardIP = "127.255.255.254"
	// The port must be free on every address, so it is taken from below the ephemeral range.
	firstPort, lastPort = 21280, 21380
	headerTimeout       = time.Minute
)

// proxyServer is one forward proxy that listens on the loopback address of every instance. Linux
// can bind all of 127/8; other systems need an interface alias for each address.
type proxyServer struct {
	Port   int
	guard  net.Listener
	server *http.Server

	mu        sync.Mutex
	listeners map[string]net.Listener
	denying   map[string]bool // addresses that deny every request
}

func newProxyServer(ctx context.Context) (*proxyServer, error) {
	ps := &proxyServer{listeners: map[string]net.Listener{}, denying: map[string]bool{}}
	p := goproxy.NewProxyHttpServer()
	p.Logger = log.New(io.Discard, "", 0)
	p.OnRequest().HandleConnectFunc(ps.connect)
	ps.server = &http.Server{Handler: p, ReadHeaderTimeout: headerTimeout, ErrorLog: log.New(io.Discard, "", 0)}
	var err error
	ps.guard, ps.Port, err = reserve(ctx)
	return ps, err
}

// connect rejects CONNECT requests that arrive on a denying address.
func (ps *proxyServer) connect(host string, ctx *goproxy.ProxyCtx) (*goproxy.ConnectAction, string) {
	local, _ := ctx.Req.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if local == nil || ps.denying[local.IP.String()] {
		ctx.Resp = goproxy.NewResponse( //nolint:bodyclose // goproxy sends it
			ctx.Req, goproxy.ContentTypeText, http.StatusForbidden, "denied")
		return &goproxy.ConnectAction{Action: goproxy.ConnectReject}, host
	}
	return goproxy.OkConnect, host
}

// open starts listening on ip.
func (ps *proxyServer) open(ctx context.Context, ip string) error {
	l, err := listen(context.WithoutCancel(ctx), ip, ps.Port)
	if err != nil {
		return err
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.listeners[ip] = l
	go func() { _ = ps.server.Serve(l) }()
	return nil
}

// closeAddress stops listening on ip.
func (ps *proxyServer) closeAddress(ip string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if l, ok := ps.listeners[ip]; ok {
		_ = l.Close()
		delete(ps.listeners, ip)
	}
}

// refuse sets whether the addresses deny every request.
func (ps *proxyServer) refuse(on bool, ips ...string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, ip := range ips {
		ps.denying[ip] = on
	}
}

func (ps *proxyServer) close() { _, _ = ps.server.Close(), ps.guard.Close() }

// probeTarget is an echo server that can be stopped and restarted on the same port.
type probeTarget struct {
	echo  *echo.Server
	guard net.Listener
	port  int
	stop  context.CancelFunc
	done  chan struct{}
}

func newProbeTarget(ctx context.Context) (*probeTarget, error) {
	e, err := echo.New()
	if err != nil {
		return nil, err
	}
	guardListener, port, err := reserve(ctx)
	if err != nil {
		return nil, err
	}
	s := &probeTarget{echo: e, guard: guardListener, port: port}
	return s, s.up(ctx)
}

func (s *probeTarget) close() {
	s.down()
	_ = s.guard.Close()
}

func (s *probeTarget) serve(ctx context.Context, l net.Listener) {
	ctx, s.stop = context.WithCancel(ctx)
	done := make(chan struct{})
	s.done = done
	go func() { defer close(done); _ = s.echo.Serve(ctx, l, slog.New(slog.DiscardHandler)) }()
}

func (s *probeTarget) down() {
	s.stop()
	<-s.done
}

func (s *probeTarget) up(ctx context.Context) error {
	l, err := listen(ctx, loopback, s.port)
	if err == nil {
		s.serve(ctx, l)
	}
	return err
}

func (s *probeTarget) target() probe.Target {
	return probe.Target{Host: loopback, Port: s.port, Roots: s.echo.Roots()}
}

// reserve reserves the first port that is free on both guardIP and loopback.
func reserve(ctx context.Context) (guardListener net.Listener, port int, err error) {
	for port = firstPort; port <= lastPort; port++ {
		if guardListener, err = listen(ctx, guardIP, port); err != nil {
			continue
		}
		var first net.Listener
		if first, err = listen(ctx, loopback, port); err == nil {
			return guardListener, port, first.Close()
		}
		_ = guardListener.Close()
	}
	return nil, 0, fmt.Errorf("%w (on macOS, add the loopback addresses with `ifconfig lo0 alias`)", err)
}

func listen(ctx context.Context, ip string, port int) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(ip, strconv.Itoa(port)))
}
