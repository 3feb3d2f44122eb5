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

func TestRun_ReportsEachRequestOnce(t *testing.T) {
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

		type record struct {
			host     string
			isNoPage bool
			purpose  runlink.Purpose
			miss     runlink.Miss
			rule     v1.Rule
		}
		var records []record
		for _, r := range end().Requests {
			records = append(records, record{r.Host, r.IsNoPage, r.Purpose, r.Miss, r.Rule})
		}
		upload := record{apiHost, false, runlink.ForUpload, runlink.MissedRefused, v1.RuleRobots}
		require.Equal(t, []record{
			{host: wwwHost, isNoPage: true},
			{host: wwwHost},
			{host: wwwHost},
			{host: wwwHost, miss: runlink.MissedByDenial},
			{wwwHost, true, runlink.ForScript, runlink.MissedByRule, v1.RuleRobots},
			{wwwHost, true, runlink.ForOtherAsset, runlink.MissedByRule, v1.RuleRobots},
			upload,
			upload,
			{host: "10.1.2.3", miss: runlink.MissedRefused},
			{host: "ads.invalid", miss: runlink.MissedByRule, rule: v1.RuleDeny},
		}, records)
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

func TestPurposeOf_KnowsFirefoxsOwnRequestsByTheirHost(t *testing.T) {
	t.Parallel()
	const firefox, service = "Mozilla/5.0 Gecko/20100101 Firefox/153.0", "firefox.settings.services.mozilla.com"
	for _, row := range []struct {
		agent, host, accept string
		want                runlink.Purpose
	}{
		{firefox, service, "*/*", runlink.ForBrowser},
		{firefox, service, "text/html", runlink.ForPage},
		{firefox, site, "*/*", runlink.ForPage},
		{"curl/8", service, "*/*", runlink.ForPage},
	} {
		header := http.Header{"User-Agent": {row.agent}, "Accept": {row.accept}}
		req := &http.Request{Method: http.MethodGet, URL: &url.URL{Host: row.host}, Header: header}
		require.Equal(t, row.want, purposeOf(req), row)
	}
}

func TestRun_SaysForWhatARequestWasWaitingWhenItWasGivenUp(t *testing.T) {
	t.Parallel()
	const longDelay = "User-agent: *\nCrawl-delay: 100\n"
	for name, row := range map[string]struct {
		rule, robots, destination string
		want                      runlink.Queue
		spacing                   float64
	}{
		"a rate":        {rule: "rate: 0.01", want: runlink.QueueOfRate, spacing: 100},
		"an assetRate":  {rule: "assetRate: 0.01", destination: "image", want: runlink.QueueOfAssetRate, spacing: 100},
		"a Crawl-delay": {rule: "rate: 1, robots: obey", robots: longDelay, want: runlink.QueueOfCrawlDelay, spacing: 100},
		"a pause":       {rule: "rate: 10", want: runlink.QueueOfPause},
		"an exit's":     {rule: "rate: 10, backoff: exit", want: runlink.QueueOfPause},
	} {
		for _, clientWaits := range []time.Duration{2 * time.Second, time.Minute} { // less and more than siteWait
			t.Run(name, func(t *testing.T) {
				simulateRobots(t, func(t *testing.T, l *robotsLab) {
					l.useSites(`[{match: "*", ` + row.rule + `}]`)
					l.serveRules(row.robots)
					first := "/"
					if row.want == runlink.QueueOfPause {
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
					requests := end().Requests
					require.Len(t, requests, 1)
					require.Equal(t, row.want, requests[0].Queue)
					switch name {
					case "a pause":
						require.InDelta(t, 601, requests[0].TimeoutSeconds, 2)
					case "an exit's":
						require.Zero(t, requests[0].TimeoutSeconds)
					default:
						require.InDelta(t, row.spacing, requests[0].SpacingSeconds, 0)
					}
				})
			})
		}
	}
}

func TestRun_BlamesTheWaitThatHasTakenMostOfAClientsTime(t *testing.T) {
	t.Parallel()
	late := runlink.Loss{Miss: runlink.MissedInQueue, Queue: runlink.QueueOfRate, IsLate: true}
	for clientWaits, want := range map[time.Duration]runlink.Loss{
		11 * time.Second: late,
		15 * time.Second: late,
		25 * time.Second: {Miss: runlink.MissedUnanswered}, // the site has had 15 seconds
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
			require.Equal(t, []runlink.Loss{want}, lossesOf(end()), clientWaits)
		})
	}
}

func TestRun_DoesNotBlameTheQueueForAClientThatNoLongerWantsThePage(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		rate        string
		clientWaits time.Duration
		windsDown   bool
		want        runlink.Miss
	}{
		"it has left at once": {rate: "1", clientWaits: 1500 * time.Millisecond, want: runlink.MissedGivenUp},
		"it was asked to end": {rate: "0.1", clientWaits: 11 * time.Second, windsDown: true, want: runlink.MissedUnanswered},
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
			require.Equal(t, []runlink.Loss{{Miss: row.want}}, lossesOf(end()), name)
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
					require.Equal(t, []runlink.Loss{{Miss: runlink.MissedInPause, Queue: runlink.QueueOfPause}}, lossesOf(end()))
				})
			})
		}
	}
}

func TestRun_DoesNotBlameExitsThatHaveReturned(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		robotsTakes time.Duration
		want        runlink.Miss
	}{
		"a slow robots.txt": {robotsTakes: 20 * time.Second, want: runlink.MissedWithoutRobots},
		"the turn after it": {want: runlink.MissedInQueue},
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
				require.Equal(t, []runlink.Miss{row.want}, missesOf(end()))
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
		require.Empty(t, lossesOf(end()))
	})
}

func TestRun_CountsARequestWithoutAnExitOrAnAnswer(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start()
		port := new(runport.Port)
		end := l.attach(port)
		l.request(protocolHTTP, site, "")
		require.Equal(t, []runlink.Miss{runlink.MissedWithoutExit}, missesOf(port.Take()))
		l.setFleet(l.upstream("a", hangsUp), l.upstream("b", hangsUp))
		l.request(protocolHTTP, site, "")
		require.Equal(t, []runlink.Miss{runlink.MissedUnanswered}, missesOf(end()))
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
		require.Equal(t, []runlink.Miss{runlink.MissedUnasked}, missesOf(traffic))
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
				advance(time.Hour)

				traffic := end()
				require.Contains(t, fmt.Sprint(traffic.Rejections), "open fewer connections at once")
				require.Equal(t, []runlink.Miss{runlink.MissedByCut}, missesOf(traffic))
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
			require.EqualValues(t, 10-want.OtherExit.Denied, servedIn(traffic))
		})
	}
}
