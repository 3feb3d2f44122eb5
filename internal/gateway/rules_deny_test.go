package gateway

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

const denySite = `[{match: shop.invalid, deny: true}]`

// assertRule checks that a rule has refused the request, and that the details contain text.
func (r response) assertRule(t *testing.T, rule v1.Rule, text string) {
	t.Helper()
	if r.socksErr != nil {
		assert.ErrorContains(t, r.socksErr, "not allowed by ruleset")
		return
	}
	r.assertRefused(t, http.StatusForbidden, "error=http_request_denied; rule="+string(rule)+";")
	assert.Contains(t, r.header.Get("Proxy-Status"), text)
}

// streams sends the start of a response without a length, and then waits.
var streams = httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) {
	_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\nstart\n")
	silent(u, c)
})

// startDownload returns the rest of a plain response from an upstream that streams.
func (l *lab) startDownload(header string) io.Reader {
	c := l.client()
	c.send("GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n" + header + "\r\n")
	resp, err := http.ReadResponse(c.reader, nil)
	require.NoError(l.t, err)
	require.Equal(l.t, http.StatusOK, resp.StatusCode)
	_, err = io.ReadFull(resp.Body, make([]byte, len("start\n")))
	require.NoError(l.t, err)
	return resp.Body
}

func TestDeny_RefusesEverySpellingOfTheSite(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(`[{match: shop.invalid, deny: true}, {match: bücher.invalid, deny: true},
			{match: open.shop.invalid, deny: false}, {match: 198.41.0.4, deny: true}]`)
		l.pools.set(poolIn(v1.PoolIdle, "shop"))
		a := l.upstream("a", working)
		l.start(a)
		for _, host := range []string{site, "WWW.Shop.Invalid", site + "."} {
			l.request(p, host, "").assertRule(t, v1.RuleDeny, "the rule for shop.invalid denies")
		}
		for _, host := range []string{"xn--bcher-kva.invalid", "198.41.0.4", "0xc6.41.4"} {
			l.request(p, host, "").assertRule(t, v1.RuleDeny, "denies")
		}
		l.request(protocolSOCKS, "BÜCHER.invalid", "").assertRule(t, v1.RuleDeny, "")
		l.request(p, site, "pool-shop").assertRule(t, v1.RuleDeny, "")
		assert.Empty(t, a.received())
		assert.Empty(t, l.pools.reports())
		assert.Equal(t, "a", l.request(p, "notshop.invalid", "").exit)
		assert.Equal(t, "a", l.request(p, "open.shop.invalid", "").exit)
	})
}

func TestDeny_ForEverySiteIsAnAllowList(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(`[{match: "*", deny: true}, {match: shop.invalid, deny: false}]`)
		l.start(l.upstream("a", working))
		assert.Equal(t, "a", l.request(p, "www."+site, "").exit)
		l.request(p, otherSite, "").assertRule(t, v1.RuleDeny, "deny: false")
		l.request(p, "198.41.0.4", "").assertRule(t, v1.RuleDeny, "socks5h://")
	})
}

func TestDeny_AppliesToBothHostsOfAnInterceptedTunnel(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		const get = "GET / HTTP/1.1\r\nHost: " + site + "\r\n\r\n"
		l.useSites(`[{match: shop.invalid, deny: true}, {match: 198.41.0.5, deny: true}]`)
		a := l.exits("a")[0]
		l.start(a)
		l.client().connect(site+":443").assertRule(t, v1.RuleDeny, site)
		l.client().connect("198.41.0.5:443").assertRule(t, v1.RuleDeny, "198.41.0.5")
		l.rawTLS("198.41.0.4:443", site).roundTrip(get).assertRule(t, v1.RuleDeny, site)
		l.rawTunnel("198.41.0.4:80").roundTrip(get).assertRule(t, v1.RuleDeny, site)
		assert.Equal(t, http.StatusMisdirectedRequest, l.rawTLS(otherSite+":443", otherSite).roundTrip(get).status)
		assert.Empty(t, a.received())

		l.editSites(`[]`)
		c := l.rawTLS("198.41.0.4:443", site)
		require.Equal(t, http.StatusOK, c.roundTrip(get).status)
		advance(10 * time.Second) // for the refused tunnels to close
		before := l.connections()
		l.editSites(`[{match: 198.41.0.4, deny: true}]`)
		assert.Equal(t, before-1, l.connections())
		assert.Empty(t, c.rest())
	})
}

