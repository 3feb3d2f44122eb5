package gateway

import (
	"crypto/tls"
	"fmt"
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
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

// requireProblem requires that status has one problem, and that it matches a pattern.
func (l *lab) requireProblem(pattern string) {
	l.t.Helper()
	problems := l.problems()
	require.Len(l.t, problems, 1, "%+v", problems)
	p := problems[0]
	require.Regexp(l.t, pattern, fmt.Sprintf("%s %s: %s | %s | %s", p.Severity, p.Kind, p.Summary, p.Cause, p.Next))
}

// sendAndRead sends bytes on a connection of their own, and returns all that comes back.
func (l *lab) sendAndRead(text string) string {
	c := l.client()
	defer c.Close()
	c.send(text)
	return c.rest()
}

func TestRejections_NameClientsThatSpeakTheWrongProtocol(t *testing.T) {
	t.Parallel()
	const connect = "CONNECT " + site + ":443 HTTP/1.1\r\n\r\n"
	for name, c := range map[string]struct {
		hasTLS       bool
		sends, wants string
	}{
		"HTTP to a TLS port":   {true, connect, "begin the proxy URL with https://"},
		"SOCKS5 to a TLS port": {true, "\x05\x01\x00", "begin the proxy URL with https://"},
		"TLS to a plain port":  {false, "\x16\x03\x01\x00\x01x", "begin the proxy URL with http://"},
		"SOCKS4":               {false, "\x04\x01\x00\x50\x7f\x00\x00\x01\x00", "socks5h://"},
		"malformed":            {false, "GET\r\n\r\n", "the request line is malformed"},
		"large head":           {false, "GET / HTTP/1.1\r\nA: " + strings.Repeat("a", 1<<20), "gateway.maxHeaderBytes"},
		"an https:// URL":      {false, "GET https://" + site + "/ HTTP/1.1\r\nHost: a\r\n\r\n", "send CONNECT"},
		"a private target": {
			false, "CONNECT 10.0.0.1:443 HTTP/1.1\r\n\r\n", "To fix it, add the line allowPrivateTargets: loopback",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				if c.hasTLS {
					l.opts.TLS = certificates.New(t, time.Hour).Server()
				}
				l.start(l.upstream("a", working))
				for range sitestats.MinFailures - 1 {
					require.Regexp(t, "^HTTP/1.1 4", l.sendAndRead(c.sends))
					require.NoError(t, l.client().Close()) // a port check
				}
				advance(time.Second)
				require.Empty(t, l.problems(), "a stray connection is no problem")

				l.sendAndRead(c.sends)
				l.requireProblem(`RequestsRejected: .* 3 requests from 127.0.0.1 .*` + c.wants)
				advance(10 * time.Minute)
				require.Empty(t, l.Statistics(everything).Rejections)
			})
		})
	}
}

func TestRejections_NameTheMissingCA(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		for range sitestats.MinFailures {
			l.request(protocolConnect, site, "tls-intercept").assertRefused(t, http.StatusBadRequest, "needs a CA")
		}
		advance(time.Second)
		l.requireProblem(`needs a CA.* To fix it, run "egressfleet ca create"`)
	})
}

func TestRejections_NameClientThatDistrustsTheGateway(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.opts.TLS = certificates.New(t, time.Hour).Server()
		l.start(l.upstream("a", working))
		for range 3 {
			config := &tls.Config{ServerName: "localhost", RootCAs: l.clientRoots}
			require.Error(t, tls.Client(l.client().Conn, config).Handshake())
			l.client() // which stays silent
		}
		advance(l.opts.Limits.HeaderTimeout + time.Second)
		l.requireProblem("3 requests .* trust gateway.tls.certificate")
	})
}

func TestRejections_NameClientThatStallsInAnInterceptedHandshake(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		const handshakeRecord = 0x16
		for range 3 {
			_, err := l.rawTunnel(site + ":443").Write([]byte{handshakeRecord})
			require.NoError(t, err)
		}
		advance(l.opts.Limits.HeaderTimeout + time.Second)
		l.requireProblem("3 requests .* To fix it, open fewer connections at once")
	})
}

