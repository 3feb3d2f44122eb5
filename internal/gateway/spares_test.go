package gateway

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/relay"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

const (
	// dialTime is how long a connection to an exit takes on the simulated clock. Nothing else takes any time.
	dialTime      = 200 * time.Millisecond
	spareLifetime = 30 * time.Second
	maxSpares     = 32
)

// farLab is a lab with spares, whose exits are far away.
type farLab struct {
	*tlsLab
	dials atomic.Int32
}

func simulateFar(t *testing.T, test func(*testing.T, *farLab)) {
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.opts.SpareConnections = true
		l.opts.SparesAtList = true
		test(t, &farLab{tlsLab: l})
	})
}

func (l *farLab) start(upstreams ...*testUpstream) {
	l.lab.start(upstreams...)
	synctest.Wait()
	l.dialer.DialTCP = func(ctx context.Context, network, addr string) (net.Conn, error) {
		l.dials.Add(1)
		select {
		case <-time.After(dialTime):
			return l.dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// burst opens and closes n tunnels at once, and returns how many had to wait. It then lets the spares get ready.
func (l *farLab) burst(n int, userinfo string) (slow int) {
	var waited atomic.Int32
	var clients sync.WaitGroup
	for range n {
		clients.Go(func() {
			start := time.Now()
			assert.NotEmpty(l.t, l.exit(userinfo))
			if time.Since(start) > 0 {
				waited.Add(1)
			}
		})
	}
	clients.Wait()
	advance(time.Second)
	return int(waited.Load())
}

// warm leaves one spare at the only exit.
func (l *farLab) warm(userinfo string) {
	l.burst(1, userinfo)
	l.burst(1, userinfo)
	require.Equal(l.t, 1, l.spareCount())
}

func (l *lab) spareCount() int { return int(testutil.ToFloat64(l.metrics.spares.Open)) }

func (l *lab) requireNoFailure() {
	require.Zero(l.t, testutil.ToFloat64(l.metrics.failovers))
	require.Empty(l.t, l.ejected())
}

func TestSpares_FollowDemand(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"http", "socks5", "https"} {
		t.Run(scheme, func(t *testing.T) {
			simulateFar(t, func(t *testing.T, l *farLab) {
				behaviours := map[string]behaviour{"http": working, "socks5": socksProxy(login{"ann", "x"})}
				if scheme == "https" {
					certificate := certificates.New(t, time.Hour)
					behaviours[scheme] = overTLS(certificate.Server())
					l.roots = certificate.Roots()
				}
				u := l.upstream("a", behaviours[scheme])
				l.useList(scheme + "://ann:x@" + u.addr)
				l.start()
				assert.Equal(t, 1, l.burst(1, ""))
				assert.Zero(t, u.open.Load(), "one use is no demand")
				assert.Equal(t, 1, l.burst(1, ""))
				for range 100 {
					require.Zero(t, l.burst(1, ""))
				}
				assert.EqualValues(t, 1, u.open.Load())

				assert.Equal(t, 9, l.burst(10, ""))
				assert.Zero(t, l.burst(10, ""))
				assert.EqualValues(t, 10, u.open.Load())
				l.burst(100, "")
				assert.EqualValues(t, maxSpares, u.open.Load())

				for range 10 {
					advance(9 * time.Second)
					require.Zero(t, l.burst(1, ""))
				}
				assert.LessOrEqual(t, u.open.Load(), int32(3), "the uses of the last 30 seconds")
				advance(spareLifetime)
				assert.Zero(t, u.open.Load())
				assert.Zero(t, l.spareCount())
				l.requireNoFailure()
			})
		})
	}
}

func TestSpares_AreNotKeptForExitsThatAreRarelyUsed(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.start(l.upstreams(working, "a", "b", "c", "d")...)
		for range 12 {
			l.burst(1, "")
			advance(9 * time.Second)
		}
		assert.EqualValues(t, 12, l.dials.Load())
	})
}

func TestSpares_AreKeptAtAListEntryOnlyIfAsked(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.opts.SparesAtList = false
		own, bought := l.upstream("own", working), l.upstream("bought", working)
		l.useList(bought.addr)
		l.start(own)
		l.burst(10, "")
		assert.Positive(t, own.open.Load())
		assert.NotEmpty(t, bought.received())
		assert.Zero(t, bought.open.Load())

		l.opts.SparesAtList = true
		l.reconfigure()
		l.burst(10, "")
		assert.Positive(t, bought.open.Load())
	})
}

