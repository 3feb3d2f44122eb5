package gateway

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

// politeRules are those of "init --agent".
const politeRules = `[{match: "*", robots: obey, rate: 1/s, pauseStatus: [503], banStatus: [403]}]`

// failsAtDeadHosts is an exit that answers with a header of its own for the hosts whose names begin with "dead".
func failsAtDeadHosts(header string) behaviour {
	return failsFor(responds("HTTP/1.1 503 Error\r\n"+header+"\r\nConnection: close\r\n\r\n"), "dead")
}

func TestDeadHost_FailsWithinOneTurnWithItsCause(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]struct {
		cause proxyerr.Unreached
		text  string
	}{
		"X-Squid-Error: ERR_DNS_FAIL 0":                 {proxyerr.UnknownName, "name was not found"},
		"X-Squid-Error: ERR_CANNOT_FORWARD 0":           {proxyerr.UnknownName, "name was not found"},
		"X-Squid-Error: ERR_READ_ERROR 0":               {proxyerr.UnknownName, "name was not found"},
		"X-Squid-Error: ERR_CONNECT_FAIL 111":           {proxyerr.ConnectionRefused, "refused the connection"},
		"X-Squid-Error: ERR_CONNECT_FAIL 110":           {proxyerr.NoAnswer, "did not answer"},
		"X-Squid-Error: ERR_CONNECT_FAIL 113":           {proxyerr.NoRoute, "no route"},
		"X-Squid-Error: ERR_CONNECT_FAIL 101":           {proxyerr.NoConnection, "refused the connection, or"},
		"X-Squid-Error: ERR_CONNECT_FAIL 104":           {proxyerr.NoConnection, ""},
		"Proxy-Status: vendor; error=dns_error":         {proxyerr.UnknownName, "name was not found"},
		"Proxy-Status: vendor;error=connection_refused": {proxyerr.ConnectionRefused, "refused the connection"},
	} {
		for _, p := range []protocol{protocolHTTP, protocolConnect} {
			if p == protocolHTTP && strings.HasPrefix(header, "Proxy-Status") {
				continue // it may be that of the site's own CDN
			}
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(politeRules)
				l.start(l.upstreams(failsAtDeadHosts(header), "a", "b", "c")...)
				end := l.attach(new(runport.Port))
				start := time.Now()
				for range 3 {
					got, took := l.timed(p, "dead.invalid", "")
					got.assertRefused(t, http.StatusBadGateway, want.text)
					assert.NotContains(t, fmt.Sprint(got.header, got.body), "robots", header)
					assert.LessOrEqual(t, took, time.Second, "one turn, for %s in %s", header, p)
				}
				assert.Equal(t, 2*time.Second, time.Since(start), "each try takes a turn, for %s in %s", header, p)
				traffic := end()
				assert.EqualValues(t, 3, traffic.Sites["dead.invalid"].Requests, "the gateway's own are not counted")
				assert.EqualValues(t, want.cause, lossesOf(traffic)[0].Unreached, header)
				assert.Empty(t, l.ejected())
			})
		}
	}
}

func TestDeadHost_IsNotBlamedOnAnExitThatIsDown(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(politeRules)
		exits := l.upstreams(failsAtDeadHosts("X-Squid-Error: ERR_DNS_FAIL 0"), "a", "b", "c")
		l.start(exits...)
		l.setReachable(exits[2], false)
		for range 6 {
			l.request(p, "dead.invalid", "")
			require.Contains(t, l.latest(requestlog.Query{})[0].Error, "name was not found")
		}
	})
}

func TestDeadHost_ThatIsSilentCostsLessThanAtTheExitAndHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	for _, rules := range []string{politeRules, "[]"} {
		simulate(t, func(t *testing.T, l *lab) {
			const silence = time.Minute // Squid's connect_timeout
			timesOut := func(u *testUpstream, c net.Conn) {
				_ = c.SetDeadline(time.Now().Add(silence))
				silent(u, c)
			}
			l.useSites(rules)
			l.start(l.upstreams(failsFor(timesOut, "dead"), "a", "b", "c", "d")...)
			var waiting sync.WaitGroup
			waiting.Go(func() {
				got, took := l.timed(protocolConnect, "dead.invalid", "")
				assert.Less(t, took, silence)
				assert.NotContains(t, fmt.Sprint(got.header), "robots")
			})
			advance(time.Second)
			got, took := l.timed(protocolHTTP, site, "")
			assert.Equal(t, http.StatusOK, got.status)
			assert.LessOrEqual(t, took, time.Second)
			waiting.Wait()
		})
	}
}