func TestDeny_ClosesOnlyTheSitesOpenTunnels(t *testing.T) {
	t.Parallel()
	for _, p := range []protocol{protocolConnect, protocolSOCKS} {
		simulate(t, func(t *testing.T, l *lab) {
			l.start(l.upstream("a", working))
			denied, other := l.client(), l.client()
			denied.request(p, "www."+site, "")
			other.request(p, otherSite, "")
			l.editSites(denySite)
			assert.False(t, denied.echoes())
			assert.True(t, other.echoes())
			advance(time.Second)
			refusals := l.Statistics(sitestats.Query{Limit: 1}).Total.Refusals
			assert.Equal(t, map[v1.Rule]int64{v1.RuleDeny: 1}, refusals)
		})
	}
}

func TestDeny_ClosesIdleInterceptedTunnels(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.clientHTTP2 = http2
			l.start(l.exits("a")...)
			require.Equal(t, http.StatusOK, l.crawler(intercepted).get("/").status)
			l.rawTunnel(site + ":443")
			l.rawTLS(site+":443", site)
			l.rawTLS(otherSite+":443", otherSite)
			advance(time.Second)
			require.Equal(t, 4, l.connections())
			l.editSites(denySite)
			advance(2 * time.Second)
			assert.Equal(t, 1, l.connections())
		})
	}
}

func TestDeny_RefusesAnInterceptedRequestUnderWay(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.clientHTTP2 = http2
			l.handler = func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() }
			l.start(l.exits("a")...)
			done := make(chan response, 1)
			c := l.crawler(intercepted)
			go func() { done <- c.get("/") }()
			advance(time.Second)
			l.editSites(denySite)
			answered(t, done).assertRule(t, v1.RuleDeny, site)
			advance(2 * time.Second)
			assert.Zero(t, l.connections())
		})
	}
}

func TestDeny_CutsADownloadAndAnUpgradedConnection(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
		switches := httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade)
			_, _ = io.Copy(c, c)
		})
		l.start(l.upstream("a", failsFor(switches, "ws."+site)))
		socket := l.client()
		request := "GET http://ws." + site + "/ HTTP/1.1\r\nHost: ws." + site + "\r\n" + upgrade
		require.Equal(t, http.StatusSwitchingProtocols, socket.roundTrip(request).status)
		require.True(t, socket.echoes())
		l.setFleet(l.upstream("b", streams))
		download := l.startDownload("")

		l.editSites(denySite)
		assert.False(t, socket.echoes())
		_, err := io.ReadAll(download)
		assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
	})
}

func TestDeny_RefusesWaitingRequestsUnsent(t *testing.T) {
	t.Parallel()
	for name, wait := range map[string]func(*lab) (user string){
		"turn": func(l *lab) string {
			l.editSites(`[{match: shop.invalid, rate: 0.1}]`)
			l.request(protocolHTTP, site, "")
			return ""
		},
		"pool": func(l *lab) string {
			l.pools.set(poolIn(v1.PoolProgressing, "shop"))
			return "pool-shop"
		},
		"slot": func(l *lab) string {
			l.opts.Limits.MaxConnectionsPerToken = 1
			l.reconfigure()
			l.client().request(protocolConnect, otherSite, "")
			return ""
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				a := l.upstream("a", working)
				l.start(a)
				done := l.send(p, wait(l))
				require.Empty(t, done)
				before := len(a.received())
				l.editSites(denySite)
				answered(t, done).assertRule(t, v1.RuleDeny, site)
				advance(time.Minute)
				assert.Len(t, a.received(), before)
			})
		})
	}
}

// The site is slow, so each cut request looks like one that its client has given up on.
func TestDeny_DoesNotBlameTheExit(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		slow, good := l.member("slow", "slow"), l.member("good", "good")
		slow.set(hangs)
		l.start(slow, good)
		for range failureThreshold {
			done := l.send(p, "pool-slow")
			advance(minAbandonedWait)
			l.editSites(denySite)
			answered(t, done).assertRule(t, v1.RuleDeny, site)
			l.editSites(`[]`)
			require.Equal(t, "good", l.request(p, site, "pool-good").exit)
		}
		assert.Zero(t, testutil.ToFloat64(l.metrics.avoidances))
		assert.Empty(t, l.ejected())
	})
}

