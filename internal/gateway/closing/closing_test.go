package closing

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/relay"
)

func TestClosing_SpreadsMaximumAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Tracker{tunnels: map[*openTunnel]struct{}{}}
		for range 100 {
			c.Track(Tunnel{Client: new(clientconn.Conn)})
		}
		seconds := map[time.Duration]bool{}
		for tunnel := range c.tunnels {
			age := time.Until(tunnel.expiry(100 * time.Second))
			assert.InDelta(t, 105, age.Seconds(), 5)
			seconds[age.Truncate(time.Second)] = true
		}
		assert.Greater(t, len(seconds), 5)
	})
}

func TestCloseCauses_EarliestDeadlineGivesReason(t *testing.T) {
	early, late := time.Unix(1, 0), time.Unix(2, 0)
	for c, want := range map[causes]reason{
		{drainEnd: early, shutdownAt: late}:                forDrain,
		{drainEnd: late, shutdownAt: early}:                forShutdown,
		{drainEnd: early, banned: true}:                    forDrain,
		{drainEnd: late, shutdownAt: early, overdue: true}: forShutdown,
	} {
		goal, reason := c.goal()
		assert.Equal(t, relay.Goal{Soon: c.banned, CloseIdle: !c.shutdownAt.IsZero(), Deadline: early}, goal)
		assert.Equal(t, want, reason)
	}
}
