package relay

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

const waitTimeout = 30 * time.Second

// leg returns a peer's end and the tunnel's end of a connection.
type leg func(*testing.T) (outer, inner net.Conn)

func tcpLeg(t *testing.T) (outer, inner net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	outer, err = net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	inner, err = l.Accept()
	require.NoError(t, err)
	require.NoError(t, outer.SetDeadline(time.Now().Add(waitTimeout)))
	t.Cleanup(func() { _, _ = outer.Close(), inner.Close() })
	return outer, inner
}

type wrappedConn struct{ net.Conn }

func (c wrappedConn) NetConn() net.Conn { return c.Conn }

// wrappedLeg takes the path that TCP takes on macOS.
func wrappedLeg(t *testing.T) (outer, inner net.Conn) {
	outer, inner = tcpLeg(t)
	return outer, wrappedConn{inner}
}

func tlsLeg(t *testing.T) (outer, inner net.Conn) {
	t.Helper()
	certFile, keyFile := filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
	roots := certificates.Write(t, certFile, keyFile)
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	require.NoError(t, err)
	outer, inner = tcpLeg(t)
	client := tls.Client(outer, &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"})
	server := tls.Server(inner, &tls.Config{Certificates: []tls.Certificate{cert}})
	done := make(chan error, 1)
	go func() { done <- server.Handshake() }()
	require.NoError(t, client.Handshake())
	require.NoError(t, <-done)
	return client, server
}

func pipeLeg(*testing.T) (outer, inner net.Conn) { return net.Pipe() }

// duplexPipe is an in-memory connection that can be half-closed.
type duplexPipe struct {
	net.Conn
	out net.Conn
}

func (p duplexPipe) Write(b []byte) (int, error) { return p.out.Write(b) }
func (p duplexPipe) CloseWrite() error           { return p.out.Close() }
func (p duplexPipe) Close() error                { _ = p.out.Close(); return p.Conn.Close() }

func duplexLeg(*testing.T) (outer, inner net.Conn) {
	a, b := net.Pipe()
	c, d := net.Pipe()
	return duplexPipe{a, c}, duplexPipe{d, b}
}

type legs struct{ client, server leg }

type running struct {
	client, server, front, back net.Conn
	done                        chan [2]int64
}

func (l legs) start(t *testing.T, tunnel Tunnel) running {
	r := running{done: make(chan [2]int64, 1)}
	r.client, r.front = l.client(t)
	r.server, r.back = l.server(t)
	done := r.reportTotals(&tunnel)
	tunnel.Start(r.front, r.back, done)
	return r
}

// reportTotals makes tunnel sum its bytes, and returns a function that sends the sums to r.done.
func (r running) reportTotals(tunnel *Tunnel) (done func()) {
	var sent, received atomic.Int64
	count := tunnel.Count
	tunnel.Count = func(up, down int64) {
		sent.Add(up)
		received.Add(down)
		if count != nil {
			count(up, down)
		}
	}
	return func() { r.done <- [2]int64{sent.Load(), received.Load()} }
}

func await[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(waitTimeout):
		t.Fatal("timed out")
	}
	return value
}

func onSockets(t *testing.T, test func(*testing.T, legs)) {
	for name, l := range map[string]legs{
		"TCP": {tcpLeg, tcpLeg}, "portable": {wrappedLeg, wrappedLeg},
		"TLS client": {tlsLeg, tcpLeg}, "TLS server": {tcpLeg, tlsLeg},
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t, l) })
	}
}

// transfer requires that size random bytes arrive unchanged.
func transfer(t *testing.T, from io.Writer, to io.Reader, size int) {
	t.Helper()
	want, got := make([]byte, size), make([]byte, size)
	_, _ = rand.Read(want)
	written := make(chan error, 1)
	go func() { _, err := from.Write(want); written <- err }()
	_, err := io.ReadFull(to, got)
	require.NoError(t, err)
	require.NoError(t, <-written)
	if !bytes.Equal(want, got) {
		t.Fatal("the bytes differ")
	}
}

func drain(r io.Reader) error {
	_, err := io.ReadAll(r)
	return err
}

func flood(w io.Writer) {
	for buf := make([]byte, 1<<20); ; {
		if _, err := w.Write(buf); err != nil {
			return
		}
	}
}

