package probe_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/echo"
)

// longWait only guards against a hang.
const longWait = time.Minute

func longLimits() probe.Limits {
	return probe.Limits{Dial: longWait, Answer: longWait, Handshake: longWait, Request: longWait, Total: 4 * longWait}
}

// shortLimits is for tests in which a proxy does not respond.
func shortLimits() probe.Limits {
	l := longLimits()
	l.Answer = 300 * time.Millisecond
	return l
}

// listener opens a port on loopback until the test ends.
func listener(t *testing.T) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// target is an echo server that poses as target.example.
type target struct {
	probe.Target
	address string // real loopback address
}

var sharedEcho = sync.OnceValues(func() (*echo.Server, error) {
	return echo.New("target.example", "127.0.0.1", "::1", "192.0.2.1", "servfail.invalid")
})

func newTarget(t *testing.T) target {
	t.Helper()
	server, err := sharedEcho()
	require.NoError(t, err)
	return serveEcho(t, server)
}

func serveEcho(t *testing.T, server *echo.Server) target {
	t.Helper()
	l := listener(t)
	done := make(chan error, 1)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	go func() { done <- server.Serve(ctx, l, slog.New(slog.DiscardHandler)) }()
	t.Cleanup(func() { cancel(); require.NoError(t, <-done) })
	return target{probe.Target{Host: "target.example", Port: 443, Roots: server.Roots()}, l.Addr().String()}
}

// dialer redirects dials of the target to direct, or fails them if direct is empty.
func (tgt target) dialer(direct string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == tgt.Address() {
			if direct == "" {
				return nil, errors.New("no route")
			}
			address = direct
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
}

// serve starts a fake proxy that passes each connection to handle.
func serve(t *testing.T, handle func(net.Conn)) probe.Proxy {
	t.Helper()
	l := listener(t)
	var wg sync.WaitGroup
	var mu sync.Mutex
	var conns []net.Conn
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			conns = append(conns, conn)
			mu.Unlock()
			wg.Go(func() {
				defer func() { _ = conn.Close() }()
				handle(conn)
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		mu.Lock()
		for _, conn := range conns {
			_ = conn.Close()
		}
		mu.Unlock()
		wg.Wait()
	})
	return probe.Proxy{Address: l.Addr().String()}
}

// readRequest reads request headers byte by byte, so that it consumes no tunnel data.
func readRequest(conn net.Conn) string {
	var b strings.Builder
	one := make([]byte, 1)
	for !strings.HasSuffix(b.String(), "\r\n\r\n") {
		if _, err := conn.Read(one); err != nil {
			break
		}
		b.Write(one)
	}
	return b.String()
}

// splice copies between conn and address until either closes.
func splice(conn net.Conn, address string) {
	upstream, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = upstream.Close() }()
	go func() {
		_, _ = io.Copy(upstream, conn)
		_ = upstream.Close()
	}()
	_, _ = io.Copy(conn, upstream)
}

// tunnelTo returns a handler that tunnels every request to address.
func tunnelTo(address string) func(net.Conn) {
	return func(conn net.Conn) {
		readRequest(conn)
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		splice(conn, address)
	}
}

// respondWith returns a handler that sends text and closes.
func respondWith(text string) func(net.Conn) {
	return func(conn net.Conn) {
		readRequest(conn)
		_, _ = io.WriteString(conn, text)
	}
}

// hang reads the request and never responds.
func hang(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }

// pipeDialer connects every dial to handle in memory, for use in a synctest bubble.
// Direct dials to the target fail.
func pipeDialer(tgt target, handle func(net.Conn)) func(context.Context, string, string) (net.Conn, error) {
	return func(_ context.Context, _, address string) (net.Conn, error) {
		if address == tgt.Address() {
			return nil, errors.New("no route")
		}
		client, server := net.Pipe()
		go handle(server)
		return client, nil
	}
}

// pipeProxy is the proxy to probe with pipeDialer, which ignores its address.
var pipeProxy = probe.Proxy{Address: "127.0.0.1:3128"}

// stalledConn is a connection whose reads time out when expired is closed.
type stalledConn struct {
	net.Conn
	expired <-chan struct{}
}

func (c stalledConn) Read([]byte) (int, error) {
	<-c.expired
	return 0, os.ErrDeadlineExceeded
}
