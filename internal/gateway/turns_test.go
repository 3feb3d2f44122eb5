package gateway

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
)

func (l *lab) pauseSite(d time.Duration) {
	l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: site, At: time.Now(), RetryAfter: d})
}

const orderRequest = "POST http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\nContent-Length: 5\r\n\r\norder"

func TestTurns_AreNotHeldWhileAPoolStarts(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(`[{match: "*", concurrency: 1, rate: 0.5}]`)
		l.pools.set(poolIn(v1.PoolProgressing, "slow"))
		l.start(l.upstream("ready", working))
		first, second := l.send(p, "pool-slow"), l.send(p, "pool-slow")
		assert.Equal(t, "ready", answered(t, l.send(p, "")).exit)

		advance(10 * time.Second)
		l.setFleet(l.member("slow", "new"))
		advance(time.Second)
		assert.Equal(t, 1, len(first)+len(second), "those that have waited keep to the rate")
		assert.Equal(t, "newnew", (<-first).exit+(<-second).exit)
	})
}

func TestTurns_AreGivenBackWhileAnExitRests(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 0.2, backoff: exit}]`)
		a := l.upstream("a", working)
		l.startWithCartOn(a, l.upstream("b", working))
		advance(time.Minute)
		l.opts.Bans.TakeRateLimit(feedback.RateLimit{
			Domain: site, Exit: a.Status.EgressIP, At: time.Now(), RetryAfter: 20 * time.Second,
		})
		sticky := l.send(protocolHTTP, "session-cart")
		assert.Equal(t, "b", answered(t, l.send(protocolHTTP, "")).exit)
		assert.Equal(t, "a", (<-sticky).exit)
	})
}

func TestTurns_TunnelsOpenedInAdvanceKeepToTheRate(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 1}]`)
		l.start(l.upstream("a", working))
		tunnels := []*client{l.openTunnel(""), l.openTunnel(""), l.openTunnel("")}
		start := time.Now()
		for i, c := range tunnels {
			require.True(t, c.echoes())
			assert.Equal(t, time.Duration(i)*time.Second, time.Since(start))
		}
	})
}

func TestTurns_RequestOfAClientThatHasLeftIsNotSent(t *testing.T) {
	t.Parallel()
	for name, delay := range map[string]func(*lab){
		"pause": func(l *lab) { advance(time.Minute); l.pauseSite(700 * time.Millisecond) },
		"rate":  func(*lab) {},
	} {
		t.Run(name, func(t *testing.T) {
			for _, way := range []string{"plain", "tunnel", "http1", "http2"} {
				simulateSockets(t, func(t *testing.T, l *tlsLab) {
					l.useSites(`[{match: "*", rate: 2}]`)
					sites := l.logArrivals()
					l.start(l.exitToHandler("a"))
					// It all happens between two reviews, so only the check at the end of the wait can notice.
					j := job{way, "one", "provider-local", http.MethodPost, site, 100 * time.Millisecond}
					c := (&crawlModel{tlsLab: l, crawlers: map[string]crawler{}}).crawlerFor(j)
					c.Transport.(*http.Transport).IdleConnTimeout = 0
					require.Equal(t, http.StatusOK, j.fetch(c, "/"))
					delay(l.lab)
					require.Zero(t, j.fetch(c, "/"))
					advance(700 * time.Millisecond)
					assert.Len(t, sites.at(site), 1, way)
					assert.Equal(t, http.StatusOK, j.fetch(c, "/"), "%s: its turn is free", way)
				})
			}
		})
	}
}

func TestTurns_ClientThatLeavesDuringTheDialSendsNothing(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		a := l.upstream("a", func(u *testUpstream, c net.Conn) {
			<-time.After(time.Second)
			working(u, c)
		})
		l.start(a)
		c := l.client()
		c.send(orderRequest)
		advance(time.Second / 2)
		require.NoError(t, c.Close())
		advance(time.Minute)
		assert.Empty(t, a.received())
	})
}

func TestTurns_CloseBehindAnUploadLeavesItIncomplete(t *testing.T) {
	t.Parallel()
	for _, leaves := range []bool{false, true} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			complete := make(chan bool, 1)
			l.start(l.upstream("a", httpProxy(func(_ *testUpstream, _ net.Conn, req *http.Request) {
				_, err := io.ReadAll(req.Body)
				complete <- err == nil
			})))
			c := l.client()
			c.send(strings.TrimSuffix(orderRequest, "der"))
			advance(2 * time.Second)

			// The end of the body arrives together with the close. The padding keeps the server from reading as far
			// as the close, which would race with the gateway's own check.
			sent := c.Conn.(*socket).out
			sent.change(func() {
				sent.data.WriteString("der" + strings.Repeat("\r\n", 32<<10))
				sent.writerClosed = leaves
			})
			assert.Equal(t, !leaves, <-complete)
		})
	}
}

func TestTurns_WaitEndsWhenATCPClientLeaves(t *testing.T) {
	l := newLab(t)
	l.opts.Limits.SiteWait = time.Hour
	l.start(l.upstream("a", working))
	clients := []*client{l.client(), l.openTunnel("")}
	l.pauseSite(10 * time.Minute)
	for _, c := range clients {
		_, err := io.WriteString(c, orderRequest)
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return l.underWay() == 2 }, time.Minute, time.Millisecond)
	for _, c := range clients {
		require.NoError(t, c.Close())
	}
	require.Eventually(t, func() bool { return l.underWay() == 0 }, time.Minute, time.Millisecond)
}

func TestSiteRate_CoversHostsWithRulesOfTheirOwn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: api.shop.invalid, concurrency: 4}]`)
		l.opts.Limits.SiteRate = 1
		l.start(l.upstream("a", working))
		l.request(protocolHTTP, "www."+site, "")
		_, took := l.timed(protocolHTTP, "api."+site, "")
		assert.Equal(t, time.Second, took)
	})
}

func TestChecks_AreNotSentThroughARestingExit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 1, backoff: exit}]`)
		a := l.upstream("a", respondsStatus(503))
		l.start(a, l.upstream("b", working))
		l.exitsFor(protocolConnect, site, failureThreshold)
		advance(maxBackoff)
		l.exitsFor(protocolConnect, site, 1) // the check now waits for its turn
		l.opts.Bans.TakeRateLimit(feedback.RateLimit{
			Domain: site, Exit: a.Status.EgressIP, At: time.Now(), RetryAfter: time.Minute,
		})
		advance(50 * time.Second)
		assert.Len(t, a.received(), failureThreshold)

		advance(time.Minute)
		l.exitsFor(protocolConnect, site, 1)
		advance(time.Second)
		assert.Len(t, a.received(), failureThreshold+1)
	})
}

func TestTurns_TunnelDropsTheEndOfAnUploadWhoseCloseShowsLate(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		quiet := l.upstream("b", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\nb\n")
			got, _ := io.ReadAll(c)
			assert.Equal(t, "start", string(got))
		}))
		l.start(quiet)
		c := l.openTunnel("")
		l.pauseSite(time.Second)
		c.send("start")
		advance(2 * time.Second)
		out := c.Conn.(*socket).out
		out.change(func() {
			out.data.WriteString("end")
			out.writerClosed = true
		})
		assert.Zero(t, l.connections())
	})
}
