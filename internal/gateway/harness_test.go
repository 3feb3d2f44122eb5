package gateway

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/pooluse"
	"github.com/egressfleet/egressfleet/testsuite/harness/filetime"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// site is a name that only the test upstreams know.
const site = "shop.invalid"

// lab is a gateway with its clients and upstreams.
type lab struct {
	*Gateway
	ownRoutes http.Handler // may be nil

	t         *testing.T
	opts      Options
	logs      output.Log
	fleet     atomic.Pointer[fleetview.State]
	pools     testPools
	addr      string
	stop      context.CancelFunc
	stopped   chan struct{}
	clientIP  string
	roots     *x509.CertPool
	simulated bool
	buffered  bool     // simulated connections are sockets rather than pipes
	listeners sync.Map // by address; the only places that dial connects to
	nextPort  int
	exits     int
	// decidesLate makes upstreams behave as they do when a connection's first byte arrives, which for a spare is long
	// after they have accepted it.
	decidesLate bool
}

// newLab returns a lab on loopback TCP.
func newLab(t *testing.T) *lab {
	l := &lab{t: t, clientIP: "127.0.0.1", stopped: make(chan struct{})}
	log := slog.New(slog.NewTextHandler(&l.logs, nil))
	l.opts = Options{
		View: l, Bans: feedback.New(nil, feedback.Options{Logger: log, Clock: fleetview.SystemClock{}}),
		Settings: Settings{Limits: DefaultLimits()}, Logger: log, Metrics: prometheus.NewRegistry(),
	}
	l.opts.Limits.SiteWait = 30 * time.Second // shorter than the pauses and outages that the tests mean to be long
	l.opts.Pools = pooluse.New(&l.pools, l.pools.use, log)
	return l
}

// simulate runs test in a lab with an in-memory network and a simulated clock.
//
// Simulated labs share nothing, so their tests call t.Parallel. Tests on loopback do not: some count the process's
// goroutines and descriptors, and others rely on a closed port staying free.
func simulate(t *testing.T, test func(*testing.T, *lab)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { advance(time.Minute) }) // lets abandoned pings time out
		l := newLab(t)
		l.simulated = true
		test(t, l)
	})
}

func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (l *lab) Current() (fleetview.State, bool) {
	if state := l.fleet.Load(); state != nil {
		return *state, true
	}
	return fleetview.State{}, false
}

func (l *lab) setFleet(upstreams ...*testUpstream) {
	snapshot := new(fleetview.Snapshot)
	for _, u := range upstreams {
		snapshot.Proxies = append(snapshot.Proxies, new(u.Proxy))
	}
	l.fleet.Store(&fleetview.State{Snapshot: snapshot})
	l.pools.notify()
}

// start runs the gateway. The first request tries the upstreams in the order of their creation.
func (l *lab) start(upstreams ...*testUpstream) {
	l.setFleet(upstreams...)
	l.Gateway = New(l.opts)
	l.dialer.DialTCP, l.dialer.Roots = l.dial, l.roots
	listener := l.listen()
	l.addr = listener.Addr().String()
	var ctx context.Context
	ctx, l.stop = context.WithCancel(l.t.Context())
	if l.opts.Pools != nil {
		go l.opts.Pools.Run(l.t.Context())
	}
	var err error
	go func() {
		defer close(l.stopped)
		err = l.Run(ctx, listener, l.ownRoutes)
	}()
	l.t.Cleanup(func() {
		<-l.stopped
		require.NoError(l.t, err)
	})
}

func (l *lab) listen() (listener net.Listener) {
	if l.simulated {
		l.nextPort++
		listener = &pipeListener{port: l.nextPort, conns: make(chan net.Conn), closed: make(chan struct{})}
	} else {
		var err error
		listener, err = net.Listen("tcp", "127.0.0.1:0")
		require.NoError(l.t, err)
	}
	l.listeners.Store(listener.Addr().String(), listener)
	return listener
}

func (l *lab) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	switch listener, _ := l.listeners.Load(addr); listener := listener.(type) {
	case nil:
		l.t.Errorf("direct connection to %s", addr)
	case *pipeListener:
		near, far := l.connectionPair()
		select {
		case listener.conns <- far:
			return near, nil
		case <-listener.closed:
		}
	case net.Listener:
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return nil, syscall.ECONNREFUSED
}

type pipeListener struct {
	port   int
	conns  chan net.Conn
	closed chan struct{}
}

func (p *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: p.port} }
func (p *pipeListener) Close() error   { close(p.closed); return nil }

func (p *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// dialedPipe imitates a half-close by failing the peer's reads.
type dialedPipe struct {
	net.Conn
	peer net.Conn
}

func (c dialedPipe) CloseWrite() error { return c.peer.SetReadDeadline(time.Now()) }

type pipeConn struct {
	net.Conn
	from netip.Addr
}

func (c pipeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: c.from.AsSlice()} }

// useTokens configures tokens from "name: YAML fields", each with the password "secret-NAME".
func (l *lab) useTokens(tokens ...string) (rewrite func(...string)) {
	path := filepath.Join(l.t.TempDir(), "tokens.yaml")
	rewrite = func(tokens ...string) {
		text := "tokens:\n"
		for _, token := range tokens {
			name, fields, _ := strings.Cut(token, ": ")
			text += fmt.Sprintf("  - {name: %s, sha256: %x, %s}\n", name, sha256.Sum256([]byte("secret-"+name)), fields)
		}
		writeLines(l.t, path, text)
	}
	rewrite(tokens...)
	var err error
	l.opts.Tokens, err = access.Open(path, l.opts.Logger, nil)
	require.NoError(l.t, err)
	return rewrite
}

func (l *lab) useList(lines ...string) (path string) {
	path = filepath.Join(l.t.TempDir(), "upstreams.txt")
	writeLines(l.t, path, lines...)
	var err error
	l.opts.List, err = proxylist.Open(path, proxylist.Options{Logger: l.opts.Logger})
	require.NoError(l.t, err)
	return path
}

func writeLines(t *testing.T, path string, lines ...string) {
	filetime.Write(t, path, strings.Join(lines, "\n")+"\n", time.Now())
}

func (l *lab) ejected() (names []string) {
	for _, m := range l.balancer.Candidates() {
		if m.IsEjected() {
			names = append(names, strings.TrimPrefix(m.Name, "default/"))
		}
	}
	return names
}

func (l *lab) ban(u *testUpstream, domain string) {
	l.opts.Bans.Take(feedback.ReportOf(u.Proxy, domain, v1.ReportBanned, time.Now()))
}

// ejectFor reports whether a failed attempt has ejected m.
func (l *lab) ejectFor(m *balancer.Candidate, failure *proxyerr.Error) bool {
	return l.balancer.Begin(balancer.Query{}).Failed(m, failure, false)
}

// underWay returns the number of requests that the gateway counts.
func (l *lab) underWay() int { return l.opts.Limits.MaxConnections - l.admission.Allowance("").Idle }
