package gateway

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

const partialResponse = "HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\nthe start"

// trickles sends a response that never ends, with a byte every so often.
func trickles(head string, gap time.Duration) behaviour {
	return httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
		go func() {
			_, err := io.WriteString(c, head)
			for ; err == nil; _, err = io.WriteString(c, ".") {
				<-time.After(gap)
			}
		}()
		_, _ = io.Copy(io.Discard, c)
	})
}

// missesOf returns the Miss of each request for a page that has ended, which is "" for an answer.
func missesOf(traffic runlink.Traffic) (misses []runlink.Miss) {
	for _, r := range traffic.Requests {
		if !r.IsPending && !r.IsNoPage {
			misses = append(misses, r.Miss)
		}
	}
	return misses
}

// lossesOf returns the losses of all requests that have ended, without their figures.
func lossesOf(traffic runlink.Traffic) (losses []runlink.Loss) {
	for _, r := range traffic.Requests {
		if !r.IsPending && r.Miss != "" {
			r.SpacingSeconds = 0
			r.TimeoutSeconds = 0
			losses = append(losses, r.Loss)
		}
	}
	return losses
}

func servedIn(traffic runlink.Traffic) (served int) {
	for _, r := range traffic.Requests {
		if r.Miss == "" {
			served++
		}
	}
	return served
}

func TestOutcome_OfACutResponseIsTheSameEverywhere(t *testing.T) {
	t.Parallel()
	flowing := trickles(partialResponse, time.Second)
	for name, row := range map[string]struct {
		exit   behaviour
		end    func(*tlsLab, *testUpstream, *client)
		result string
		stats  string
		miss   runlink.Miss
	}{
		"the site hangs up": {
			exit:   responds(partialResponse),
			end:    func(*tlsLab, *testUpstream, *client) {},
			result: "target_error", stats: "siteError", miss: runlink.MissedBrokenOff,
		},
		"the site stalls": {
			exit:   trickles(partialResponse, 30*time.Second),
			end:    func(_ *tlsLab, _ *testUpstream, c *client) { _ = c.Close() },
			result: "target_error", stats: "siteError", miss: runlink.MissedBrokenOff,
		},
		"the exit dies": {
			exit: httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
				_, _ = io.WriteString(c, partialResponse)
				<-time.After(10 * time.Second)
			}),
			end:    func(l *tlsLab, exit *testUpstream, _ *client) { l.setReachable(exit, false) },
			result: "upstream_error", stats: "exitError", miss: runlink.MissedByCut,
		},
		"a budget runs out": {
			exit:   flowing,
			end:    func(l *tlsLab, _ *testUpstream, _ *client) { l.spend(providerBudget("local")) },
			result: "forbidden", stats: "ok", miss: runlink.MissedOverBudget,
		},
		"the gateway stops": {
			exit:   flowing,
			end:    func(l *tlsLab, _ *testUpstream, _ *client) { l.stop() },
			result: "canceled", stats: "canceled", miss: runlink.MissedByCut,
		},
		"the client has had enough": {
			exit:   flowing,
			end:    func(_ *tlsLab, _ *testUpstream, c *client) { _ = c.Close() },
			result: "canceled", stats: "ok",
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				l.opts.AccessLog = true
				exit := l.upstream("a", row.exit)
				l.start(exit)
				end := l.attach(new(runport.Port))
				c := l.client()
				c.send(plainRequest("GET", site, "/file"))
				advance(5500 * time.Millisecond)
				row.end(l, exit, c)
				advance(time.Minute)

				traffic := end()
				require.Equal(t, []runlink.Miss{row.miss}, missesOf(traffic))
				isLost := row.miss != ""
				assert.Equal(t, isLost, traffic.Requests[0].Status == http.StatusOK)
				assert.Equal(t, outcomeCounts{row.stats: 1}, outcomesOf(l.Statistics(everything).Total))
				assert.Regexp(t, "result="+row.result+" .* status=200", l.logs.String())
				assert.InDelta(t, 1, testutil.ToFloat64(l.metrics.requests.WithLabelValues("http", row.result)), 0)
				failed, err := l.Requests(requestlog.Query{Failed: true})
				require.NoError(t, err)
				assert.Equal(t, isLost, len(failed.Items) == 1)
			})
		})
	}
}

