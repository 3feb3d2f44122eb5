package peering

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

func TestReserve_WaitsOneSpacingAfterTheProcessHasStoodStill(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		const delay = 2 * time.Second
		nodes := c.startAll(2)
		frozen := nodes[0]
		site := frozen.site(nodes...)
		claim := pacing.Claim{Site: site, Host: site, Delay: delay, Length: time.Millisecond, Within: time.Minute}
		require.Zero(t, time.Until(frozen.Reserve(claim).Opens))

		frozen.freeze()
		advance(time.Minute)
		require.Greater(t, time.Until(frozen.Reserve(claim).Opens), delay, "before its next round")
		frozen.updateView()
		require.Greater(t, time.Until(frozen.Reserve(claim).Opens), delay, "after it")
	})
}