func TestRejections_NameClientThatLeavesAfterAnInterceptedHandshake(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		for range 3 {
			require.NoError(t, l.rawTunnel(site+":443").Close()) // as a browser does with a spare tunnel
		}
		advance(time.Second)
		require.Empty(t, l.problems())
		require.Zero(t, l.Statistics(everything).Total.Requests)

		for range 3 {
			require.NoError(t, l.rawTLS(site+":443", site).Close())
		}
		advance(time.Second)
		l.requireProblem("after the TLS handshake.* trust the CA")
	})
}

func TestRejections_CountMalformedRequestInInterceptedTunnel(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		got := l.rawTLS(site+":443", site).roundTrip("GET / HTTP/1.1\r\nbroken\r\n\r\n")
		require.Equal(t, http.StatusBadRequest, got.status)
		require.Contains(t, l.Statistics(everything).Rejections[0].Error, "header line is malformed")
		require.InDelta(t, 1, testutil.ToFloat64(l.metrics.requests.WithLabelValues("intercepted", "bad_request")), 0)
	})
}

func TestRejections_CountChallengeUntilTheSameProgramLogsIn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("one: scopes: [gateway]")
		l.start(l.upstream("a", working))
		withLogin := "Proxy-Authorization: " + login{"x", "secret-one"}.basic() + "\r\n"
		for range 6 {
			l.get("/", "User-Agent: browser\r\n")
		}
		require.Empty(t, l.problems(), "the browser has had no time to log in")
		l.get("/", "User-Agent: browser\r\n"+withLogin)
		advance(5 * time.Second)
		require.Empty(t, l.Statistics(everything).Rejections)

		for range 3 {
			l.get("/", "User-Agent: Java\r\n")
			l.get("/", "User-Agent: browser\r\n"+withLogin)
			advance(time.Second)
		}
		l.requireProblem("^warning RequestsRejected: .* sends no login.* as the proxy password")
		require.Empty(t, l.Statistics(sitestats.Query{Token: "one", Limit: 9}).Rejections, "they are not the token's")
	})
}

func TestRejections_EndWithASuccessAndAreRareInABroadCrawl(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("one: scopes: [gateway]")
		l.start(l.upstream("a", working))
		for range 3 {
			l.request(protocolSOCKS, "10.0.0.1", "x:secret-one")
		}
		l.requireProblem("^critical RequestsRejected: .* with the token one")
		l.countExits(28, "x:secret-one")
		require.Empty(t, l.problems(), "fewer than one in ten")

		for range 3 {
			l.request(protocolSOCKS, site, "x:wrong")
		}
		advance(2 * time.Minute)
		l.requireProblem("^warning RequestsRejected: .* is no token")
		l.exit("x:secret-one")
		require.Empty(t, l.problems())
	})
}

func TestRejections_CountConnectionsOverTheLimit(t *testing.T) {
	t.Parallel()
	simulate(t, func(_ *testing.T, l *lab) {
		l.opts.Limits.MaxConnections = 1
		l.start(l.upstream("a", working))
		for range 1 + maxRefusals + 3 {
			l.client()
		}
		advance(time.Millisecond)
		l.requireProblem("3 requests .* gateway.maxConnections")
	})
}

func TestStatus_NamesTokenThatGetsOnlyRefusals(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{"other.invalid": "the token's sites", "ads." + site: "deny: false"} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useTokens("one: scopes: [gateway], sites: [" + site + "]")
			l.useSites("[{match: ads." + site + ", deny: true}]")
			l.start(l.upstream("a", working))
			for range 3 {
				require.Empty(t, l.problems())
				l.request(protocolHTTP, host, "x:secret-one")
			}
			l.requireProblem("Every recent request with the token one was refused .*" + want)
			l.request(protocolHTTP, site, "x:secret-one")
			require.Empty(t, l.problems())
		})
	}
}