func TestMissing_LeavesOutAResponseThatItsClientNeedNotRead(t *testing.T) {
	t.Parallel()
	for _, head := range []string{
		"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n",
		"HTTP/1.1 302 Found\r\nContent-Length: 1000\r\n\r\n",
		"HTTP/1.1 404 Not Found\r\nContent-Length: 1000\r\n\r\n",
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.start(l.upstream("a", trickles(head, time.Second)))
			end := l.attach(new(runport.Port))
			c := l.client()
			c.send(plainRequest("GET", site, "/"))
			advance(5500 * time.Millisecond)
			require.NoError(t, c.Close())
			advance(time.Second)
			require.Equal(t, []runlink.Miss{""}, missesOf(end()), head)
		})
	}
}

func TestMissing_TellsAnAnswerFromTheSitesFailure(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		exit   behaviour
		want   runlink.Miss
		status int
	}{
		{respondsStatus(200), "", 0},
		{respondsStatus(301), "", 0},
		{respondsStatus(400), "", 0},
		{respondsStatus(404), "", 0},
		{respondsStatus(410), "", 0},
		{respondsStatus(401), runlink.MissedByDenial, 401},
		{respondsStatus(402), runlink.MissedByDenial, 402},
		{respondsStatus(408), runlink.MissedUnanswered, 408},
		{respondsStatus(451), runlink.MissedByDenial, 451},
		{respondsStatus(403), runlink.MissedByBan, 403},
		{respondsStatus(429), runlink.MissedByRateLimit, 429},
		{respondsStatus(500), runlink.MissedByServerError, 500},
		{respondsStatus(503), runlink.MissedByServerError, 503},
		{squidError(503, "ERR_DNS_FAIL"), runlink.MissedUnreachable, 0},
		{hangsUp, runlink.MissedUnanswered, 0},
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.useSites(`[{match: "*", banStatus: [403], pauseStatus: [503]}]`)
			l.start(l.upstream("a", row.exit))
			end := l.attach(new(runport.Port))
			l.client().send(plainRequest("GET", wwwHost, "/a%20b?c=d&e=\xff"))
			advance(time.Minute)

			pages := end().Requests
			require.Len(t, pages, 1)
			want := runlink.Request{ID: pages[0].ID, Began: pages[0].Began, Host: wwwHost, Miss: row.want, Status: row.status}
			if row.want == runlink.MissedUnreachable {
				want.Unreached = string(proxyerr.UnknownName)
			}
			if row.want != "" {
				want.URL = "http://" + wwwHost + "/a%20b?c=d&e=%FF"
				want.Site = site
			}
			require.Equal(t, want, pages[0])
			require.False(t, row.want.IsByFleet())
		})
	}
}