func TestSpares_ServeEveryLoginOfAVendorOnce(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		u := l.upstream("a", working)
		l.useList(logins(u, 50)...)
		l.start()
		l.warm("")
		users := map[string]bool{}
		for range 20 {
			require.Zero(t, l.burst(1, ""))
		}
		for _, req := range u.received() {
			users[req.Header.Get("Proxy-Authorization")] = true
		}
		assert.Len(t, users, 22)
		assert.EqualValues(t, 23, l.dials.Load(), "a new connection, and so a new address, for each tunnel")
	})
}

// closesIdle returns a proxy that sends a text and hangs up if a connection is silent for five seconds.
func closesIdle(then behaviour, farewell string) behaviour {
	return func(u *testUpstream, c net.Conn) {
		_ = c.SetReadDeadline(time.Now().Add(5 * time.Second))
		first := make([]byte, 1)
		if _, err := c.Read(first); err != nil {
			_, _ = io.WriteString(c, farewell)
			if farewell != "" { // a close would refuse the gateway's write, before it reads this
				_ = c.SetReadDeadline(time.Time{})
				silent(u, c)
			}
			return
		}
		_ = c.SetReadDeadline(time.Time{})
		then(u, &relay.PrefixedConn{Conn: c, Pending: first})
	}
}

func TestSpares_ADeadOneCostsNoAttemptAndNoTime(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		scheme string
		proxy  behaviour
	}{
		"closed": {"http", closesIdle(working, "")},
		"408":    {"http", closesIdle(working, "HTTP/1.1 408 Request Timeout\r\n\r\n")},
		"407":    {"http", closesIdle(working, "HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")},
		"SOCKS5": {"socks5", closesIdle(socksProxy(login{"ann", "x"}), "")},
	} {
		simulateFar(t, func(t *testing.T, l *farLab) {
			l.useList(c.scheme + "://ann:x@" + l.upstream("a", c.proxy).addr)
			l.start()
			l.burst(5, "")
			advance(10 * time.Second)
			start := time.Now()
			require.Equal(t, "a", l.exit(""), name)
			assert.Equal(t, dialTime, time.Since(start))
			assert.Equal(t, 1, l.spareCount())
			assert.InDelta(t, 4, testutil.ToFloat64(l.metrics.spares.Dead), 0)
			l.requireNoFailure()
		})
	}
}

func TestSpares_AnAnswerIsNotAskedForAgain(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		u := l.upstream("a", failsFor(respondsStatus(http.StatusServiceUnavailable), otherSite))
		l.start(u)
		l.warm("")
		require.Equal(t, http.StatusBadGateway, l.request(protocolConnect, otherSite, "").status)
		assert.Len(t, u.received(), 3)
	})
}

func TestSpares_FailOverFromAnExitThatIsGone(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		exits := l.upstreams(closesIdle(working, ""), "a", "b")
		l.start(exits...)
		l.burst(10, "")
		l.setReachable(exits[0], false)
		advance(10 * time.Second)
		assert.Equal(t, map[string]int{"b": 10}, l.countExits(10, ""))
		assert.Equal(t, []string{"a"}, l.ejected())
		advance(time.Second)
		assert.EqualValues(t, exits[1].open.Load(), l.spareCount())
	})
}

func TestSpares_CloseAtOnce(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*farLab){
		"when their exit drains": func(l *farLab) { l.setFleet() },
		"when they are turned off": func(l *farLab) {
			l.opts.SpareConnections = false
			l.reconfigure()
			require.Equal(l.t, 3, l.burst(3, ""))
		},
		"when the rules change":  func(l *farLab) { l.editSites(`[{match: shop.invalid, deny: true}]`) },
		"when the gateway stops": func(l *farLab) { l.stop() },
	} {
		simulateFar(t, func(t *testing.T, l *farLab) {
			u := l.upstream("a", working)
			l.start(u)
			l.burst(5, "")
			require.EqualValues(t, 4, u.open.Load())
			change(l)
			advance(time.Second)
			assert.Zero(t, u.open.Load(), name)
		})
	}
}

func TestSpares_CountTowardsTheLimits(t *testing.T) {
	t.Parallel()
	for _, limits := range []struct{ token, gateway int }{{6, 1000}, {0, 6}} {
		simulateFar(t, func(t *testing.T, l *farLab) {
			l.limitTokens(limits.token)
			l.opts.Limits.MaxConnections = limits.gateway
			u := l.upstream("a", working)
			l.start(u)
			l.burst(3, tokenOne)
			l.burst(3, tokenOne)
			require.EqualValues(t, 3, u.open.Load())
			for range 6 {
				l.openTunnel(tokenOne)
				advance(dialTime)
				require.LessOrEqual(t, u.open.Load(), int32(6))
			}
			assert.Zero(t, l.spareCount())
		})
	}
}