func TestStatus_NamesCrawlOfOnlyDisallowedPaths(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(_ *testing.T, l *robotsLab) {
		l.start(l.exits("a")...)
		for range 3 {
			l.get("/private", "")
		}
		l.requireProblem("Every recent request was refused .* robots.txt disallows their paths")
	})
}

func TestStatistics_CountRequestsThatLeaveTheQueue(t *testing.T) {
	t.Parallel()
	for _, request := range []string{
		"GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n\r\n", "CONNECT " + site + ":443 HTTP/1.1\r\n\r\n",
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.useSites(`[{match: "*", rate: 0.05}]`)
			l.start(l.upstream("a", working))
			l.get("/", "")
			for range 3 {
				c := l.client()
				c.send(request)
				time.AfterFunc(4*time.Second, func() { _ = c.Close() })
			}
			advance(15 * time.Second)
			require.Equal(t, outcomeCounts{"ok": 1, "notSent": 3}, outcomesOf(l.Statistics(everything).Total))
			l.requireProblem(`3 of 4 requests to shop.invalid failed .* in the gateway's queue.* after waiting \d`)
		})
	}
}

func TestStatus_DoesNotBlameTheRateForClientsThatLeaveWithoutAnExit(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.useSites(`[{match: "*", rate: 1}]`)
		l.start(l.upstream("a", nil))
		for range 5 {
			c := l.client()
			c.send(plainRequest("GET", site, "/"))
			advance(5 * time.Second)
			require.NoError(t, c.Close())
		}
		advance(time.Second)
		problems := l.problemsOfKind(v1.ProblemSiteFailing)
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Cause, "the lack of an exit")
	})
}

func TestOutcome_OfARequestThatATunnelDropsIsCountedAndMissing(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.useSites(`[{match: "*", rate: 0.1}]`)
		l.start(l.upstream("a", working))
		end := l.attach(new(runport.Port))
		c := l.openTunnel("")
		require.True(t, c.echoes())
		advance(time.Second)
		c.send("second\n")
		advance(time.Second)
		require.NoError(t, c.Close())
		advance(20 * time.Second)
		require.Equal(t, outcomeCounts{"ok": 1, "notSent": 1}, outcomesOf(l.Statistics(everything).Total))
		require.Equal(t, []runlink.Miss{"", runlink.MissedInQueue}, missesOf(end()))
	})
}

func TestStatistics_CountBrokenResponseOnce(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"200", "500"} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.start(l.upstream("a", responds("HTTP/1.1 "+code+" Status\r\nContent-Length: 100\r\n\r\nshort")))
			l.sendAndRead("GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
			require.Equal(t, outcomeCounts{"siteError": 1}, outcomesOf(l.Statistics(everything).Total))
		})
	}
}

func TestStatistics_CountTunnelThatCarriesNoResponse(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			_, _ = c.Read(make([]byte, 100))
		})))
		c := l.client()
		c.send("CONNECT " + site + ":443 HTTP/1.1\r\n\r\nhello")
		c.rest()
		require.NoError(t, c.Close())
		advance(time.Second)
		require.Equal(t, outcomeCounts{"siteError": 1}, outcomesOf(l.Statistics(everything).Total))
	})
}

func TestUnenforced_FollowsTheRulesAndEndsWithInterception(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.siteHTTP2 = true
		l.clientHTTP2 = true
		l.useSites(`[{match: "*"}]`)
		l.start(l.exits("a")...)
		relayed := l.crawler("http://")
		relayed.Transport.(*http.Transport).TLSClientConfig.RootCAs = l.opts.SiteRoots
		unenforcedUnder := func(rules string) []v1.Limit {
			l.useSites(rules)
			l.Reconfigure(l.opts.Settings)
			advance(2 * time.Second)
			relayed.get("/")
			advance(2 * time.Second)
			return l.Statistics(everything).Sites[0].Unenforced
		}
		assert.Empty(t, unenforcedUnder(`[{match: "*"}]`))
		assert.False(t, l.Statistics(everything).Total.UncountedAt.IsZero())
		assert.Equal(t, []v1.Limit{v1.LimitRate}, unenforcedUnder(`[{match: "*", rate: 5}]`), "in the open tunnel")
		assert.Equal(t, []v1.Limit{v1.LimitRobotsPaths}, unenforcedUnder(obeyRobots))
		l.requireProblem("^warning LimitUnenforced: .* the paths of robots.txt in tunnels to shop.invalid .* tls-intercept")
		assert.Empty(t, l.Statistics(sitestats.Query{Token: "other", Limit: 9}).Unenforced)

		advance(time.Minute)
		l.crawler(intercepted).get("/")
		advance(time.Second)
		assert.Empty(t, l.problems())
	})
}

