package gateway

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRun_LetsPausedDownloadFinish(t *testing.T) {
	withTunnel(t, func(t *testing.T, l *lab, _ *testUpstream, c *client) {
		for range 5 {
			c.fetch("page.")
		}
		l.stop()
		assert.True(t, c.fetch("first 25s page."), "the first part has the size of a page")
		advance(5 * time.Second)
		assert.True(t, l.hasStopped())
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
