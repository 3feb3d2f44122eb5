package admission

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

type testConn struct {
	net.Conn
	hungUp bool
}

func (c *testConn) HasHungUp() bool { return c.hungUp }

// The relay drops delayed data if the tunnel is closing, and then calls neither Delay again nor AwaitTurn. A client
// that half-closes after that may still be reading its last response.
func TestGate_HangUpCancelsTunnelOnlyWhileDataIsDelayed(t *testing.T) {
	for _, stillDelayed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := &Controller{pacer: pacing.New()}
			c.current.Store(newLimitsInForce(Settings{}))
			site := c.Site("shop.invalid", "shop.invalid")
			conn := new(testConn)
			client := new(clientconn.Conn)
			client.Conn = conn
			ctx, ticket := c.NewTicket(t.Context(), client)
			ticket.request = Request{Site: site, Tunnel: true, OnReview: func() {}}
			ticket.exit.Store(new(balancer.Candidate))
			gate := ticket.NewGate(ctx, nil)
			c.pacer.Pause(site.Name, "", time.Now(), time.Minute)
			require.Equal(t, time.Minute, gate.Delay())

			<-time.After(time.Second)
			conn.hungUp = true
			if stillDelayed {
				assert.Positive(t, gate.Delay())
			}
			ticket.review()
			assert.Equal(t, stillDelayed, ctx.Err() != nil)
		})
	}
}