func TestUnenforced_SurvivesARestart(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		dir := t.TempDir()
		l.siteHTTP2 = true
		l.clientHTTP2 = true
		l.useSites(`[{match: "*", rate: 5, robots: obey}]`)
		exits := l.exits("a")
		l.start(exits...)
		_, stop := l.keepState(dir)
		relayed := l.crawler("http://")
		relayed.Transport.(*http.Transport).TLSClientConfig.RootCAs = l.opts.SiteRoots
		relayed.get("/")
		relayed.get("/")
		relayed.CloseIdleConnections()
		l.dispatcher.recorder.unsigned.Add("crawler", site, v1.UnsignedTunnel)
		advance(time.Minute)
		before := l.Statistics(everything).Unenforced
		require.Len(t, before, 2)
		stop()

		next := l.successor()
		next.start(exits...)
		next.keepState(dir)
		require.Equal(t, before, next.Statistics(everything).Unenforced)
		require.Len(t, next.dispatcher.recorder.unsigned.List(""), 1)
		next.requireProblem("^warning LimitUnenforced: ")
		advance(9 * time.Minute)
		require.Empty(t, next.problems(), "the restart does not prolong the warning")
	})
}

func TestUnenforced_RateNeedsSeveralRequestsInHTTP2(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 5}]`)
		l.start(l.exits("a")...)
		crawl := func(http2 bool, requests int) {
			l.clientHTTP2 = http2
			c := l.crawler("http://")
			c.Transport.(*http.Transport).TLSClientConfig.RootCAs = l.opts.SiteRoots
			for range requests {
				c.get("/")
			}
			c.CloseIdleConnections()
			advance(time.Minute + time.Second)
		}
		crawl(true, 1)
		assert.Empty(t, l.problems())
		crawl(true, 2)
		crawl(true, 1)
		l.requireProblem("cannot enforce the rate .* use HTTP/1.1")
		crawl(false, 2)
		assert.Empty(t, l.problems())
	})
}

func TestUnenforced_SparesTunnelsThatArePaced(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 5, robots: obey}]`)
		l.serveRules(delayRules)
		l.start(l.exits("a")...)
		c := l.crawler("http://")
		c.Transport.(*http.Transport).TLSClientConfig.RootCAs = l.opts.SiteRoots
		c.countExits(3)
		advance(2 * time.Second)
		assert.Empty(t, l.problems())
		total := l.Statistics(everything).Total
		assert.NotZero(t, total.HiddenAt)
		assert.Zero(t, total.UncountedAt)

		plainHTTP2 := l.client()
		plainHTTP2.send("CONNECT " + site + ":443 HTTP/1.1\r\n\r\nPRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
		advance(10 * time.Second)
		l.requireProblem("cannot enforce the Crawl-delay and the rate")
	})
}

