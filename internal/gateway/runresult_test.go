package gateway

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func plainRequest(method, host, path string, headers ...string) string {
	lines := append([]string{method + " http://" + host + path + " HTTP/1.1", "Host: " + host}, headers...)
	return strings.Join(lines, "\r\n") + "\r\n\r\n"
}

func TestRun_CountsWhatEachRequestHasGotByHost(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey}, {match: ads.invalid, deny: true}]`)
		l.refuse(func(v visit) bool { return strings.HasSuffix(v.url, "/forbidden") })
		l.start(l.upstream("down", hangsUp), l.exits("a")[0])
		end := l.attach(new(runport.Port))
		for _, request := range []string{
			plainRequest("GET", wwwHost, "/robots.txt"),
			plainRequest("GET", wwwHost, "/"),
			plainRequest("GET", wwwHost, "/", "Sec-Fetch-Site: none", "Sec-Fetch-Mode: navigate"),
			plainRequest("GET", wwwHost, "/forbidden"),
			plainRequest("GET", wwwHost, "/private/app.js", "Sec-Fetch-Dest: script"),
			plainRequest("GET", wwwHost, "/private/logo", "Sec-Fetch-Dest: image"),
			plainRequest("POST", apiHost, "/private", "Content-Length: 0"),
			plainRequest("PUT", apiHost, "/private", "Content-Length: 0"),
			plainRequest("POST", "updates.invalid", "/private",
				"Sec-Fetch-Site: none", "Sec-Fetch-Mode: no-cors", "Sec-Fetch-Dest: empty"),
			plainRequest("POST", "updates.invalid", "/private", "X-Goog-Update-Updater: chrome"),
			plainRequest("GET", "updates.invalid", "/time?cup2key=1"),
			plainRequest("GET", "10.1.2.3", "/"),
			"CONNECT ads.invalid:443 HTTP/1.1\r\n\r\n",
		} {
			l.client().roundTrip(request)
		}
		require.Equal(t, map[string]*runlink.Host{
			wwwHost: {Served: 3, RobotsServed: 1, LostWithoutReferer: runlink.HTTP, HasOtherLosses: true, Losses: []runlink.Loss{
				{Cause: runlink.LostToStatus, Count: 1},
				{Purpose: runlink.ForScript, Cause: runlink.LostToRule, Rule: v1.RuleRobots, Count: 1},
				{Purpose: runlink.ForOtherAsset, Cause: runlink.LostToRule, Rule: v1.RuleRobots, Count: 1},
			}},
			apiHost: {Losses: []runlink.Loss{
				{Purpose: runlink.ForUpload, Cause: runlink.LostToRule, Rule: v1.RuleRobots, Count: 2},
			}},
			"10.1.2.3": {LostWithoutReferer: runlink.HTTP, Losses: []runlink.Loss{
				{Cause: runlink.LostAsPrivate, Count: 1},
			}},
			"ads.invalid": {Losses: []runlink.Loss{{Cause: runlink.LostToRule, Rule: v1.RuleDeny, Count: 1}}},
		}, end().Hosts)
	})
}

func TestRun_NotesWhichPagesHaveAReferer(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		const referer = "Referer: http://" + wwwHost + "/"
		l.useSites(`[{match: "*", deny: true}]`)
		l.start(l.exits("a")...)
		port := new(runport.Port)
		end := l.attach(port)
		defer end()
		for request, want := range map[string]struct{ with, lostWithout runlink.Schemes }{
			plainRequest("GET", wwwHost, "/"):                                      {lostWithout: runlink.HTTP},
			plainRequest("GET", wwwHost, "/", referer):                             {with: runlink.HTTP},
			plainRequest("GET", wwwHost, "/", referer, "Sec-Fetch-Dest: document"): {with: runlink.HTTP},
			plainRequest("GET", wwwHost, "/", referer, "Sec-Fetch-Dest: empty"):    {},
			plainRequest("GET", wwwHost, "/robots.txt"):                            {},
			"CONNECT " + wwwHost + ":443 HTTP/1.1\r\n\r\n":                         {},
		} {
			l.client().roundTrip(request)
			traffic := port.Take()
			require.Equal(t, want.with, traffic.WithReferer, request)
			require.Equal(t, want.lostWithout, traffic.Hosts[wwwHost].LostWithoutReferer, request)
		}
	})
}

func TestRun_TellsOneBrokenLinkFromOtherLosses(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		const referer = "Referer: http://news.invalid/"
		l.useSites(`[{match: "*", banStatus: [403]}]`)
		l.refuse(func(visit) bool { return true })
		l.start(l.exits("a")...)
		port := new(runport.Port)
		end := l.attach(port)
		defer end()
		isBrokenLink := func(requests ...string) bool {
			for _, request := range requests {
				l.client().roundTrip(request)
			}
			return port.Take().Hosts[wwwHost].IsOneBrokenLink()
		}

		link := plainRequest("GET", wwwHost, "/page?id=1", referer)
		require.True(t, isBrokenLink(plainRequest("GET", wwwHost, "/robots.txt"), link, link))
		require.False(t, isBrokenLink(link, plainRequest("GET", wwwHost, "/page?id=2", referer)))
		require.False(t, isBrokenLink(plainRequest("GET", wwwHost, "/page?id=1")))
	})
}

func TestRun_NotesTheLossesThatALaterTryHasMadeUpFor(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*"}]`)
		l.start(l.exits("a")...)
		end := l.attach(new(runport.Port))
		send := func(requests ...string) {
			for _, request := range requests {
				l.client().roundTrip(request)
			}
		}
		page := plainRequest("GET", wwwHost, "/page?id=1")
		upload := plainRequest("POST", wwwHost, "/api", "Content-Length: 0")

		l.refuse(func(visit) bool { return true })
		send(page, page, upload, plainRequest("GET", wwwHost, "/page?id=2"))
		l.refuse(func(visit) bool { return false })
		send(page, page, upload, plainRequest("GET", apiHost, "/page?id=2"))

		hosts := end().Hosts
		require.Equal(t, []runlink.Loss{
			{Cause: runlink.LostToStatus, Count: 3, Recovered: 2},
			{Purpose: runlink.ForUpload, Cause: runlink.LostToStatus, Count: 1},
		}, hosts[wwwHost].Losses)
		require.Empty(t, hosts[apiHost].Losses)
	})
}

