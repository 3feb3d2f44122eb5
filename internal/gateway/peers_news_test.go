package gateway

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/peering"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

// newsTime is enough for a fact to pass through two gateways.
const newsTime = 3 * time.Second

// peerLab is three listed gateways, numbered from 0, and a site that answers /busy?N with Retry-After: N.
type peerLab struct {
	first *lab // has the exits and the settings, and is not started
	exits []*testUpstream
	// temporal is nil unless the gateways have one.
	temporal feedback.Fleet

	mu       sync.Mutex
	gateways [3]*lab
	cut      map[[2]int]bool
}

func simulatePeers(t *testing.T, test func(*testing.T, *peerLab)) {
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 10}]`)
		l.opts.Limits.SiteWait = time.Second
		busy := siteThat(func(_ string, req *http.Request) string {
			if req.URL.Path == "/busy" {
				return "429 \r\nRetry-After: " + req.URL.RawQuery
			}
			return ""
		})
		test(t, &peerLab{first: l, exits: l.upstreams(busy, "a", "b"), cut: map[[2]int]bool{}})
	})
}

// start starts a new process for a gateway.
func (p *peerLab) start(number int) *lab {
	l := p.first.successor()
	l.buffered = true
	l.opts.Bans = feedback.New(p.temporal, feedback.Options{Logger: l.opts.Logger, Clock: fleetview.SystemClock{}})
	l.opts.Ledger = budget.NewLedger(budget.Options{Logger: l.opts.Logger, Metrics: l.opts.Metrics})
	l.opts.Peers = peering.New(peering.Options{
		List:          peerlist.List{Entries: []string{"127.0.0.1:10", "127.0.0.1:11", "127.0.0.1:12"}},
		Secret:        peerlist.Secret(fmt.Sprint(number, time.Now().UnixNano())), // which fixes the owner of each site
		Ledger:        l.opts.Ledger,
		News:          l.opts.Bans.News(),
		Logger:        l.opts.Logger,
		OnPeerRequest: UncountConnection,
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			return p.dial(ctx, number, address)
		},
	})
	l.ownRoutes = l.opts.Peers.Handler(http.NotFoundHandler())
	l.start(p.exits...)
	go l.opts.Bans.Run(l.t.Context(), func() bool { return true })
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gateways[number] = l
	return l
}

func (p *peerLab) startAll() (a, b, c *lab) {
	defer advance(5 * time.Second)
	return p.start(0), p.start(1), p.start(2)
}

func (p *peerLab) dial(ctx context.Context, from int, address string) (net.Conn, error) {
	var to int
	_, _ = fmt.Sscanf(address, "127.0.0.1:1%d", &to)
	p.mu.Lock()
	callee := p.gateways[to]
	p.mu.Unlock()
	if callee == nil {
		return nil, syscall.ECONNREFUSED
	}
	conn, err := callee.dial(ctx, "tcp", callee.addr)
	if err != nil {
		return nil, err
	}
	return cuttableConn{Conn: conn, isCut: func() bool { return p.isCut(from, to) }}, nil
}

type cuttableConn struct {
	net.Conn
	isCut func() bool
}

func (c cuttableConn) Write(data []byte) (int, error) {
	if c.isCut() {
		return 0, syscall.ENETUNREACH
	}
	return c.Conn.Write(data)
}

func (p *peerLab) isCut(a, b int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cut[[2]int{a, b}] || p.cut[[2]int{b, a}]
}

// cutLinks breaks the links between the given pairs of gateways, and repairs all others.
func (p *peerLab) cutLinks(pairs ...[2]int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.cut)
	for _, pair := range pairs {
		p.cut[pair] = true
	}
}

// visitsFrom sends a request to each gateway, and returns how many of them the site has seen.
func (p *peerLab) visitsFrom(gateways ...*lab) int {
	seen := func() int { return len(p.exits[0].received()) + len(p.exits[1].received()) }
	before := seen()
	for _, l := range gateways {
		l.get("/", "")
	}
	return seen() - before
}

func (l *lab) stopAndWait() {
	l.stop()
	<-l.stopped
}

func TestPeers_ShareAPauseAndItsEnd(t *testing.T) {
	t.Parallel()
	for _, sharedRate := range []bool{false, true} {
		for _, temporal := range []feedback.Fleet{nil, new(banList)} {
			simulatePeers(t, func(t *testing.T, p *peerLab) {
				p.first.opts.SharedRate = sharedRate
				p.temporal = temporal
				a, b, c := p.startAll()
				a.get("/busy?600", "")
				advance(newsTime)
				require.Zero(t, p.visitsFrom(a, b, c))

				b.Unpause(site)
				advance(newsTime)
				require.Equal(t, 3, p.visitsFrom(a, b, c))

				c.get("/busy?30", "")
				advance(20 * time.Second)
				require.Zero(t, p.visitsFrom(a, b, c))
				advance(10 * time.Second)
				require.Equal(t, 3, p.visitsFrom(a, b, c), "no repeat has extended the pause")
			})
		}
	}
}

func TestPeers_PassAPauseAroundABrokenLinkAndToARestartedGateway(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		a, _, c := p.startAll()
		p.cutLinks([2]int{0, 2})
		a.get("/busy?600", "")
		advance(newsTime)
		require.Zero(t, p.visitsFrom(c))

		a.stopAndWait()
		a = p.start(0)
		advance(newsTime)
		require.Zero(t, p.visitsFrom(a))
	})
}

func TestPeers_DoNotBringBackALiftedPauseAfterAPartition(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		a, b, c := p.startAll()
		p.cutLinks([2]int{0, 1}, [2]int{0, 2})
		a.get("/busy?600", "")
		advance(2 * time.Minute)
		require.Equal(t, 2, p.visitsFrom(a, b, c))
		b.Unpause(site)
		advance(time.Minute)

		p.cutLinks()
		advance(newsTime)
		require.Equal(t, 3, p.visitsFrom(a, b, c))
	})
}

func TestPeers_ShareWhatTheirDisksHaveKept(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		dirs := []string{t.TempDir(), t.TempDir()}
		start := func(number int) (l *lab, stop func()) {
			l = p.start(number)
			_, stopSaving := l.keepState(dirs[number])
			return l, func() {
				stopSaving()
				l.stopAndWait()
			}
		}
		a, stopA := start(0)
		a.get("/busy?600", "")
		stopA()
		_, stopA = start(0)
		b, stopB := start(1)
		advance(newsTime)
		require.Zero(t, p.visitsFrom(b))

		stopA()
		b.Unpause(site)
		stopB()
		a, _ = start(0)
		b, _ = start(1)
		advance(newsTime)
		require.Equal(t, 2, p.visitsFrom(a, b))
	})
}

func TestPeers_ShareABanAndItsLift(t *testing.T) {
	t.Parallel()
	simulatePeers(t, func(t *testing.T, p *peerLab) {
		exitsOf := func(gateways ...*lab) map[string]int {
			counts := map[string]int{}
			for _, l := range gateways {
				counts[l.get("/", "").exit]++
				counts[l.get("/", "").exit]++
			}
			return counts
		}
		a, b, c := p.startAll()
		a.ban(p.exits[0], site)
		advance(newsTime)
		require.Equal(t, map[string]int{"b": 6}, exitsOf(a, b, c))

		p.cutLinks([2]int{0, 1}, [2]int{0, 2})
		_, err := b.opts.Bans.Lift(t.Context(), b.opts.Bans.List().Items)
		require.NoError(t, err)
		advance(2 * time.Minute) // after which gateways tell each other everything again
		p.cutLinks()
		advance(newsTime)
		require.Equal(t, map[string]int{"a": 3, "b": 3}, exitsOf(a, b, c))
	})
}
