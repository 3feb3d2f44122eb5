package admission

import (
	"net"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

func TestCancelRun_EndsOnlyTheRequestsOfThatRun(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		ofRun := f.admit(Request{})
		ofRun.conn.Run = new(runport.Port)
		other := f.admit(Request{})
		f.CancelRun(ofRun.conn.Run)
		assert.Error(t, ofRun.ctx.Err())
		assert.NoError(t, other.ctx.Err())
	})
}

func TestAllowance_KeepsNoConnectionToAnExitForARelayedTunnel(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		f.admit(Request{})
		f.admit(Request{Tunnel: true})
		assert.Equal(t, upstream.Allowance{PerProxy: 1, Idle: 8, Spares: 8}, f.Allowance(access.Everything().Name))
	})
}

type pipeListener struct{ net.Listener }

func (pipeListener) Accept() (net.Conn, error) {
	conn, _ := net.Pipe()
	return conn, nil
}

// HTTP/2 can start a handler after its connection has closed.
func TestAdmit_GivesNoSlotToAClosedConnection(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		c := new(client)
		conn, err := clientconn.NewListener(pipeListener{}, clientconn.Options{
			Limit:  func() int { return 1 },
			Gauge:  prometheus.NewGauge(prometheus.GaugeOpts{Name: "connections"}),
			Closed: func(closed *clientconn.Conn) { c.ctx, c.Ticket = f.NewTicket(t.Context(), closed) },
		}).Accept()
		require.NoError(t, err)
		require.NoError(t, conn.Close())

		assert.ErrorIs(t, c.ask(Request{}), proxyerr.ErrCanceled)
		c.Release()
		assert.Empty(t, f.slots)
	})
}

func TestAbandon_CutsNoHalfClosedTunnelWhoseResponseHasBegun(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		f.Configure(Settings{Limits: Limits{MaxConnections: 10, MaxConnectionsPerToken: 1}})
		downloading := f.admit(Request{Tunnel: true})
		f.abandon(downloading.slot) // a testConn does not look silent afterwards
		f.abandon(f.admit(Request{Tunnel: true}).slot)
		assert.NoError(t, downloading.ctx.Err())
		assert.ErrorIs(t, f.connect().ask(Request{}), errTokenLimit)
	})
}