func TestSpares_BelongToOneToken(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.limitTokens(0)
		l.start(l.upstream("a", working))
		l.warm(tokenOne)
		assert.Equal(t, 1, l.burst(1, tokenTwo))
	})
}

func TestSpares_LetAPostSkipTheTunnelButNeverSendItTwice(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		simulateFar(t, func(t *testing.T, l *farLab) {
			l.clientHTTP2, l.siteHTTP2 = http2, http2
			var posts atomic.Int32
			l.handler = func(_ http.ResponseWriter, req *http.Request) {
				posts.Add(1)
				if body, _ := io.ReadAll(req.Body); string(body) == "hang up" {
					l.cutSiteConnections()
				}
			}
			u := l.exits("a")[0]
			l.start(u)
			c := l.crawler(intercepted)
			post := func(body string) (status int, waited time.Duration) {
				defer advance(time.Second)
				start := time.Now()
				return c.post(body).status, time.Since(start)
			}
			post("")
			post("")
			for i := range 5 {
				require.Len(t, u.received(), 3+i, "its tunnel is open already")
				status, waited := post("order")
				require.Equal(t, http.StatusOK, status)
				require.Zero(t, waited)
			}

			l.cutSiteConnections()
			synctest.Wait()
			status, _ := post("order")
			assert.Equal(t, http.StatusOK, status)
			l.requireNoFailure()
			status, _ = post("hang up")
			assert.Equal(t, http.StatusBadGateway, status)
			assert.EqualValues(t, 9, posts.Load())

			advance(spareLifetime)
			assert.Zero(t, u.open.Load())
		})
	}
}

func TestSpares_AreNoTunnelsForRequestsThatShareAConnection(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.handler = func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }
		l.start(l.exits("a")...)
		l.crawler(intercepted).countExits(5)
		advance(time.Second)
		assert.Equal(t, 5, l.siteConnections())
		assert.Positive(t, testutil.ToFloat64(l.metrics.spares.Used))
	})
}

func TestSpares_ASlowSiteDoesNotMakeOneDead(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		u := l.upstream("a", failsFor(hangs, otherSite))
		l.start(u)
		l.warm("")
		require.Equal(t, http.StatusGatewayTimeout, l.request(protocolConnect, otherSite, "").status)
		assert.Zero(t, testutil.ToFloat64(l.metrics.spares.Dead))
		assert.Len(t, u.received(), 3)
	})
}

func TestSpares_GiveWayToPlainRequests(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.opts.Limits.MaxConnections = 3
		l.start(l.upstream("a", failsFor(hangs, otherSite)))
		l.warm("")
		for range 3 {
			l.client().send("GET http://" + otherSite + "/ HTTP/1.1\r\nHost: " + otherSite + "\r\n\r\n")
			synctest.Wait()
		}
		assert.Zero(t, l.spareCount())
	})
}

func TestSpares_GiveWayToClientsThatHaveSentNothingYet(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.limitTokens(6)
		l.start(l.upstream("a", working))
		l.burst(3, tokenOne)
		require.Equal(t, 2, l.spareCount())
		for range 5 {
			l.rawTLS(site+":443", site)
		}
		advance(time.Second)
		assert.Equal(t, 1, l.spareCount())
	})
}

// warmTunnel leaves a spare tunnel to the site, and a spare connection, at the only exit.
func (l *farLab) warmTunnel() crawler {
	c := l.crawler(intercepted)
	for range 2 {
		require.Equal(l.t, http.StatusOK, c.post("").status)
		advance(time.Second)
	}
	require.Equal(l.t, 2, l.spareCount())
	return c
}

func TestSpares_ATunnelServesOnlyItsOwnSite(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		u := l.exits("a")[0]
		l.start(u)
		c := l.warmTunnel()
		req := c.newRequest(http.MethodPost, "/", strings.NewReader("order"))
		req.URL.Host, req.Host = otherSite, otherSite
		require.Equal(t, http.StatusOK, c.do(req).status)
		tunnels := u.received()
		assert.Equal(t, otherSite+":443", tunnels[len(tunnels)-1].Host)
	})
}

func TestSpares_ATunnelThroughAListEntryIsKept(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.useList("http://" + l.exits("a")[0].addr)
		l.start()
		l.warmTunnel()
		advance(spareLifetime / 2)
		assert.Equal(t, 2, l.spareCount())
	})
}

