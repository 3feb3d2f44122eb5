// Package proxyfarm runs a working forward proxy, a hanging one and a probe target on loopback.
package proxyfarm

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/echo"
)

// Farm is two proxies and their probe target. The caller must close it.
type Farm struct {
	ctx     context.Context //nolint:containedctx // bounds the listeners' lifetime
	Target  probe.Target
	Working string // address of the proxy that tunnels to Target
	Hanging string // address of the proxy that accepts connections and never responds
	echo    *echo.Server
	stop    context.CancelFunc
	done    chan error
}

// Open starts the proxies and the target.
func Open(ctx context.Context) (f *Farm, err error) {
	f = &Farm{done: make(chan error, 1)}
	f.ctx, f.stop = context.WithCancel(ctx)
	if f.Target, err = f.serveTarget(); err != nil {
		return nil, err
	}
	if f.Working, err = f.open(f.tunnel); err == nil {
		f.Hanging, err = f.open(hang)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

const (
	loopback    = "127.0.0.1"
	established = "HTTP/1.1 200 Connection established\r\n\r\n"
)

// Close stops the proxies and the target.
func (f *Farm) Close() error {
	f.stop()
	return <-f.done
}

// DialInstance is a probe.Prober's Dial for in-memory instances. It connects to the working proxy from
// the instance's loopback address, which becomes the exit IP. Only Linux can bind all of 127/8.
func (f *Farm) DialInstance(ctx context.Context, network, address string) (net.Conn, error) {
	if address == f.Target.Address() {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	instance, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: instance.Addr().AsSlice()}}
	return dialer.DialContext(ctx, network, f.Working)
}

// serveTarget starts the probe target.
func (f *Farm) serveTarget() (probe.Target, error) {
	target, err := echo.New()
	if err != nil {
		return probe.Target{}, err
	}
	l, port, err := f.listen()
	if err != nil {
		return probe.Target{}, err
	}
	f.echo = target
	go func() { f.done <- target.Serve(f.ctx, l, slog.New(slog.DiscardHandler)) }()
	return probe.Target{Host: loopback, Port: port, Roots: target.Roots()}, nil
}

func (f *Farm) listen() (net.Listener, int, error) {
	l, err := new(net.ListenConfig).Listen(f.ctx, "tcp", loopback+":0")
	if err != nil {
		return nil, 0, err
	}
	addr, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return nil, 0, errors.Join(errors.New("a listener has no port"), l.Close())
	}
	return l, addr.Port, nil
}

// open serves one proxy until the farm is closed, and returns its address.
func (f *Farm) open(handle func(net.Conn)) (string, error) {
	l, _, err := f.listen()
	if err != nil {
		return "", err
	}
	f.serve(l, handle)
	return l.Addr().String(), nil
}

func (f *Farm) serve(l net.Listener, handle func(net.Conn)) {
	context.AfterFunc(f.ctx, func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = conn.Close() }()
				handle(conn)
			}()
		}
	}()
}

// tunnel connects any request to the probe target and copies bytes until one side closes.
func (f *Farm) tunnel(conn net.Conn) {
	if _, ok := readHeader(conn); !ok {
		return
	}
	var dialer net.Dialer
	if client, ok := conn.RemoteAddr().(*net.TCPAddr); ok && client.IP.String() != loopback {
		dialer.LocalAddr = &net.TCPAddr{IP: client.IP} // see DialInstance
	}
	f.relay(conn, &dialer)
}

func (f *Farm) relay(conn net.Conn, dialer *net.Dialer) {
	upstream, err := dialer.DialContext(f.ctx, "tcp", f.Target.Address())
	if err != nil {
		return
	}
	defer func() { _ = upstream.Close() }()
	if _, err := io.WriteString(conn, established); err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(upstream, conn)
		_ = upstream.Close()
	}()
	_, _ = io.Copy(conn, upstream)
}

// readHeader consumes a request header. A CONNECT client sends nothing more before the response.
func readHeader(conn net.Conn) (string, bool) {
	var header strings.Builder
	buffer := make([]byte, 1<<10)
	for !strings.HasSuffix(header.String(), "\r\n\r\n") {
		n, err := conn.Read(buffer)
		if err != nil {
			return "", false
		}
		header.Write(buffer[:n])
	}
	return header.String(), true
}

func hang(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }
