package peering

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

// cluster is gateways on an in-memory network, with a simulated clock. One name stands for the listed ones.
type cluster struct {
	t       *testing.T
	latency time.Duration // in each direction
	logs    output.Log
	running sync.WaitGroup

	mu      sync.Mutex
	listed  []netip.Addr
	dnsDown bool
	ports   map[string]*port
	starts  []start
}

// start is a request as the site sees it.
type start struct {
	at   time.Time
	by   *node
	host string
}

func simulate(t *testing.T, test func(*testing.T, *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, latency: time.Millisecond, ports: map[string]*port{}}
		t.Cleanup(func() {
			c.running.Wait()
			advance(time.Minute) // lets calls time out, and idle connections close
		})
		test(t, c)
	})
}

func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func ip(host int) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 0, byte(host)}) }

func address(host int) string { return fmt.Sprint(ip(host), ":8888") }

func (c *cluster) list(hosts ...int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listed = nil
	for _, host := range hosts {
		c.listed = append(c.listed, ip(host))
	}
}

func (c *cluster) lookup(context.Context, string, string) ([]netip.Addr, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dnsDown {
		return nil, syscall.ETIMEDOUT
	}
	return slices.Clone(c.listed), nil
}

// port is a net.Listener.
type port struct {
	server *http.Server
	conns  chan net.Conn
	closed chan struct{}
}

func (*port) Addr() net.Addr { return new(net.TCPAddr) }
func (p *port) Close() error { close(p.closed); return nil }

func (p *port) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// serve takes over the new connections to a host.
func (c *cluster) serve(host int, h http.Handler) *port {
	p := &port{conns: make(chan net.Conn), closed: make(chan struct{})}
	p.server = &http.Server{ReadHeaderTimeout: time.Minute, Handler: h}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ports[address(host)] = p
	c.running.Go(func() { _ = p.server.Serve(p) })
	context.AfterFunc(c.t.Context(), func() { _ = p.server.Close() })
	return p
}

func (c *cluster) dial(_ context.Context, _, to string) (net.Conn, error) {
	c.mu.Lock()
	p := c.ports[to]
	c.mu.Unlock()
	if p == nil {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	select {
	case p.conns <- far:
		return near, nil
	case <-p.closed:
		return nil, syscall.ECONNREFUSED
	}
}

// node is one gateway process.
type node struct {
	*Group
	cluster  *cluster
	ctx      context.Context // the life of the process
	stop     func()
	port     *port
	ledger   *fakeLedger
	received atomic.Int64 // bytes of request bodies
	// fault, if set, answers instead of the gateway and reports that.
	fault atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
}

func (c *cluster) start(host int, changes ...func(*Options)) *node {
	n := &node{cluster: c, ledger: new(fakeLedger)}
	opts := Options{
		List: peerlist.List{Entries: []string{"gateways.test:8888"}, Lookup: c.lookup}, Ledger: n.ledger, Dial: c.dial,
		Logger: slog.New(slog.NewTextHandler(&c.logs, nil)),
	}
	for _, change := range changes {
		change(&opts)
	}
	n.Group = New(opts)
	handler := n.Handler(http.NotFoundHandler())
	n.port = c.serve(host, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if fault := n.fault.Load(); fault != nil && (*fault)(w, r) {
			return
		}
		n.received.Add(r.ContentLength)
		<-time.After(c.latency)
		handler.ServeHTTP(w, r)
		<-time.After(c.latency)
	}))
	ctx, cancel := context.WithCancel(c.t.Context())
	stopped := make(chan struct{})
	n.ctx = ctx
	n.stop = func() {
		cancel()
		<-stopped
	}
	c.running.Go(func() {
		defer close(stopped)
		n.Run(ctx)
	})
	return n
}

