package gateway

import (
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestRun_KeepsWhyARequestHasFailed(t *testing.T) {
	t.Parallel()
	const get = "GET http://" + site + "/secret HTTP/1.1\r\nHost: " + site + "\r\n\r\n"
	const connect = "CONNECT " + site + ":443 HTTP/1.1\r\n\r\nhello"
	opensTunnelOnly := httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		_, _ = c.Read(make([]byte, 100))
	})
	for want, row := range map[string]struct {
		exit    behaviour
		request string
	}{
		"^$":                             {respondsStatus(404), get},
		"^the site answered 403$":        {respondsStatus(403), get},
		"site or the exit answered 502$": {respondsStatus(502), get},
		"refused the gateway's login$":   {respondsStatus(407), connect},
		"^the client gave up after 5s":   {silent, get},
		"^the response was cut off$":     {responds("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nshort"), get},
		"^the tunnel carried nothing":    {opensTunnelOnly, connect},
	} {
		t.Run(want, func(t *testing.T) {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				l.start(l.upstream("a", row.exit))
				end := l.attach(new(runport.Port))
				c := l.client()
				c.send(row.request)
				advance(5 * time.Second)
				require.NoError(t, c.Close())
				advance(time.Second)
				assert.Regexp(t, want, end().Sites[site].LatestError)
			})
		})
	}
}

func TestRun_CountsATunnelThatCarriesNothingBackAsLost(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			_, _ = c.Read(make([]byte, 100))
		})))
		end := l.attach(new(runport.Port))
		c := l.client()
		c.send("CONNECT " + site + ":443 HTTP/1.1\r\n\r\nhello")
		advance(time.Second)
		require.NoError(t, c.Close())
		advance(time.Second)
		traffic := end()
		require.Equal(t, []runlink.Miss{"", runlink.MissedUnanswered}, missesOf(traffic))
		require.True(t, traffic.Requests[1].WasCountedServed)
	})
}

func TestRun_KeepsWhyARequestWasNotSent(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolIn(v1.PoolProgressing, "shop"))
		l.start()
		port := new(runport.Port)
		end := l.attach(port)
		c := l.client()
		c.send("GET http://" + site + "/ HTTP/1.0\r\n\r\n")
		advance(time.Second)
		require.NoError(t, c.Close())
		advance(time.Second)
		assert.Equal(t, "the request was cancelled after waiting 1s for an exit: the pool has no usable member yet",
			port.Take().Sites[site].LatestError)

		l.request(protocolHTTP, site, "").assertRefused(t, http.StatusServiceUnavailable, "no usable member")
		l.setFleet(l.member("shop", "s1"))
		require.Equal(t, "s1", l.exit(""))
		grant, err := l.GrantOfRun(port)
		require.NoError(t, err)
		l.CountReportOfRun(port, grant, site, "", v1.ReportRateLimited)
		assert.Equal(t, "the pool has no usable member yet", end().Sites[site].LatestError,
			"neither a success nor a report replaces it")
	})
}

func TestRun_BlamesOnlyTheSiteForAStatusInsideTLS(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.handler = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }
		l.start(l.exits("a")...)
		end := l.attachIntercepting(new(runport.Port))
		l.crawler(noLogin).get("/")
		assert.Equal(t, "the site answered 502", end().Sites[site].LatestError)
	})
}

func TestRun_NamesARobotsFileThatHangs(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.start(l.upstream("a", silent))
		end := l.attach(new(runport.Port))
		c := l.client()
		c.send("GET http://" + site + "/ HTTP/1.0\r\n\r\n")
		advance(3 * time.Second)
		require.NoError(t, c.Close())
		advance(time.Second)
		assert.Contains(t, end().Sites[site].LatestError, "robots.txt")
	})
}

func TestRun_DoesNotCountAFailedFetchOfRobotsAsTheCrawlers(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		exits := l.exits("a", "b")
		l.setReachable(exits[0], false)
		l.start(exits...)
		end := l.attachIntercepting(new(runport.Port))
		require.Equal(t, "b", l.crawler(noLogin).get("/").exit)
		counted := end().Sites[site]
		assert.EqualValues(t, 1, counted.Requests)
		assert.Empty(t, counted.Failures)
	})
}

func TestRun_AloneSpeaksTLSForAClientThatSendsAnHTTPSURL(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		get := func(path string) response {
			return l.client().roundTrip("GET https://" + site + path + " HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
		}
		l.start(l.exits("a")...)
		get("/page?a").assertRefused(t, http.StatusBadRequest, "send CONNECT")
		end := l.attachIntercepting(new(runport.Port))
		require.Equal(t, http.StatusOK, get("/page?a").status)
		get("/private").assertRefused(t, http.StatusForbidden, "https://"+site+"/robots.txt disallows")
		require.Equal(t, "https://"+site+"/page?a", l.visitsTo("?a")[0].url)
		require.Equal(t, 1, servedIn(end()))
	})
}