func TestDeadHost_WithABadCertificateIsNotBlamedOnRobots(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(politeRules)
		l.clientHTTP2 = true
		l.certificate = func(_, _ string) (*tls.Certificate, error) { return l.publicCA.Certificate("other.invalid") }
		l.start(l.exits("a", "b")...)
		got := l.crawler(intercepted).get("/page")
		got.assertRefused(t, http.StatusBadGateway, "certificate")
		assert.NotContains(t, got.body, "robots")
		assert.Empty(t, l.visitsTo("/page"))
		advance(3 * time.Second)
		assert.Zero(t, l.connections(), "the client keeps no connection to a dead host")
	})
}

func TestDeadHost_WithABadCertificateHoldsNoRelayedTunnel(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(politeRules)
		l.certificate = func(_, _ string) (*tls.Certificate, error) { return l.publicCA.Certificate("other.invalid") }
		l.start(l.exits("a", "b")...)
		end := l.attach(new(runport.Port))
		for range 3 {
			got, took := l.timed(protocolConnect, site, "")
			got.assertRefused(t, http.StatusServiceUnavailable, "certificate is for another name")
			assert.LessOrEqual(t, took, time.Second)
		}
		assert.EqualValues(t, proxyerr.BadCertificate, lossesOf(end())[0].Unreached)
	})
}

func TestDeadHost_ThatOutlastsItsClientsIsCountedWithItsCause(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(politeRules)
		l.start(l.upstreams(failsFor(silent, site), "a", "b", "c")...)
		end := l.attachIntercepting(new(runport.Port))
		clients := []*client{l.rawTLS(site+":443", site), l.rawTLS(site+":443", site)}
		for _, c := range clients {
			c.send("GET / HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
		}
		advance(25 * time.Second)
		for _, c := range clients {
			require.NoError(t, c.Close())
		}
		advance(5 * time.Second)

		for _, request := range l.latest(requestlog.Query{Failed: true}) {
			require.Regexp(t, "cancelled after waiting .*, because .* in time", request.Error)
		}
		traffic := end()
		require.EqualValues(t, proxyerr.NoAnswer, lossesOf(traffic)[0].Unreached)
		require.Equal(t, map[string]int64{"siteError": 2}, traffic.Sites[site].Failures)
	})
}

func TestDeadHost_IsCrawledOnceItIsBack(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		var isBack atomic.Bool
		l.useSites(politeRules)
		l.start(l.upstream("a", func(u *testUpstream, c net.Conn) {
			if isBack.Load() {
				working(u, c)
				return
			}
			squidError(http.StatusServiceUnavailable, "ERR_DNS_FAIL")(u, c)
		}))
		require.Equal(t, http.StatusBadGateway, l.get("/", "").status)
		isBack.Store(true)
		require.Equal(t, http.StatusOK, l.get("/", "").status)
	})
}

func TestBroadCrawl_AlarmsOnlyForItsMainWork(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", failsAtDeadHosts("X-Squid-Error: ERR_DNS_FAIL 0")))
		for range 3 {
			for i := range 100 {
				name := fmt.Sprint("live", i, ".invalid")
				if i%10 == 0 {
					name = fmt.Sprint("dead", i, ".invalid")
				}
				l.request(protocolHTTP, name, "")
			}
		}
		require.Empty(t, l.problems())

		end := l.attach(new(runport.Port))
		for range 3 {
			l.request(protocolHTTP, "dead-main.invalid", "")
		}
		end()
		end = l.attach(new(runport.Port)) // a broad run with one link to the site
		defer end()
		for i := range 200 {
			l.request(protocolHTTP, fmt.Sprint("live", i, ".invalid"), "")
		}
		l.request(protocolHTTP, "dead-main.invalid", "")
		problems := l.problems()
		require.Len(t, problems, 1)
		require.Equal(t, "dead-main.invalid", problems[0].Site)
		require.Equal(t, v1.SeverityCritical, problems[0].Severity)
	})
}

func TestRobots_FetchesAFileOnceForAllOriginsThatRedirectToIt(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		const seller = "seller.invalid"
		l.serveFile(func(w http.ResponseWriter, req *http.Request) {
			if req.Host != seller {
				http.Redirect(w, req, "http://"+seller+"/robots.txt", http.StatusFound)
				return
			}
			_, _ = io.WriteString(w, privateRules)
		})
		l.start(l.exits("a", "b")...)
		for _, host := range []string{"one.invalid", "two.invalid", seller} {
			l.client().roundTrip(plainRequest(http.MethodGet, host, "/private")).
				assertRefused(t, http.StatusForbidden, "rule=robots")
		}
		require.Len(t, l.visitsTo(seller+"/robots.txt"), 1)

		advance(23 * time.Hour)
		l.request(protocolHTTP, "three.invalid", "")
		require.Len(t, l.visitsTo(seller+"/robots.txt"), 1)
		advance(2 * time.Hour)
		l.request(protocolHTTP, "three.invalid", "")
		require.Len(t, l.visitsTo(seller+"/robots.txt"), 2, "a shared copy is no younger than its original")
	})
}