func TestStatistics_ShowListEntriesAndTheirAddressesToWhoSeesEverything(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		good, dead := l.upstream("good", working), l.upstream("dead", nil)
		l.useList("http://user:hunter2@"+good.addr, dead.addr)
		l.start(l.upstream("of-the-fleet", working))
		l.countExits(6, "")

		report := l.Statistics(sitestats.Query{Site: site, Limit: 9})
		require.Equal(t, 2, report.ListEntryCount)
		first, second := report.ListEntries[0], report.ListEntries[1]
		require.Equal(t, []string{dead.addr, "ejected"}, []string{first.Address, first.Reason})
		require.Equal(t, []string{good.addr, ""}, []string{second.Address, second.Reason})
		for _, part := range []string{
			fmt.Sprint(report.Exits), fmt.Sprint(report.Ejected), fmt.Sprint(report.Sites[0].Exits),
			fmt.Sprint(report.Sites[0].ExitStates),
		} {
			require.Contains(t, part, dead.addr)
		}
		require.NotContains(t, fmt.Sprint(report), "hunter2")
		require.Len(t, l.Statistics(sitestats.Query{Limit: 1}).ListEntries, 1)

		own := l.Statistics(sitestats.Query{Token: report.Tokens[0].Name, Site: site, Limit: 9})
		require.Len(t, own.ListEntries, 2)
		require.NotContains(t, fmt.Sprint(own), "127.0.0.1")
	})
}

func TestStatistics_HideOtherSitesFromATokenWithSites(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("all: scopes: [gateway]", "www: scopes: [gateway], sites: [www."+site+"]",
			"other: scopes: [gateway], sites: [other.invalid]")
		l.useSites(`[{match: "*", rate: 5}]`)
		l.start(l.upstream("a", refusesFirst("429 Slow\r\nRetry-After: 600")))
		l.request(protocolHTTP, site, "x:secret-all")
		for token, sees := range map[string]bool{"www": true, "other": false} {
			row := l.Statistics(sitestats.Query{Token: token, Grant: l.opts.Tokens.Named(token), Site: site, Limit: 9}).Sites[0]
			assert.Equal(t, sees, !row.PausedUntil.IsZero(), token)
			assert.Equal(t, sees, len(row.ExitStates) > 0, token)
			assert.Equal(t, sees, row.RateLimit > 0, token)
		}
	})
}

func TestStatistics_CountBodyThatStallsUntilItsClientLeaves(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		header   string
		patience time.Duration
		want     string
	}{
		{"Content-Length: 99", 12 * time.Second, "siteError"},
		{"Content-Length: 99", time.Second, "ok"},
		{"Content-Type: text/event-stream", 12 * time.Second, "ok"},
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.start(l.upstream("a", httpProxy(func(u *testUpstream, conn net.Conn, _ *http.Request) {
				_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n"+c.header+"\r\n\r\nabc")
				silent(u, conn)
			})))
			client := l.client()
			client.send("GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
			advance(c.patience)
			require.NoError(t, client.Close())
			advance(5 * time.Second)
			require.Equal(t, outcomeCounts{c.want: 1}, outcomesOf(l.Statistics(everything).Total), "%+v", c)
		})
	}
}

func TestStatistics_CountOneRateLimitOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*"}]`)
		l.start(l.upstream("a", refusesFirst("429 Slow\r\nRetry-After: 20")))
		report := func() { l.CountReport(access.Everything(), site, "", v1.ReportRateLimited) }
		l.get("/", "")
		report()
		l.get("/", "Proxy-Connection: fail-on-pause\r\n")
		total := l.Statistics(everything).Total
		require.Equal(t, outcomeCounts{"rateLimited": 1}, outcomesOf(total))
		require.Equal(t, map[v1.Rule]int64{v1.RulePause: 1}, total.Refusals)

		l.exit("")
		report() // of the tunnel
		require.Equal(t, outcomeCounts{"rateLimited": 2}, outcomesOf(l.Statistics(everything).Total))
	})
}

func TestStatus_BlamesNoClientForTheFetchOfRobots(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.start(l.upstream("a", nil))
		for range 3 {
			l.get("/", "")
		}
		require.Empty(t, l.Statistics(everything).Rejections)
		require.Equal(t, map[string]int64{"exitError": 3}, l.Statistics(everything).Total.Failures)
	})
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.start(l.upstream("a", hangs))
		for range 3 {
			c := l.client()
			c.send("GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
			advance(3 * time.Second)
			require.NoError(t, c.Close())
			advance(time.Second)
		}
		l.requireProblem("robots.txt does not arrive in time")
	})
}
