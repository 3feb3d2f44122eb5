package gateway

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRun_StopsAtOnceWithIdleTunnels(t *testing.T) {
	withTunnel(t, func(t *testing.T, l *lab, _ *testUpstream, c *client) {
		for range 5 {
			c.fetch("page.")
		}
		advance(10 * time.Second)
		l.stop()
		assert.True(t, l.hasStopped())
		assert.Equal(t, map[string]float64{"closed shutdown": 1}, l.tunnelCounts())
	})
}

func TestRun_LetsPausedDownloadFinish(t *testing.T) {
	withTunnel(t, func(t *testing.T, l *lab, _ *testUpstream, c *client) {
		l.stop()
		assert.True(t, c.fetch("first-part 25s page."))
	})
}

func TestRun_ServesOneMoreRequestOnKeepAliveConnection(t *testing.T) {
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		busy, idle := l.client(), l.client()
		busy.request(protocolHTTP, site, "")
		idle.request(protocolHTTP, site, "")
		l.stop()
		advance(lastRequestWindow / 2)
		assert.Equal(t, http.StatusOK, busy.request(protocolHTTP, site, "").status)
		assert.True(t, busy.isClosed())
		advance(lastRequestWindow / 2)
		assert.True(t, l.hasStopped())
	})
}