func TestRobots_AsksAParkedDomainTwiceUnlessItIsCrawled(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveFile(func(w http.ResponseWriter, req *http.Request) {
			if req.Host == site {
				http.Redirect(w, req, "http://seller.invalid/for-sale/robots.txt", http.StatusFound)
				return
			}
			_, _ = io.WriteString(w, "<!DOCTYPE html><html>For sale</html>")
		})
		l.start(l.exits("a", "b", "c")...)
		for range 10 {
			require.Equal(t, http.StatusOK, l.get("/page", "").status)
			advance(2 * time.Minute)
		}
		require.Len(t, l.visitsTo(site+"/robots.txt"), 2)
		l.get("/page", "")
		require.Greater(t, len(l.visitsTo(site+"/robots.txt")), 2)
	})
}

func TestRobots_OpensTheConnectionOfARunsFirstPage(t *testing.T) {
	t.Parallel()
	for _, isHTTP2 := range []bool{false, true} {
		for _, status := range []int{http.StatusOK, http.StatusNotFound} {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.clientHTTP2 = isHTTP2
				l.serveFile(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, privateRules, status) })
				l.start(l.exits("a", "b", "c")...)
				defer l.attachIntercepting(new(runport.Port))()
				require.Equal(t, http.StatusOK, l.crawler(noLogin).get("/page").status)
				require.Len(t, l.visitsTo("/robots.txt"), 1)
				require.Equal(t, 1, l.siteConnections(), "after %d, HTTP/2: %t", status, isHTTP2)
			})
		}
	}
}

func TestRobots_AsksAnotherExitOfARunAfterARefusal(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
			if w.Header().Get("X-Exit") == "a" {
				w.WriteHeader(http.StatusForbidden)
			}
			_, _ = io.WriteString(w, privateRules)
		})
		l.start(l.exits("a", "b")...)
		defer l.attachIntercepting(new(runport.Port))()
		l.crawler(noLogin).get("/private").assertRefused(t, http.StatusForbidden, "rule=robots")
		require.Len(t, l.visitsTo("/robots.txt"), 2)
	})
}

func TestRobots_LeavesAWholeSpacingAfterASlowHandshake(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(politeRules)
		var isFirst sync.Once
		l.certificate = func(_, name string) (*tls.Certificate, error) {
			isFirst.Do(func() { <-time.After(600 * time.Millisecond) })
			return l.publicCA.Certificate(name)
		}
		l.start(l.exits("a")...)
		require.Equal(t, http.StatusOK, l.crawler(intercepted).get("/page").status)
		require.Equal(t, []time.Duration{time.Second}, l.gapsBetween(""))
	})
}

func TestRate_LeavesAWholeSpacingAfterASlowHandshake(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 1/s}]`)
		var isFirst sync.Once
		l.certificate = func(_, name string) (*tls.Certificate, error) {
			isFirst.Do(func() { <-time.After(600 * time.Millisecond) })
			return l.publicCA.Certificate(name)
		}
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		for range 3 {
			require.Equal(t, http.StatusOK, c.get("/page").status)
		}
		require.Equal(t, []time.Duration{time.Second, time.Second}, l.gapsBetween(""))
	})
}

func TestRate_IsReachedIfEveryRequestNeedsASlowHandshake(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 1/s}]`)
		l.certificate = func(_, name string) (*tls.Certificate, error) {
			<-time.After(600 * time.Millisecond)
			return l.publicCA.Certificate(name)
		}
		l.start(l.exits("a", "b", "c")...)
		for range 3 {
			require.Equal(t, http.StatusOK, l.crawler(intercepted).get("/page").status)
		}
		require.Equal(t, []time.Duration{time.Second, time.Second}, l.gapsBetween(""))
	})
}

func TestIntercepted_ClientIsClosedSoonAfterItsSite(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		siteCloses, isHTTP2 bool
		open, closed        time.Duration
	}{
		"the site closes":         {siteCloses: true, open: 3 * time.Second, closed: 3 * time.Second},
		"the site closes, HTTP/2": {siteCloses: true, isHTTP2: true, open: 3 * time.Second, closed: 4 * time.Second},
		"the site keeps it":       {open: 70 * time.Second, closed: 10 * time.Second},
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.clientHTTP2 = row.isHTTP2
			l.start(l.exits("a")...)
			c := l.crawler(intercepted)
			require.Equal(t, http.StatusOK, c.get("/").status)
			advance(row.open)
			require.Equal(t, 1, l.connections(), name)
			if row.siteCloses {
				l.cutSiteConnections()
			}
			advance(row.closed)
			require.Zero(t, l.connections(), name)
			require.Equal(t, http.StatusOK, c.post("again").status, name)
		})
	}
}