func TestPurposeOf_TakesCopiedHeadersForAPage(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ mode, destination string }{
		{"navigate", "document"},
		{"cors", "document"},
		{"no-cors", "document"},
		{"cors", "empty"},
		{"", "document"},
		{"", ""},
	} {
		header := http.Header{"Sec-Fetch-Site": {"none"}, "Sec-Fetch-Mode": {row.mode}, "Sec-Fetch-Dest": {row.destination}}
		req := &http.Request{Method: http.MethodGet, URL: new(url.URL), Header: header}
		require.Equal(t, runlink.ForPage, purposeOf(req), row)
	}
}

func TestRun_SaysForWhatARequestWasWaitingWhenItWasGivenUp(t *testing.T) {
	t.Parallel()
	const longDelay = "User-agent: *\nCrawl-delay: 100\n"
	for name, row := range map[string]struct {
		rule, robots, destination string
		want                      runlink.Cause
	}{
		"a rate":        {rule: "rate: 0.01", want: runlink.LostToRate},
		"an assetRate":  {rule: "assetRate: 0.01", destination: "image", want: runlink.LostToAssetRate},
		"a Crawl-delay": {rule: "rate: 1, robots: obey", robots: longDelay, want: runlink.LostToCrawlDelay},
		"a pause":       {rule: "rate: 10", want: runlink.LostToPause},
		"an exit's":     {rule: "rate: 10, backoff: exit", want: runlink.LostToPause},
	} {
		for _, clientWaits := range []time.Duration{2 * time.Second, time.Minute} { // less and more than siteWait
			t.Run(name, func(t *testing.T) {
				simulateRobots(t, func(t *testing.T, l *robotsLab) {
					l.useSites(`[{match: "*", ` + row.rule + `}]`)
					l.serveRules(row.robots)
					first := "/"
					if row.want == runlink.LostToPause {
						first = "/robots.txt"
						l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
							w.Header().Set("Retry-After", "600")
							w.WriteHeader(http.StatusTooManyRequests)
						})
					}
					l.start(l.exits("a")...)
					port := new(runport.Port)
					end := l.attach(port)
					l.getAs(row.destination, site, first)
					advance(0)
					port.Take()

					c := l.client()
					c.send(plainRequest("GET", site, "/", "Sec-Fetch-Dest: "+row.destination))
					advance(clientWaits)
					require.NoError(t, c.Close())
					advance(2 * time.Second)
					losses := end().Hosts[site].Losses
					require.Len(t, losses, 1)
					require.Equal(t, row.want, losses[0].Cause)
				})
			})
		}
	}
}

