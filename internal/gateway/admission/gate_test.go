package admission

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// The relay drops delayed data if the tunnel is closing, and then calls neither Delay again nor AwaitTurn. A client
// that half-closes after that may still be reading its last response.
func TestGate_HangUpCancelsTunnelOnlyWhileDataIsDelayed(t *testing.T) {
	for _, stillDelayed := range []bool{true, false} {
		simulate(t, "[]", func(t *testing.T, f *fixture) {
			c, gate := f.openTunnel()
			f.pause(shop)
			require.Equal(t, time.Minute, gate.Delay())

			<-time.After(time.Second)
			c.socket.hungUp = true
			if stillDelayed {
				assert.Positive(t, gate.Delay())
			}
			f.Review()
			assert.Equal(t, stillDelayed, c.ctx.Err() != nil)
		})
	}
}

func TestGate_KeepsAHalfClosedTunnelWithoutAPause(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		c, gate := f.openTunnel()
		<-time.After(time.Second)
		c.socket.hungUp = true
		assert.Zero(t, gate.Delay())
		assert.NoError(t, c.ctx.Err())
	})
}

func TestGate_SendsNothingInACanceledTunnel(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		c, gate := f.openTunnel()
		assert.True(t, gate.AwaitTurn(relay.FirstRequest))
		c.Cancel()
		assert.False(t, gate.AwaitTurn(relay.LaterRequest))
	})
}

func TestGate_SendsNothingAfterAPauseIfTheClientHasLeft(t *testing.T) {
	for _, aboutToBeCut := range []bool{false, true} {
		for _, hungUp := range []bool{false, true} {
			simulate(t, "[{match: shop.invalid, backoff: exit}]", func(t *testing.T, f *fixture) {
				c, gate := f.openTunnel()
				f.pause(shop)
				if aboutToBeCut {
					gate.SetCutTime(time.Now())
				}
				c.socket.hungUp = hungUp
				assert.Equal(t, !hungUp, gate.AwaitTurn(relay.LaterRequest), "about to be cut: %t", aboutToBeCut)
			})
		}
	}
}