func TestIntercepted_IdleClientOutlastsTheProxyThatItHasUsed(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		exits := l.exits("a", "b")
		l.start(exits[0])
		require.Equal(t, http.StatusOK, l.crawler(intercepted).get("/").status)
		l.setFleet(exits[1])
		advance(3 * time.Second)
		l.cutSiteConnections()
		advance(10 * time.Second)
		require.Equal(t, 1, l.connections())
	})
}

func TestIntercepted_ClientIsToldThatTheSiteKeepsNoConnection(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.handler = func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }
		l.start(l.exits("a")...)
		require.Equal(t, http.StatusOK, l.crawler(intercepted).get("/").status)
		advance(time.Second)
		require.Zero(t, l.connections())
	})
}

func TestFullGateway_ClosesIdleConnectionsBeforeItRefusesOne(t *testing.T) {
	t.Parallel()
	for _, isHTTP2 := range []bool{false, true} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			const limit = 4
			l.opts.Limits.MaxConnections = limit
			l.clientHTTP2 = isHTTP2
			l.handler = func(w http.ResponseWriter, req *http.Request) {
				if strings.HasSuffix(req.URL.Path, "slow") {
					<-time.After(20 * time.Second)
				}
				_, _ = io.WriteString(w, "page")
			}
			l.start(l.exits("a")...)
			var busy sync.WaitGroup
			defer busy.Wait()
			slow := l.crawler(intercepted)
			busy.Go(func() { assert.Equal(t, "page", slow.get("/slow").body) })
			for range 3 * limit {
				require.Equal(t, "page", l.crawler(intercepted).get("/").body)
			}
			advance(2 * time.Second)
			require.LessOrEqual(t, l.connections(), limit)
		})
	}
}

func TestFullGateway_ClosesARelayedTunnelOnlyAfterItsResponse(t *testing.T) {
	t.Parallel()
	page := strings.Repeat("x", 8<<10) // a short one could be a session ticket
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.opts.Limits.MaxConnections = 2
		l.clientRoots = l.opts.SiteRoots
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			if strings.HasSuffix(req.URL.Path, "slow") {
				<-time.After(time.Minute)
			}
			_, _ = io.WriteString(w, page)
		}
		l.start(l.exits("a")...)
		var busy sync.WaitGroup
		defer busy.Wait()
		slow := l.crawler(noLogin)
		busy.Go(func() { assert.Equal(t, page, slow.get("/slow").body) })
		for range 4 {
			advance(10 * time.Second)
			require.Equal(t, page, l.crawler(noLogin).get("/").body)
		}
	})
}

// stallHandshakes makes the handshakes that begin within some time end together, after it.
func (l *robotsLab) stallHandshakes(d time.Duration) {
	end := time.Now().Add(d)
	l.certificate = func(_, name string) (*tls.Certificate, error) {
		<-time.After(time.Until(end))
		return l.publicCA.Certificate(name)
	}
}

func (l *robotsLab) getAtOnce(n int) {
	var requests sync.WaitGroup
	for range n {
		requests.Go(func() { l.crawler(intercepted).get("/page") })
	}
	requests.Wait()
}

func TestRate_HoldsAfterAStallAndLeavesNoBacklog(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 1/s}]`)
		l.stallHandshakes(5500 * time.Millisecond)
		l.start(l.exits("a")...)
		l.getAtOnce(12)
		require.Equal(t, slices.Repeat([]time.Duration{time.Second}, 11), l.gapsBetween(""))
		require.Less(t, l.siteConnections(), 9, "the later requests wait for their turn, not with a connection each")
	})
}

func TestPause_StopsTheRequestsThatAreStillConnecting(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 1/s}]`)
		l.stallHandshakes(2500 * time.Millisecond)
		var arrivals []time.Time
		l.handler = func(w http.ResponseWriter, _ *http.Request) {
			arrivals = append(arrivals, time.Now())
			if len(arrivals) == 1 {
				w.Header().Set("Retry-After", "10")
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}
		l.start(l.exits("a")...)
		l.getAtOnce(3)
		require.Len(t, arrivals, 3)
		require.Equal(t, 10*time.Second, arrivals[1].Sub(arrivals[0]))
		require.Len(t, l.latest(requestlog.Query{Failed: true}), 1)
	})
}