func TestRun_BlamesTheWaitThatHasTakenMostOfAClientsTime(t *testing.T) {
	t.Parallel()
	for clientWaits, want := range map[time.Duration]runlink.Cause{
		11 * time.Second: runlink.LostToRate,
		15 * time.Second: runlink.LostToRate,
		25 * time.Second: "", // the site has had 15 seconds
	} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.useSites(`[{match: "*", rate: 0.1}]`)
			l.start(l.exits("a")...)
			end := l.attach(new(runport.Port))
			l.get("/", "")
			l.delayPages(func() time.Duration { return 28 * time.Second })

			c := l.client()
			c.send(plainRequest("GET", site, "/page"))
			advance(clientWaits)
			require.NoError(t, c.Close())
			advance(time.Minute)
			require.Equal(t, []runlink.Loss{{Cause: runlink.LostToError, LateAfter: want, Count: 1}},
				end().Hosts[site].Losses, clientWaits)
		})
	}
}

func TestRun_DoesNotBlameTheQueueForAClientThatNoLongerWantsThePage(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		rate        string
		clientWaits time.Duration
		windsDown   bool
	}{
		"it has left at once": {rate: "1", clientWaits: 1500 * time.Millisecond},
		"it was asked to end": {rate: "0.1", clientWaits: 11 * time.Second, windsDown: true},
	} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.useSites(`[{match: "*", rate: ` + row.rate + `}]`)
			l.start(l.exits("a")...)
			port := new(runport.Port)
			end := l.attach(port)
			l.get("/", "")
			l.delayPages(func() time.Duration { return 28 * time.Second })

			c := l.client()
			c.send(plainRequest("GET", site, "/page"))
			advance(row.clientWaits)
			if row.windsDown {
				port.WindDown(runlink.WindDown{Until: time.Now().Add(time.Minute)})
			}
			require.NoError(t, c.Close())
			advance(time.Minute)
			require.Equal(t, []runlink.Loss{{Cause: runlink.LostToError, Count: 1}}, end().Hosts[site].Losses, name)
		})
	}
}

func TestRun_CountsNoAssetAsAWorker(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*"}]`)
		l.start(l.exits("a")...)
		end := l.attach(new(runport.Port))
		l.delayPages(func() time.Duration { return time.Second })
		for _, destination := range []string{"document", "document", "image", "image", "script"} {
			l.client().send(plainRequest("GET", site, "/", "Sec-Fetch-Dest: "+destination))
		}
		advance(time.Minute)
		require.Equal(t, 2, end().Workers)
	})
}

func TestRun_CountsEachOpenTunnelAsAWorker(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*"}]`)
		l.opts.CA = nil
		l.start(l.exits("a")...)
		port := new(runport.Port)
		l.attach(port)
		for range 3 {
			_, got := l.relayed(site + ":443")
			require.Equal(t, http.StatusOK, got.status)
			advance(time.Second)
		}
		require.Equal(t, 3, port.Workers())
	})
}

func TestRun_BlamesAPauseThatHoldsBackTheFetchOfRobots(t *testing.T) {
	t.Parallel()
	for _, backoff := range []string{"site", "exit"} {
		for _, clientWaits := range []time.Duration{2 * time.Second, 3 * time.Minute} { // less and more than siteWait
			t.Run(fmt.Sprint(backoff, " ", clientWaits), func(t *testing.T) {
				simulateRobots(t, func(t *testing.T, l *robotsLab) {
					l.useSites(`[{match: "*", rate: 1, robots: obey, backoff: ` + backoff + `}]`)
					l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
						w.Header().Set("Retry-After", "600")
						w.WriteHeader(http.StatusTooManyRequests)
					})
					l.start(l.exits("a")...)
					l.get("/robots.txt", "") // the client's own request leaves the gateway without a copy
					end := l.attach(new(runport.Port))

					c := l.client()
					c.send(plainRequest("GET", site, "/"))
					advance(clientWaits)
					require.NoError(t, c.Close())
					advance(2 * time.Second)
					require.Len(t, l.fetches(), 1)
					require.Equal(t, []runlink.Loss{{Cause: runlink.LostToPause, Count: 1}}, end().Hosts[site].Losses)
				})
			})
		}
	}
}