func TestTunnel_RelaysAndCountsAcrossHalfClose(t *testing.T) {
	onSockets(t, func(t *testing.T, l legs) {
		const up, down = 3<<20 + 1, 5<<20 + 7
		var sent, received atomic.Int64
		r := l.start(t, Tunnel{Count: func(s, r int64) { sent.Add(s); received.Add(r) }})
		transfer(t, r.client, r.server, up)
		require.Eventually(t, func() bool { return sent.Load() == up }, waitTimeout, time.Millisecond)
		require.NoError(t, CloseWrite(r.client))
		require.NoError(t, drain(r.server))
		transfer(t, r.server, r.client, down)
		require.NoError(t, r.server.Close())
		require.NoError(t, drain(r.client))
		require.Equal(t, [2]int64{up, down}, await(t, r.done))
		require.EqualValues(t, down, received.Load())
		require.ErrorIs(t, r.front.Close(), net.ErrClosed)
		require.ErrorIs(t, r.back.Close(), net.ErrClosed)
	})
}

func TestTunnel_PassesOnResets(t *testing.T) {
	onSockets(t, func(t *testing.T, l legs) {
		for _, size := range []int{1, 2 << 20} {
			a, b := l.start(t, Tunnel{}), l.start(t, Tunnel{})
			for from, to := range map[net.Conn]net.Conn{a.client: a.server, b.server: b.client} {
				transfer(t, from, to, size)
				http1.Reset(from)
				require.ErrorIs(t, drain(to), syscall.ECONNRESET)
			}
			await(t, a.done)
			await(t, b.done)
		}
	})
}

func TestTunnel_EndsWhenReaderStalls(t *testing.T) {
	onSockets(t, func(t *testing.T, l legs) {
		r := l.start(t, Tunnel{IdleTimeout: 100 * time.Millisecond})
		go flood(r.server)
		await(t, r.done)
	})
}

func TestTunnel_EndsWhenClientLeavesDuringDownload(t *testing.T) {
	onSockets(t, func(t *testing.T, l legs) {
		r := l.start(t, Tunnel{})
		require.NoError(t, r.client.Close())
		go flood(r.server)
		await(t, r.done)
	})
}

func TestTunnel_EndsWhenItsConnectionsAreClosed(t *testing.T) {
	onSockets(t, func(t *testing.T, l legs) {
		r := l.start(t, Tunnel{})
		transfer(t, r.server, r.client, 1<<20)
		_, _ = r.front.Close(), r.back.Close()
		await(t, r.done)
	})
}

func TestTunnel_TimeoutsCountSilence(t *testing.T) {
	for name, c := range map[string]struct {
		tunnel    Tunnel
		halfClose bool
		want      time.Duration
	}{
		"open":                  {Tunnel{IdleTimeout: 9 * time.Second, HalfCloseTimeout: time.Second}, false, 9},
		"half-closed":           {Tunnel{IdleTimeout: 9 * time.Second, HalfCloseTimeout: time.Second}, true, 1},
		"no idle timeout":       {Tunnel{HalfCloseTimeout: time.Second}, true, 1},
		"no half-close timeout": {Tunnel{IdleTimeout: 9 * time.Second}, true, 9},
		"shorter idle timeout":  {Tunnel{IdleTimeout: time.Second, HalfCloseTimeout: time.Hour}, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, want := legs{duplexLeg, duplexLeg}.start(t, c.tunnel), c.want*time.Second
				if c.halfClose {
					require.NoError(t, CloseWrite(r.client))
				}
				for range 5 {
					<-time.After(want - 1)
					transfer(t, r.server, r.client, 2*idleBufferSize)
				}
				last := time.Now()
				await(t, r.done)
				require.Equal(t, want, time.Since(last))
			})
		})
	}
}

type lingerSpy struct {
	net.Conn
	reset bool
}

func (c *lingerSpy) SetLinger(seconds int) error { c.reset = seconds == 0; return nil }

func TestTunnel_TimeoutResetsOnlyIfBytesAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spy := func(*testing.T) (net.Conn, net.Conn) { a, b := net.Pipe(); return a, &lingerSpy{Conn: b} }
		for _, stalled := range []bool{false, true} {
			r := legs{spy, pipeLeg}.start(t, Tunnel{IdleTimeout: time.Second})
			if stalled {
				flood(r.server)
			}
			await(t, r.done)
			require.Equal(t, stalled, r.front.(*lingerSpy).reset)
		}
	})
}

func TestTunnel_ClosesWhereHalfCloseIsImpossible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := legs{pipeLeg, pipeLeg}.start(t, Tunnel{})
		require.NoError(t, r.server.Close())
		await(t, r.done)
		require.NoError(t, drain(r.client))
	})
}