// Each cut tunnel has carried a request and no answer, like one to a site that blocks the exit.
func TestDeny_DoesNotBlameTheExitOfAnEmptyTunnel(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		slow := l.member("slow", "slow")
		slow.set(httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) {
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			silent(u, c)
		}))
		l.start(slow, l.member("good", "good"))
		for range failureThreshold {
			c := l.client()
			c.send("CONNECT " + site + ":443 HTTP/1.1\r\nProxy-Authorization: " + login{"pool-slow", ""}.basic() + "\r\n\r\n")
			go c.rest()
			advance(time.Second)
			c.send("hello")
			advance(time.Second)
			l.editSites(denySite)
			l.editSites(`[]`)
			good := l.openTunnel("pool-good")
			require.True(t, good.echoes())
			require.NoError(t, good.Close())
			advance(time.Minute)
		}
		assert.Zero(t, testutil.ToFloat64(l.metrics.avoidances))
	})
}

// slowWriter delays each write by a second.
type slowWriter struct{ net.Conn }

func (c slowWriter) Write(p []byte) (int, error) {
	<-time.After(time.Second)
	return c.Conn.Write(p)
}

func TestRules_StopBanComparisons(t *testing.T) {
	t.Parallel()
	const bans = `{match: "*", banStatus: [403]}`
	for name, stop := range map[string]func(*lab){
		"deny":     func(l *lab) { l.editSites(`[` + bans + `, {match: shop.invalid, deny: true}]`) },
		"exits":    func(l *lab) { l.editSites(`[` + bans + `, {match: shop.invalid, exits: pool-other}]`) },
		"provider": func(l *lab) { l.spend(providerBudget("local")) },
		"token":    func(l *lab) { l.spend(tokenBudget("anybody")) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(`[` + bans + `]`)
				slow := func(u *testUpstream, c net.Conn) {
					bansExits("a")(u, slowWriter{c})
				}
				all := l.upstreams(slow, "a", "b")
				l.start(all...)
				for refused := 0; refused < refusalsToInvestigate; {
					if l.get("/", "").status == http.StatusForbidden {
						refused++
					}
				}
				advance(time.Millisecond)
				require.Len(t, all[0].received(), refusalsToInvestigate+1, "the first comparison is under way")
				sent := len(all[0].received()) + len(all[1].received())
				stop(l)
				advance(time.Minute)
				assert.Equal(t, sent, len(all[0].received())+len(all[1].received()))
			})
		})
	}
}

func TestRules_ApplyToTheIssuersSite(t *testing.T) {
	t.Parallel()
	for _, field := range []string{"deny: true", "exits: pool-other"} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.useSites(`[{match: ca.invalid, ` + field + `}]`)
			issuer := l.omitIntermediate("http://ca.invalid/middle.der")
			l.start(l.exits("a")...)
			assert.Equal(t, http.StatusBadGateway, l.crawler(intercepted).get("/").status)
			assert.Zero(t, issuer.fetches.Load())
		})
	}
}

func TestTokenSites_LimitTheTokenToThem(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("one: scopes: [gateway], sites: [Shop.Invalid., 198.41.0.4]", "two: scopes: [gateway]")
		a := l.upstream("a", working)
		l.start(a)
		for _, host := range []string{"notshop.invalid", "shop.invalid.other.invalid", "198.41.0.5"} {
			l.request(p, host, "x:secret-one").assertRule(t, v1.RuleSites, "the sites of the token one")
		}
		assert.Empty(t, a.received())
		for _, host := range []string{site, strings.ToUpper("www." + site), "198.41.0.4"} {
			assert.Equal(t, "a", l.request(p, host, "x:secret-one").exit, host)
		}
		assert.Equal(t, "a", l.request(p, otherSite, "x:secret-two").exit)
	})
}

func TestTokenSites_EditAppliesToOpenTunnelsAndWaitingRequests(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		rewrite := l.useTokens("one: scopes: [gateway]")
		l.pools.set(poolIn(v1.PoolProgressing, "slow"))
		l.start(append(l.exits("a"), l.member("echo", "echo"))...)
		lost, kept := l.openTunnel("pool-echo:secret-one"), l.client()
		kept.request(protocolConnect, otherSite, "pool-echo:secret-one")
		l.rawTLS(site+":443", site)
		waiting := l.send(protocolHTTP, "pool-slow:secret-one")

		rewrite("one: scopes: [gateway], sites: [" + otherSite + "]")
		advance(2 * time.Second)
		answered(t, waiting).assertRule(t, v1.RuleSites, site)
		assert.Equal(t, 1, l.connections())
		assert.False(t, lost.echoes())
		assert.True(t, kept.echoes())
	})
}