func TestRun_DoesNotBlameExitsThatHaveReturned(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		robotsTakes time.Duration
		want        runlink.Cause
	}{
		"a slow robots.txt": {robotsTakes: 20 * time.Second, want: runlink.LostToError},
		"the turn after it": {want: runlink.LostToRate},
	} {
		t.Run(name, func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.opts.Limits.SiteWait = longSiteWait
				l.useSites(`[{match: "*", rate: 0.05, robots: obey}]`)
				l.serveFile(func(http.ResponseWriter, *http.Request) { <-time.After(row.robotsTakes) })
				exit := l.exits("a")[0]
				l.start(exit)
				end := l.attach(new(runport.Port))

				l.setReachable(exit, false)
				c := l.client()
				c.send(plainRequest("GET", site, "/"))
				advance(10 * time.Second)
				l.setReachable(exit, true)
				advance(resumeTime)
				require.Len(t, l.fetches(), 1)

				require.NoError(t, c.Close())
				advance(2 * time.Second)
				require.Equal(t, []runlink.Loss{{Cause: row.want, Count: 1}}, end().Hosts[site].Losses)
			})
		})
	}
}

func TestRun_DoesNotMissAnImageThatTheBrowserHasSoonDropped(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 0.01}]`)
		l.start(l.exits("a")...)
		end := l.attach(new(runport.Port))
		l.getAs("document", site, "/")
		c := l.client()
		c.send(plainRequest("GET", site, "/favicon.ico", "Sec-Fetch-Dest: image"))
		advance(time.Second)
		require.NoError(t, c.Close())
		require.Equal(t, &runlink.Host{Served: 1}, end().Hosts[site])
	})
}

func TestRun_CountsARequestWithoutAnExitOrAnAnswer(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start()
		port := new(runport.Port)
		end := l.attach(port)
		l.request(protocolHTTP, site, "")
		require.Equal(t, []runlink.Loss{{Cause: runlink.LostWithoutExit, Count: 1}}, port.Take().Hosts[site].Losses)
		l.setFleet(l.upstream("a", hangsUp), l.upstream("b", hangsUp))
		l.request(protocolHTTP, site, "")
		require.Equal(t, []runlink.Loss{{Cause: runlink.LostToError, Count: 1}}, end().Hosts[site].Losses)
	})
}

func TestRun_TellsAClientThatLeavesHTTP2UnspokenFromABrowserThatConnectsAhead(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		port := new(runport.Port)
		end := l.attachIntercepting(port)
		browser := l.rawTLS(site+":443", site, "h2")
		browser.send(http2.ClientPreface)
		advance(time.Second)
		_ = browser.Close()
		advance(time.Minute)
		require.Empty(t, port.Take().Sites)

		_ = l.rawTLS(site+":443", site, "h2").Close()
		traffic := end()
		require.EqualValues(t, 1, traffic.Sites[site].AbandonedTunnels)
		require.Empty(t, traffic.Hosts)
	})
}

func TestRun_TakesALateHandshakeForACutOfItsOwn(t *testing.T) {
	t.Parallel()
	for name, sent := range map[string]string{"not begun": "", "begun": "\x16\x03\x01\x00\x05"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulateTLS(t, func(t *testing.T, l *tlsLab) {
				l.start(l.exits("a")...)
				end := l.attachIntercepting(new(runport.Port))
				l.rawTunnel(site + ":443").send(sent)
				advance(time.Minute)

				traffic := end()
				require.Contains(t, fmt.Sprint(traffic.Rejections), "open fewer connections at once")
				require.NotEmpty(t, traffic.Pages)
				require.Equal(t, runlink.MissedByCut, traffic.Pages[len(traffic.Pages)-1].Miss)
			})
		})
	}
}

func TestRun_AdvisesNoURLThatItHasGivenAlready(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start()
		end := l.attach(new(runport.Port))
		l.client().roundTrip("\x16\x03\x01\x00\x05")
		require.Contains(t, fmt.Sprint(end().Rejections), "instead of sending CONNECT")
	})
}

func TestRun_CountsDenialsByChangeOfExitUnlessItHasAStickyID(t *testing.T) {
	t.Parallel()
	for user, want := range map[string]runlink.Denials{
		"":          {SameExit: runlink.Responses{Served: 3}, OtherExit: runlink.Responses{Denied: 6}},
		"session-1": {},
	} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.useSites(`[{match: "*", rate: 1}]`)
			l.start(l.exits("a", "b", "c")...)
			end := l.attach(&runport.Port{User: user})
			l.client().roundTrip(plainRequest("GET", site, "/ticket"))
			owner := l.visitsTo("ticket")[0].exit
			l.refuse(func(v visit) bool { return v.exit != owner })
			for range 9 {
				l.client().roundTrip(plainRequest("GET", site, "/file"))
			}
			traffic := end()
			require.Equal(t, want, traffic.Denials[site])
			require.Equal(t, 10-want.OtherExit.Denied, traffic.Hosts[site].Served)
		})
	}
}
