package gateway

import (
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const tokenOne, tokenTwo = "x:secret-one", "x:secret-two"

func (l *lab) limitTokens(limit int) (rewrite func(...string)) {
	l.opts.Limits.MaxConnectionsPerToken = limit
	return l.useTokens("one: scopes: [gateway]", "two: scopes: [gateway]")
}

// keepAlive returns an idle connection that has served a plain request.
func (l *lab) keepAlive(userinfo string) *client {
	c := l.client()
	require.Equal(l.t, http.StatusOK, c.request(protocolHTTP, site, userinfo).status)
	synctest.Wait()
	return c
}

func (l *lab) connections() int {
	synctest.Wait()
	return int(testutil.ToFloat64(l.metrics.connections))
}

func (l *lab) assertAtLimit(userinfo string) {
	l.t.Helper()
	l.request(protocolConnect, site, userinfo).assertRefused(l.t, http.StatusTooManyRequests, "maxConnectionsPerToken")
}

func TestSlots_LongestIdleConnectionMakesRoom(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.limitTokens(2)
		l.start(l.upstream("a", working))
		other := l.keepAlive(tokenTwo)
		oldest := l.keepAlive(tokenOne)
		advance(time.Millisecond)
		newest := l.keepAlive(tokenOne)

		assert.Equal(t, "a", l.client().request(p, site, tokenOne).exit)
		require.Equal(t, 3, l.connections())
		assert.Empty(t, oldest.rest())
		assert.Equal(t, "a", newest.request(protocolHTTP, site, tokenOne).exit)
		assert.Equal(t, "a", other.request(protocolHTTP, site, tokenTwo).exit)
	})
}

func TestSlots_BusyConnectionMakesRoomWithItsResponse(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.limitTokens(1)
		l.start(l.upstream("a", working))
		busy := l.keepAlive(tokenOne)
		waiting := l.send(protocolConnect, tokenOne)
		advance(minIdleTime / 2)

		assert.Equal(t, "a", busy.request(protocolHTTP, site, tokenOne).exit)
		synctest.Wait()
		require.Len(t, waiting, 1)
		assert.Equal(t, "a", (<-waiting).exit)
	})
}

func TestSlots_KeepsConnectionWhoseNextRequestHasBegun(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.limitTokens(1)
		l.start(l.upstream("a", working))
		c := l.keepAlive(tokenOne)
		advance(time.Minute)
		c.send("GET http://" + site + "/ HTTP/1.1\r\n")
		synctest.Wait()
		l.assertAtLimit(tokenOne)
		auth := login{"x", "secret-one"}.basic()
		assert.Equal(t, "a", c.roundTrip("Host: x\r\nProxy-Authorization: "+auth+"\r\n\r\n").exit)
	})
}

func TestSlots_FollowConnectionThatChangesToken(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.limitTokens(1)
		l.start(l.upstream("a", working))
		c := l.keepAlive(tokenOne)
		require.Equal(t, "a", c.request(protocolConnect, site, tokenTwo).exit)
		assert.Equal(t, "a", l.exit(tokenOne))
		l.assertAtLimit(tokenTwo)
		assert.True(t, c.echoes())
	})
}

func TestSlots_CountUpgradedConnections(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		const upgrade = "Connection: Upgrade\r\nUpgrade: echo\r\n\r\n"
		l.opts.Limits.MaxConnectionsPerToken = 1
		l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade)
			_, _ = io.Copy(c, c)
		})))
		c := l.client()
		require.Equal(t, 101, c.roundTrip("GET http://"+site+"/ HTTP/1.1\r\nHost: x\r\n"+upgrade).status)
		advance(time.Minute)
		l.assertAtLimit("")
		assert.True(t, c.echoes())
	})
}

func TestSlots_AdmitClientWhoseCloseArrivesLate(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.limitTokens(1)
		l.start(l.upstream("a", working))
		old := l.openTunnel(tokenOne)
		next := l.send(p, tokenOne)
		require.NoError(t, old.Close())
		assert.Equal(t, "a", (<-next).exit)
	})
}

func TestRevocation_ClosesIdleConnections(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		rewrite := l.limitTokens(0)
		l.start(l.upstream("a", working))
		l.keepAlive(tokenOne)
		edited := l.keepAlive(tokenTwo)
		rewrite("two: scopes: [gateway, read]")
		advance(2 * maintenanceInterval)
		assert.Equal(t, 1, l.connections())
		assert.Equal(t, "a", edited.request(protocolHTTP, site, tokenTwo).exit)
	})
}

func TestRevocation_OfScopeOrLastTokenClosesEverything(t *testing.T) {
	t.Parallel()
	for name, remaining := range map[string][]string{"scope": {"one: scopes: [read]"}, "last token": nil} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				rewrite := l.useTokens("one: scopes: [gateway]")
				l.start(l.upstream("a", working))
				tunnel := l.openTunnel(tokenOne)
				l.keepAlive(tokenOne)
				rewrite(remaining...)
				advance(3 * maintenanceInterval)
				assert.False(t, tunnel.echoes())
				assert.Zero(t, l.connections())
				for _, userinfo := range []string{tokenOne, ""} {
					l.request(protocolConnect, site, userinfo).assertRefused(t, http.StatusProxyAuthRequired, "")
				}
			})
		})
	}
}
