package gateway

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// losableConn fails as a socket does that its kernel has given up. The namespaces suite has real ones.
type losableConn struct {
	net.Conn
	isLost atomic.Bool
}

func (c *losableConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.isLost.Load() {
		return 0, syscall.ETIMEDOUT
	}
	return n, err
}

// startLosing starts a gateway whose first request for a path loses its connection, before or in the response's body.
func (l *robotsLab) startLosing(path string, inBody bool) {
	var latest atomic.Pointer[losableConn]
	var requests atomic.Int32
	serve := l.handler
	l.handler = func(w http.ResponseWriter, req *http.Request) {
		serve(w, req)
		if req.URL.Path != path || requests.Add(1) > 1 {
			return
		}
		if inBody {
			_ = http.NewResponseController(w).Flush()
			<-time.After(time.Second)
		}
		latest.Load().isLost.Store(true)
	}
	l.useSites(`[{match: "*", robots: obey, rate: 1/s}]`)
	l.start(l.exits("a")...)
	l.dialer.DialTCP = func(ctx context.Context, network, addr string) (net.Conn, error) {
		socket, err := l.dial(ctx, network, addr)
		c := &losableConn{Conn: socket}
		latest.Store(c)
		return c, err
	}
}

func TestLostConnection_RequestIsRepeatedAtTheSitesRate(t *testing.T) {
	t.Parallel()
	for _, method := range []string{http.MethodGet, http.MethodDelete} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.startLosing("/page", false)
			c := l.crawler(intercepted)
			require.Equal(t, http.StatusOK, c.do(c.newRequest(method, "/page", nil)).status)
			assert.Equal(t, []time.Duration{time.Second}, l.gapsBetween("/page"))
			l.requireNoFailure()
		})
	}
}

func TestLostConnection_POSTIsNotRepeated(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.startLosing("/", false)
		l.crawler(intercepted).post("order").assertRefused(t, http.StatusGatewayTimeout, "was lost")
		assert.Len(t, l.visitsTo("/"), 1)
		l.requireNoFailure()
	})
}

func TestLostConnection_CutResponseIsAnErrorOfTheExit(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.startLosing("/page", true)
		c := l.crawler(intercepted)
		_, err := io.ReadAll(c.open(c.newRequest(http.MethodGet, "/page", nil)).Body)
		require.Error(t, err)
		assert.EqualValues(t, 1, l.Statistics(everything).Total.Failures["exitError"])
	})
}

func TestLostConnection_RobotsFileIsFetchedAgain(t *testing.T) {
	t.Parallel()
	for _, inBody := range []bool{false, true} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.startLosing("/robots.txt", inBody)
			l.crawler(intercepted).get("/private").assertRefused(t, http.StatusForbidden, "rule=robots")
			assert.Len(t, l.fetches(), 2)
			l.requireNoFailure()
		})
	}
}
