package gateway

import (
	"context"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/peering"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

// startWithPeer starts l and a second gateway, which share a rate of one request a second, and lets them meet.
func (l *lab) startWithPeer() (peer *lab) {
	peer = newLab(l.t)
	peer.simulated = true
	labs := map[string]*lab{"127.0.0.1:1": l, "127.0.0.1:2": peer}
	started := make(chan struct{})
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		<-started
		if callee := labs[address]; callee != nil {
			return callee.dial(ctx, network, callee.addr)
		}
		return nil, syscall.ECONNREFUSED
	}
	for _, each := range labs {
		each.buffered = true
		each.useSites(`[{match: "*", rate: 1}]`)
		each.opts.SharedRate = true
		each.opts.Limits.MaxConnections = 4
		each.opts.Ledger = budget.NewLedger(budget.Options{Logger: each.opts.Logger, Metrics: each.opts.Metrics})
		each.opts.Peers = peering.New(peering.Options{
			List:   peerlist.List{Entries: []string{"127.0.0.1:1", "127.0.0.1:2"}},
			Ledger: each.opts.Ledger, Logger: each.opts.Logger, OnPeerRequest: UncountConnection, Dial: dial,
			News: each.opts.Bans.News(),
		})
		each.ownRoutes = each.opts.Peers.Handler(http.NotFoundHandler())
		each.start(each.upstream("a", working))
	}
	close(started)
	advance(5 * time.Second)
	return peer
}

func TestPeers_KeepOneRateInEachProtocol(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		peer := l.startWithPeer()
		here := l.send(p, "")
		there := peer.send(p, "")
		advance(900 * time.Millisecond)
		require.Equal(t, 1, len(here)+len(there))
		require.Equal(t, "aa", (<-here).exit+(<-there).exit)
	})
}

func TestPeers_AreNotClients(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.AccessLog = true
		l.startWithPeer()
		logged := l.logs.String()
		advance(time.Minute + time.Second/2)
		require.Zero(t, testutil.ToFloat64(l.metrics.connections))
		require.False(t, l.Busy())
		require.Equal(t, logged, l.logs.String())

		l.stop()
		advance(lastRequestWindow / 2)
		select {
		case <-l.stopped:
		default:
			t.Error("the peer's connection holds up the drain")
		}
	})
}

func TestPeers_StayInTouchWhileClientsFillThePort(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		peer := l.startWithPeer()
		for range 200 { // more than the limit, and than those that may wait for a refusal
			l.client()
		}
		advance(5 * time.Second)
		require.Greater(t, testutil.ToFloat64(l.metrics.connections), 60.0)
		require.InDelta(t, 1, peer.opts.Peers.Stretch(), 0)
	})
}

func TestPeers_DrainingGatewayStaysInTouch(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		peer := l.startWithPeer()
		tunnel := l.openTunnel("")
		require.True(t, tunnel.echoes())
		l.HandOver()
		advance(5 * time.Second)
		require.InDelta(t, 1, peer.opts.Peers.Stretch(), 0)
		_ = tunnel.Close()
		<-l.stopped
		advance(5 * time.Second)
		require.InDelta(t, 2, peer.opts.Peers.Stretch(), 0)
	})
}