// startAll lists and starts gateways at hosts 1 and up, and lets them meet.
func (c *cluster) startAll(count int) (nodes []*node) {
	var hosts []int
	for i := range count {
		hosts = append(hosts, i+1)
	}
	c.list(hosts...)
	for _, host := range hosts {
		nodes = append(nodes, c.start(host))
	}
	advance(time.Minute)
	return nodes
}

func (n *node) kill() {
	_ = n.port.server.Close()
	n.stop()
}

func (n *node) freeze() {
	n.stop()
	n.fault.Store(new(func(http.ResponseWriter, *http.Request) bool {
		<-time.After(5 * time.Second)
		return true
	}))
}

// site returns a site that n owns among the nodes, whose IDs are random.
func (n *node) site(nodes ...*node) string {
	ids := []string{n.id}
	for _, other := range nodes {
		ids = append(ids, other.id)
	}
	for i := 0; ; i++ {
		if site := fmt.Sprint("shop", i); ownerAmong(ids, site) == n.id {
			return site
		}
	}
}

func withDelay(site string, delay time.Duration) pacing.Request {
	return pacing.Request{Site: site, Limits: pacing.Limits{Delay: delay, DelayScope: "www." + site}}
}

func withRate(site string, rate float64) pacing.Request {
	return pacing.Request{Site: site, Limits: pacing.Limits{Rates: []pacing.Limit[float64]{{Max: rate}}, SharedRate: true}}
}

// crawl runs workers that make each series of requests again and again, with a siteWait of 30 seconds. Only those that
// are not a NewTunnel reach the site.
func (n *node) crawl(workers int, series ...pacing.Request) {
	c := n.cluster
	for range workers {
		c.running.Go(func() {
			for i := 0; n.ctx.Err() == nil; {
				r := series[i%len(series)]
				if r.Kind < pacing.FirstInTunnel || !n.pacer.TryInTunnel(r) {
					turn, err := n.pacer.Acquire(n.ctx, r, time.Now().Add(30*time.Second))
					if err != nil {
						continue
					}
					turn.Release()
				}
				if r.Kind != pacing.NewTunnel {
					c.mu.Lock()
					c.starts = append(c.starts, start{at: time.Now(), by: n, host: r.Limits.DelayScope})
					c.mu.Unlock()
				}
				i++
				<-time.After(time.Millisecond)
			}
		})
	}
}

// siteLog is the requests of some time.
type siteLog []start

// watch returns the requests of the next d.
func (c *cluster) watch(d time.Duration) siteLog {
	c.mu.Lock()
	first := len(c.starts)
	c.mu.Unlock()
	advance(d)
	return c.log()[first:]
}

func (c *cluster) log() siteLog {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.starts)
}

func (log siteLog) by(n *node) siteLog {
	return slices.DeleteFunc(slices.Clone(log), func(s start) bool { return s.by != n })
}

func (log siteLog) at(host string) siteLog {
	return slices.DeleteFunc(slices.Clone(log), func(s start) bool { return s.host != host })
}

func (log siteLog) gaps() (gaps []time.Duration) {
	for i := 1; i < len(log); i++ {
		gaps = append(gaps, log[i].at.Sub(log[i-1].at))
	}
	return gaps
}

func (log siteLog) requireSpacing(t *testing.T, spacing time.Duration) {
	t.Helper()
	require.Greater(t, len(log), 1)
	require.GreaterOrEqual(t, slices.Min(log.gaps()), spacing)
}

type fakeLedger struct {
	mu                   sync.Mutex
	record               usage.Record
	hasBudgets, complete bool
}

func (l *fakeLedger) HasBudgets() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasBudgets
}

func (l *fakeLedger) setBudgets() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hasBudgets = true
}

func (l *fakeLedger) Record() (usage.Record, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record, l.complete
}

func (l *fakeLedger) Merge(r usage.Record) {
	if len(r) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.record = usage.Merge(l.record, r)
}

func (l *fakeLedger) Complete(r usage.Record) {
	l.Merge(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.complete = true
}