func TestSpares_OneIsClosedIfItsClientLeavesWhileItOpens(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		u := l.exits("a")[0]
		l.start(u)
		c := l.warmTunnel()
		c.post("") // takes the tunnel that is ready
		c.Timeout = dialTime / 2
		// The gateway would not see the client leave behind an unread body.
		_, err := c.Do(c.newRequest(http.MethodPost, "/", nil))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		advance(2 * spareLifetime)
		assert.Zero(t, u.open.Load())
	})
}

func TestSpares_GiveWayToAnotherTokenAtOnce(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.limitTokens(0)
		l.opts.Limits.MaxConnections = 4
		l.start(l.upstream("a", working))
		l.burst(2, tokenOne)
		l.burst(2, tokenOne)
		require.Equal(t, 2, l.spareCount())
		for open := 1; open <= 4; open++ {
			l.openTunnel(tokenTwo)
			require.LessOrEqual(t, open+l.spareCount(), 4)
		}
	})
}

func TestSpares_ASitesAlertDoesNotMakeOneDead(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.certificate = func(string, string) (*tls.Certificate, error) { return nil, io.EOF }
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		for range 3 {
			require.Equal(t, http.StatusBadGateway, c.post("").status)
			advance(time.Second)
		}
		assert.Positive(t, testutil.ToFloat64(l.metrics.spares.Used))
		assert.Zero(t, testutil.ToFloat64(l.metrics.spares.Dead))
	})
}

func TestSpares_CloseWithTheirTokenOrListEntry(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		rewrite := l.limitTokens(0)
		u := l.upstream("a", working)
		list := l.useList(u.addr)
		l.start()
		l.burst(3, tokenOne)
		l.burst(3, tokenTwo)
		require.Equal(t, 4, l.spareCount())
		rewrite("two: scopes: [gateway]")
		advance(5 * time.Second)
		assert.Equal(t, 2, l.spareCount())
		writeLines(t, list, "192.0.2.1:8080")
		advance(10 * time.Second)
		assert.Zero(t, u.open.Load())
	})
}

func TestSpares_AreNoTunnelsToASiteWithAConcurrency(t *testing.T) {
	t.Parallel()
	simulateFar(t, func(t *testing.T, l *farLab) {
		l.useSites(`[{match: shop.invalid, concurrency: 1}]`)
		l.start(l.exits("a")...)
		for range 4 {
			require.Equal(t, http.StatusOK, l.crawler(intercepted).post("").status)
			advance(time.Second)
		}
		assert.Equal(t, 4, l.siteConnections())
	})
}

// hasPlaces returns a proxy that serves a number of connections at once. Any other gets a refusal, or waits if that is
// "wait".
func hasPlaces(n int, refusal string) behaviour {
	places := make(chan struct{}, n)
	return func(u *testUpstream, c net.Conn) {
		select {
		case places <- struct{}{}:
		default:
			if refusal != "wait" {
				_, _ = io.WriteString(c, refusal)
				return
			}
			places <- struct{}{}
		}
		defer func() { <-places }()
		working(u, c)
	}
}

func TestSpares_GiveWayAtAProxyThatIsFull(t *testing.T) {
	t.Parallel()
	for _, refusal := range []string{"wait", "", "HTTP/1.1 429 Full\r\n\r\n", "HTTP/1.1 503 Full\r\n\r\n"} {
		for _, p := range []protocol{protocolConnect, protocolHTTP} {
			if p == protocolHTTP && refusal != "wait" {
				continue // its refusal cannot be told from the site's
			}
			simulateFar(t, func(t *testing.T, l *farLab) {
				l.limitTokens(0)
				vendor := hasPlaces(4, refusal)
				l.useList(l.upstream("a", vendor).addr, l.upstream("b", vendor).addr)
				l.start()
				var open []*client
				for range 3 {
					open = append(open, l.openTunnel(tokenOne))
					advance(time.Second)
				}
				require.Equal(t, 1, l.spareCount(), "it has the last place")

				token := tokenTwo
				if strings.Contains(refusal, "503") { // it may be about the site, so only the refusal of a spare is a sign
					token = tokenOne
				}
				got := l.request(p, site, token)
				require.Equal(t, http.StatusOK, got.status, refusal)
				assert.Empty(t, l.ejected())
				for _, c := range open {
					require.NoError(t, c.Close())
				}
				advance(time.Second)
				for range 5 {
					l.burst(4, tokenOne)
				}
				assert.Zero(t, l.spareCount(), refusal)
				advance(5 * time.Minute)
				for range 3 {
					l.burst(1, tokenOne)
				}
				assert.Equal(t, 1, l.spareCount())
			})
		}
	}
}