func TestMissing_ExcusesWhatARuleRefusesApartFromAnUploadUnderRobots(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey}, {match: ads.invalid, deny: true}]`)
		l.start(l.exits("a")...)
		port := new(runport.Port)
		end := l.attach(port)
		l.client().roundTrip(plainRequest("GET", site, "/private"))
		l.client().roundTrip(plainRequest("GET", "ads.invalid", "/"))
		l.client().roundTrip(plainRequest("POST", "ads.invalid", "/", "Content-Length: 0"))
		l.client().roundTrip(plainRequest("POST", site, "/private", "Content-Length: 0", "Sec-Fetch-Dest: empty"))
		l.client().roundTrip(plainRequest("POST", site, "/private", "Content-Length: 0"))
		l.client().roundTrip(plainRequest("DELETE", site, "/private"))
		l.client().roundTrip(plainRequest("GET", "10.1.2.3", "/"))
		l.client().roundTrip(plainRequest("GET", "10.1.2.3", "/", "Sec-Fetch-Dest: empty"))
		l.serveStatus(http.StatusInternalServerError)
		l.client().roundTrip(plainRequest("GET", "other.invalid", "/"))
		l.client().roundTrip(plainRequest("GET", "other.invalid", "/robots.txt"))
		const excused, refused = runlink.MissedByRule, runlink.MissedRefused
		want := []runlink.Miss{excused, excused, excused, excused, refused, refused, refused, runlink.MissedWithoutRobots}
		require.Equal(t, want, missesOf(end()))
	})
}

func TestMissing_HasEachPageThatIsDroppedInTheQueue(t *testing.T) {
	t.Parallel()
	const browser, referer = "User-Agent: Mozilla/5.0", "Referer: http://" + site + "/"
	const chromium = "Proxy-Connection: keep-alive"
	beacon := []string{referer, "Sec-Fetch-Dest: empty", "Sec-Fetch-Mode: no-cors"}
	queue := []runlink.Miss{runlink.MissedInQueue}
	for name, row := range map[string]struct {
		headers []string
		waits   time.Duration
		want    []runlink.Miss
	}{
		"a timeout":                  {waits: 5 * time.Second, want: queue},
		"our 429":                    {waits: time.Minute, want: queue},
		"a change of mind":           {waits: 100 * time.Millisecond, want: queue},
		"a browser's page":           {[]string{browser, "Sec-Fetch-Dest: document"}, 5 * time.Second, queue},
		"its plain page":             {[]string{browser, referer, "Accept: text/html"}, 5 * time.Second, queue},
		"its image":                  {[]string{browser, "Sec-Fetch-Dest: image"}, 5 * time.Second, nil},
		"its frame":                  {[]string{browser, "Sec-Fetch-Dest: iframe"}, time.Minute, nil},
		"its prefetch":               {[]string{browser, "Sec-Purpose: prefetch"}, time.Minute, nil},
		"its plain image":            {[]string{browser, referer, "Accept: image/png"}, 5 * time.Second, nil},
		"that of a renamed Chromium": {[]string{chromium, referer, "Accept: image/png"}, 5 * time.Second, nil},
		"its plain script":           {[]string{browser, referer, "Accept: */*"}, 5 * time.Second, queue},
		"its beacon":                 {beacon, time.Minute, nil},
		"a script's request":         {[]string{browser, "Sec-Fetch-Dest: empty"}, 5 * time.Second, queue},
		"our 429 to such a request":  {[]string{browser, "Sec-Fetch-Dest: empty"}, time.Minute, queue},
		"a crawler that has Referer": {[]string{referer}, 5 * time.Second, queue},
	} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.useSites(`[{match: "*", rate: 0.01}]`)
			l.start(l.exits("a")...)
			l.get("/", "")
			end := l.attach(new(runport.Port))
			c := l.client()
			c.send(plainRequest("GET", site, "/page", row.headers...))
			advance(row.waits)
			require.NoError(t, c.Close())
			advance(2 * time.Second)
			require.Equal(t, row.want, missesOf(end()), name)
		})
	}
}

func TestMissing_HasABrowsersFetchUnlessThePageNoLongerNeedsIt(t *testing.T) {
	t.Parallel()
	silent := httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) { _, _ = io.Copy(io.Discard, c) })
	for name, row := range map[string]struct {
		method, rate string
		exit         behaviour
		want         []runlink.Miss
	}{
		"a read in the queue":   {"GET", "0.01", working, []runlink.Miss{runlink.MissedInQueue}},
		"a report in the queue": {"POST", "0.01", working, nil},
		"a long poll":           {"GET", "10", silent, nil},
		"a server error":        {"GET", "10", respondsStatus(500), []runlink.Miss{runlink.MissedByServerError}},
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.useSites(`[{match: "*", rate: ` + row.rate + `}]`)
			exit := l.upstream("a", working)
			l.start(exit)
			l.get("/", "")
			exit.set(row.exit)
			end := l.attach(new(runport.Port))
			c := l.client()
			c.send(plainRequest(row.method, site, "/api", "Sec-Fetch-Dest: empty", "Content-Length: 0"))
			advance(5 * time.Second)
			require.NoError(t, c.Close())
			advance(2 * time.Second)
			require.Equal(t, row.want, missesOf(end()), name)
		})
	}
}

func TestMissing_HasARequestThatIsTurnedAwayBeforeItsURLIsRead(t *testing.T) {
	t.Parallel()
	for _, request := range []string{"GET ftp://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n\r\n", "GET\r\n\r\n"} {
		simulate(t, func(t *testing.T, l *lab) {
			l.start()
			end := l.attach(new(runport.Port))
			l.client().roundTrip(request)
			require.Equal(t, []runlink.Miss{runlink.MissedRefused}, missesOf(end()), request)
		})
	}
}

func TestMissing_HasAPageThatWasPutOffUntilItIsFetched(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.useSites(`[{match: "*", backoff: site}]`)
		exit := l.upstream("a", responds("HTTP/1.1 429 Wait\r\nRetry-After: 60\r\nConnection: close\r\n\r\n"))
		l.start(exit)
		end := l.attach(new(runport.Port))
		request := plainRequest("GET", site, "/", "Proxy-Connection: fail-on-pause")
		l.client().roundTrip(request)
		l.client().roundTrip(request)
		exit.set(working)
		advance(2 * time.Minute)
		l.client().roundTrip(request)

		traffic := end()
		require.Equal(t, []runlink.Miss{runlink.MissedByRateLimit, runlink.MissedInPause, ""}, missesOf(traffic))
		require.Equal(t, traffic.Requests[1].ID, traffic.Requests[2].ID)
		require.EqualValues(t, 1, traffic.Sites[site].Refusals[v1.RulePause])
	})
}

func TestMissing_BlamesTheFleetForALackOfExits(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.upstream("a", nil))
		port := new(runport.Port)
		end := l.attach(port)
		hasty := l.client()
		hasty.send(plainRequest("GET", site, "/"))
		advance(time.Second)
		require.NoError(t, hasty.Close())
		l.client().roundTrip("CONNECT " + site + ":443 HTTP/1.1\r\n\r\n")

		l.client().send(plainRequest("GET", site, "/last"))
		advance(time.Second)
		port.WindDown(runlink.WindDown{Until: time.Now().Add(time.Minute)})
		advance(10 * time.Second)

		traffic := end()
		want := []runlink.Miss{runlink.MissedWithoutExit, runlink.MissedWithoutExit, runlink.MissedUnsent}
		require.Equal(t, want, missesOf(traffic))
		require.True(t, traffic.Requests[1].IsUnique, "a later tunnel need not be its retry")
	})
}

func TestMissing_HasTheURLsThatATokensBudgetRefuses(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.useTokens("one: scopes: [gateway]")
		l.start(l.exits("a")...)
		port := &runport.Port{Token: "one"}
		end := l.attachIntercepting(port)
		l.spend(tokenBudget("one"))
		_, err := l.AwaitExit(t.Context(), port, func(_, _ string) {})
		require.ErrorContains(t, err, "for token one is spent")

		tunnel := l.rawTunnel(site + ":443")
		advance(2 * time.Second) // in which the rules are enforced
		require.NoError(t, tunnel.SetReadDeadline(time.Now().Add(time.Second)))
		_, err = tunnel.Read(make([]byte, 1))
		require.NotErrorIs(t, err, io.EOF)

		l.crawler(noLogin).get("/page").assertRefused(t, http.StatusForbidden, "rule=budget")
		missed := slices.DeleteFunc(end().Requests, func(p runlink.Request) bool { return p.URL == "" })
		require.Len(t, missed, 1)
		require.Equal(t, runlink.MissedOverBudget, missed[0].Miss)
		require.Equal(t, "https://"+site+"/page", missed[0].URL)
	})
}

func TestMissing_TellsUploadsApartByTheirBodies(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.upstream("a", working))
		end := l.attach(new(runport.Port))
		large := strings.Repeat("x", maxReplayBytes)
		for _, body := range []string{"a", "b", "a", large + "a", large + "b"} {
			require.Equal(t, body, l.upload(http.MethodPost, body).body)
		}
		l.client().roundTrip(plainRequest("GET", site, "/"))

		for _, boundary := range []string{"first", "second"} {
			form := "--" + boundary + "\r\n\r\nvalue\r\n--" + boundary + "--"
			l.client().roundTrip(plainRequest("POST", site, "/", fmt.Sprint("Content-Length: ", len(form)),
				"Content-Type: multipart/form-data; boundary="+boundary) + form)
			l.upload(http.MethodPut, large+"a")
		}

		var firstTries []int
		pages := end().Requests
		for _, page := range pages {
			first := slices.IndexFunc(pages, func(p runlink.Request) bool { return p.ID == page.ID })
			firstTries = append(firstTries, first)
		}
		require.Equal(t, []int{0, 1, 0, 3, 4, 5, 6, 7, 6, 7}, firstTries)
	})
}

func TestMissing_TellsThePartsOfALargeUploadApart(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.upstream("a", working))
		end := l.attach(new(runport.Port))
		put := func(size int, part string) {
			head := plainRequest("PUT", site, "/file", fmt.Sprint("Content-Length: ", size), "Content-Range: bytes "+part)
			l.client().roundTrip(head + strings.Repeat("x", size))
		}
		const size = maxReplayBytes + 1
		put(size, "0-65536/*")
		put(size, "0-65536/*")
		put(size, "65537-131073/*")
		put(size+1, "0-65536/*")

		tries := end().Requests
		require.Equal(t, tries[0].ID, tries[1].ID)
		require.NotEqual(t, tries[0].ID, tries[2].ID)
		require.NotEqual(t, tries[0].ID, tries[3].ID)
	})
}

func TestMissing_TellsThePartsOfAFileFromTheRestOfADownload(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.upstream("a", working))
		end := l.attach(new(runport.Port))
		for _, header := range []string{"Accept: */*", "Range: bytes=4-", "Range: bytes=0-3", "Range: bytes=4-7"} {
			l.client().roundTrip(plainRequest("GET", site, "/file", header))
		}
		tries := end().Requests
		require.Equal(t, tries[0].ID, tries[1].ID)
		require.NotEqual(t, tries[2].ID, tries[3].ID)
	})
}

func TestMissing_BlamesTheQueueForATimeoutThatEndsInTheBody(t *testing.T) {
	t.Parallel()
	for readsFor, want := range map[time.Duration]runlink.Miss{
		100 * time.Millisecond: "",
		3 * time.Second:        runlink.MissedInQueue,
		30 * time.Second:       "",
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.useSites(`[{match: "*", rate: 0.1}]`)
			exit := l.upstream("a", working)
			l.start(exit)
			l.get("/", "")
			exit.set(trickles(partialResponse, time.Second))
			end := l.attach(new(runport.Port))
			c := l.client()
			c.send(plainRequest("GET", site, "/file"))
			advance(10*time.Second + readsFor)
			require.NoError(t, c.Close())
			advance(time.Second)
			require.Equal(t, []runlink.Miss{want}, missesOf(end()), readsFor)
		})
	}
}

func TestMissing_BlamesAnExitThatDiesBeforeTheResponse(t *testing.T) {
	t.Parallel()
	for dies, want := range map[bool]struct {
		miss  runlink.Miss
		stats string
	}{
		true:  {runlink.MissedByCut, "exitError"},
		false: {runlink.MissedUnanswered, "siteError"},
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			// A process that is killed closes its connections and its listener one after another.
			dying := l.upstream("a", httpProxy(func(u *testUpstream, _ net.Conn, _ *http.Request) {
				time.AfterFunc(10*time.Millisecond, func() { l.setReachable(u, !dies) })
			}))
			l.start(dying, l.upstream("b", working))
			end := l.attach(new(runport.Port))
			l.client().send(plainRequest("POST", site, "/", "Content-Length: 0"))
			advance(time.Minute)
			require.Equal(t, []runlink.Miss{want.miss}, missesOf(end()))
			require.Equal(t, outcomeCounts{want.stats: 1}, outcomesOf(l.Statistics(everything).Total))
		})
	}
}

func TestMissing_HasATunnelThatCarriedNothingUnlessABrowserHasOpenedIt(t *testing.T) {
	t.Parallel()
	for agent, want := range map[string][]runlink.Miss{"curl/8": {runlink.MissedByCut}, "Mozilla/5.0": nil} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.start(l.exits("a")...)
			end := l.attachIntercepting(new(runport.Port))
			l.client().send("CONNECT " + site + ":443 HTTP/1.1\r\nUser-Agent: " + agent + "\r\n\r\n")
			advance(time.Hour)
			require.Equal(t, want, missesOf(end()), agent)
		})
	}
}

func TestMissing_HasATunnelWhoseClientHasLeftBeforeItsHandshake(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		end := l.attachIntercepting(new(runport.Port))
		require.NoError(t, l.rawTunnel(site+":443").Close())
		advance(time.Second)
		require.NoError(t, l.rawTLS(site+":443", site, "http/1.1").Close())
		advance(time.Second)
		choosy := l.client()
		choosy.send("CONNECT " + site + ":443 HTTP/1.1\r\nProxy-Connection: name-exit\r\n\r\n")
		advance(time.Second)
		require.NoError(t, choosy.Close())
		advance(time.Second)
		want := []runlink.Miss{runlink.MissedGivenUp, runlink.MissedUnasked, runlink.MissedUnasked}
		require.Equal(t, want, missesOf(end()))
	})
}

func TestMissing_IsToldOfAPendingPageInCaseTheWorkerDies(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 0.1}]`)
		l.start(l.exits("a")...)
		port := &runport.Port{Urgent: make(chan struct{}, 1)}
		end := l.attach(port)
		l.get("/", "")
		require.Empty(t, port.Urgent)
		port.Take()

		l.client().send(plainRequest("GET", site, "/page"))
		advance(time.Second)
		pending := port.Take().Requests
		answer := runlink.Request{ID: pending[0].ID, Began: time.Now().Add(-time.Second).UnixMicro(), Host: site}
		require.Equal(t, []runlink.Request{
			{
				ID: answer.ID, Began: answer.Began, Host: site, Miss: runlink.MissedByCut, IsPending: true,
				URL: "http://" + site + "/page", Site: site,
			},
		}, pending)
		require.Empty(t, port.Take().Requests)

		advance(time.Minute)
		require.Len(t, port.Urgent, 1)
		require.Equal(t, []runlink.Request{answer}, end().Requests)
	})
}
