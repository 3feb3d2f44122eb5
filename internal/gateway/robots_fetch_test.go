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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
)

const contactUserAgent = "ShopBot/1.0 (+https://bot.example)"

// exitsOf returns the sorted names of the exits of some visits.
func exitsOf(visits []visit) (names []string) {
	for _, v := range visits {
		names = append(names, v.exit)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (l *robotsLab) robotsFile() v1.RobotsFile {
	files := l.robotsCache.Files(site, func(string) bool { return true })
	require.Len(l.t, files, 1)
	return files[0]
}

func (l *robotsLab) numberedExits(n int) []*testUpstream {
	var names []string
	for i := range n {
		names = append(names, fmt.Sprint("exit-", i))
	}
	return l.exits(names...)
}

// assertOnlyRefusedExitsGotPages checks in the site's log that each exit asked for the file before its first page.
func (l *robotsLab) assertOnlyRefusedExitsGotPages() {
	l.t.Helper()
	asked := map[string]bool{}
	for _, v := range l.visitsTo("") {
		if strings.HasSuffix(v.url, robots.Path) {
			asked[v.exit] = true
		}
		assert.True(l.t, asked[v.exit], "%s through %s", v.url, v.exit)
	}
}

func TestRobotsFetch_IsAnOrdinaryRequest(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.opts.UserAgent = contactUserAgent
		l.serveFile(func(_ http.ResponseWriter, req *http.Request) { assert.Equal(t, "*/*", req.Header.Get("Accept")) })
		l.start(l.exits("a")...)
		l.get("/page", "")
		l.crawler(intercepted).get("/page")
		require.Len(t, l.fetches(), 2)
		for _, fetch := range l.fetches() {
			assert.Equal(t, "HTTP/1.1", fetch.proto)
			assert.Equal(t, contactUserAgent, fetch.userAgent)
		}
	})
}

func TestRobotsFetch_EscapesAnUntidyLocation(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveFile(func(w http.ResponseWriter, req *http.Request) {
			if req.URL.RawQuery == "" {
				w.Header().Set("Location", "/100%/%41/robots.txt?for=main café")
				w.WriteHeader(http.StatusFound)
				return
			}
			_, _ = io.WriteString(w, privateRules)
		})
		l.start(l.exits("a")...)
		l.get("/private", "").assertRefused(t, 403, "line 2")
		assert.Len(t, l.visitsTo("/100%25/%41/robots.txt?for=main%20caf%C3%A9"), 1)
	})
}

func TestRobotsFetch_IsNotRepeatedForEachRequestIfItsRedirectFails(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useTokens("one: scopes: [gateway], sites: [shop.invalid]", "two: scopes: [gateway], sites: [shop.invalid]",
			"all: scopes: [gateway]")
		l.redirectTo("http://cdn.invalid/robots.txt")
		l.start(l.exits("a")...)
		for range 5 {
			for _, token := range []string{"one", "two"} {
				l.request(protocolHTTP, site, "any:secret-"+token).assertRefused(t, 403, "sites of the token "+token)
			}
		}
		assert.Len(t, l.fetches(), 2)
		assert.NotContains(t, l.robotsFile().Error, "two", "other tokens see it")
		assert.Equal(t, 200, l.request(protocolHTTP, site, "any:secret-all").status)
		assert.Equal(t, 200, l.request(protocolHTTP, site, "any:secret-one").status)
	})
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.redirectTo("http://cdn.invalid/robots.txt")
		exit := l.exits("a")[0]
		l.start(exit)
		l.ban(exit, "cdn.invalid")
		for range 5 {
			l.get("/page", "Proxy-Connection: fail-on-pause\r\n").assertRefused(t, 503, "redirects to cdn.invalid")
		}
		assert.Len(t, l.fetches(), 1)
	})
}

func TestRobotsRefusal_LeadsToAnotherExit(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, rate: 1}]`)
		l.refuse(func(v visit) bool { return v.exit != "c" })
		l.start(l.exits("a", "b", "c")...)
		for range 6 {
			l.get("/private", "").assertRefused(t, 403, "rule=robots")
		}
		assert.Empty(t, l.visitsTo("/private"))
		assert.Equal(t, []time.Duration{time.Second, time.Second}, l.gapsBetween(robots.Path))
		assert.Empty(t, l.robotsFile().Error)
	})
}

func TestRobotsRefusal_IsAnyAnswerThatHasNoFileAndDoesNotSaySo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status   int
		location string
	}{{400, ""}, {401, ""}, {403, ""}, {404, ""}, {451, ""}, {302, ""}, {302, "ftp://shop.invalid/"}, {302, robots.Path}} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.useSites(`[{match: "*", robots: obey, banStatus: [404]}]`)
			l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Location", c.location)
				w.WriteHeader(c.status)
			})
			l.start(l.numberedExits(10)...)
			for range 10 {
				assert.Equal(t, 200, l.get("/page", "").status)
			}
			assert.Len(t, exitsOf(l.fetches()), 3)
			l.assertOnlyRefusedExitsGotPages()
			file := l.robotsFile()
			assert.Equal(t, c.status, file.RefusedStatus)
			assert.True(t, file.RulesUnknown)
			assert.False(t, file.DisallowsAll)
			assert.Regexp(t, fmt.Sprint(c.status, ".*; .*gateway.identity.userAgent"), file.Error)
		})
	}
}

func TestRobotsRefusal_KeepsAGoodCopy(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates a day or more")
	}
	t.Parallel()
	for status, want := range map[int]int{200: 403, 404: 200} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(status)
				_, _ = io.WriteString(w, privateRules)
			})
			l.start(l.exits("a", "b", "c", "d")...)
			l.get("/", "")
			l.serveStatus(403)
			advance(24 * time.Hour)
			for range 4 {
				assert.Equal(t, 200, l.get("/page", "").status)
			}
			assert.Len(t, exitsOf(l.visitsTo("/page")), 4)
			assert.Equal(t, want, l.get("/private", "").status)
			assert.Len(t, l.fetches(), 2)

			l.opts.Agent = "ShopBot"
			l.reconfigure()
			assert.Equal(t, want, l.get("/private", "").status)
			assert.Equal(t, 403, l.robotsFile().RefusedStatus)
			assert.False(t, l.robotsFile().RulesUnknown)
		})
	}
}

func TestRobotsRefusal_IsTriedAgainLessAndLessOften(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveStatus(403)
		l.start(l.exits("a")...)
		for range 184 {
			require.Equal(t, 200, l.get("/page", "").status)
			advance(time.Minute)
		}
		var minutes []float64
		for _, gap := range l.gapsBetween(robots.Path) {
			minutes = append(minutes, gap.Minutes())
		}
		assert.Equal(t, []float64{1, 2, 4, 8, 16, 32, 60, 60}, minutes)
	})
}

func TestRobotsRefusal_EndsWhenALaterTryFindsAnExitThatIsServed(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.refuse(func(v visit) bool { return v.exit != "f" })
		l.start(l.exits("a", "b", "c", "d", "e", "f")...)
		for range 7 {
			l.get("/private", "")
		}
		advance(time.Minute)
		l.get("/private", "").assertRefused(t, 403, "rule=robots")
		assert.Equal(t, []string{"a", "b", "c"}, exitsOf(l.visitsTo("/private")))
	})
}

func TestRobotsRefusal_HoldsUpOnlyOneRequestWhenItIsTriedAgain(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveStatus(403)
		l.start(l.exits("a")...)
		l.get("/page", "")
		release := make(chan struct{})
		l.serveFile(func(http.ResponseWriter, *http.Request) { <-release })
		advance(time.Minute)
		retrying := l.send(protocolHTTP, "")
		got, took := l.timed(protocolHTTP, site, "")
		assert.Equal(t, 200, got.status)
		assert.Zero(t, took)
		close(release)
		<-retrying
	})
}

func TestRobotsRefusal_IsTriedAgainAtOnceWithAnotherUserAgent(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.refuse(func(v visit) bool { return strings.HasSuffix(v.url, robots.Path) && v.userAgent != contactUserAgent })
		l.start(l.exits("a")...)
		l.get("/page", "")
		l.reconfigure()
		l.get("/page", "")
		assert.Len(t, l.fetches(), 1)

		l.opts.UserAgent = contactUserAgent
		l.reconfigure()
		l.get("/private", "").assertRefused(t, 403, "rule=robots")
	})
}

func TestRobotsRefusal_LetsAnObjectStoreBeCrawledThroughManyExits(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveStatus(403)
		l.start(l.numberedExits(200)...)
		var crawl []<-chan response
		for range 50 {
			crawl = append(crawl, l.send(protocolHTTP, ""))
		}
		for _, got := range crawl {
			assert.Equal(t, 200, (<-got).status)
		}
		assert.Len(t, l.fetches(), 3)
		l.assertOnlyRefusedExitsGotPages()
	})
}

func TestRobotsRefusal_CostsOneFetchForTheExitOfEachStickyID(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: shop.invalid, robots: obey}]`)
		l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
			<-time.After(time.Second)
			w.WriteHeader(http.StatusForbidden)
		})
		l.start(l.numberedExits(8)...)
		usualExits := map[string]string{}
		for i := range 30 {
			session := fmt.Sprint("session-", i)
			usualExits[session] = l.request(protocolHTTP, "other.invalid", session).exit
		}
		for range 2 {
			crawl := map[string]<-chan response{}
			for session := range usualExits {
				crawl[session] = l.send(protocolHTTP, session)
			}
			for session, done := range crawl {
				got := <-done
				assert.Equal(t, 200, got.status)
				assert.Equal(t, usualExits[session], got.exit)
			}
		}
		assert.Greater(t, len(l.fetches()), 3)
		assert.Len(t, l.fetches(), len(exitsOf(l.fetches())))
		assert.Equal(t, exitsOf(l.fetches()), exitsOf(l.visitsTo("")))

		advance(time.Minute - time.Since(l.fetches()[2].at) + time.Second)
		before := len(l.fetches())
		l.get("/page", "")
		assert.Greater(t, len(l.fetches()), before, "those fetches have not put off the next try")
	})
}

func TestRobotsRefusal_GivesWayToTheFileThatAStickyIDsExitIsServed(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: shop.invalid, robots: obey}]`)
		l.refuse(func(v visit) bool { return v.exit != "d" })
		l.serveRules(closedRules)
		exits := l.exits("a", "b", "c", "d")
		l.start(exits[3])
		l.request(protocolHTTP, "other.invalid", "session-1")
		l.setFleet(exits[:3]...)
		l.get("/page", "")
		require.True(t, l.robotsFile().RulesUnknown)

		l.setFleet(exits...)
		l.request(protocolHTTP, site, "session-1").assertRefused(t, 403, "rule=robots")
		l.get("/page", "").assertRefused(t, 403, "rule=robots")
	})
}

func TestRobotsRefusal_PassesOverAPinnedExitThatCannotAsk(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: shop.invalid, robots: obey}]`)
		l.serveStatus(403)
		pinned := l.upstream("pinned", httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
			if req.URL.Path == robots.Path { // a response that is cut off counts against no exit
				_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n")
				_ = c.Close()
				return
			}
			l.plainSite(u, c, req)
		}))
		l.start(pinned)
		l.request(protocolHTTP, "other.invalid", "session-1")
		l.setFleet(pinned, l.exits("a")[0])
		assert.Equal(t, "a", l.request(protocolHTTP, site, "session-1").exit)
		assert.Equal(t, "pinned", l.request(protocolHTTP, "other.invalid", "session-1").exit)
	})
}

func TestRobotsRefusal_AsksThroughNewExitsWhenTheRefusedOnesAreLost(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(l *robotsLab, exits []*testUpstream){
		"removed": func(l *robotsLab, exits []*testUpstream) { l.setFleet(exits[3:]...) },
		"banned": func(l *robotsLab, exits []*testUpstream) {
			for _, exit := range exits[:3] {
				l.ban(exit, site)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.serveStatus(403)
				exits := l.numberedExits(9)
				l.start(exits...)
				l.get("/page", "")
				lose(l, exits)
				for range 10 {
					assert.Equal(t, 200, l.get("/page", "").status)
				}
				assert.Len(t, l.fetches(), 6)
				l.assertOnlyRefusedExitsGotPages()
			})
		})
	}
}

func TestRobotsRefusal_AlsoLimitsTunnelsRetriesAndComparisons(t *testing.T) {
	t.Parallel()
	for _, retryBanned := range []bool{false, true} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.useSites(fmt.Sprintf(`[{match: "*", robots: obey, banStatus: [403], retryBanned: %t}]`, retryBanned))
			l.serveStatus(403)
			l.refuse(func(v visit) bool { return v.exit == "exit-0" })
			exits := l.numberedExits(9)
			l.start(exits...)
			for range 30 {
				l.crawler(intercepted).get("/page")
				advance(time.Millisecond)
			}
			for range 9 {
				l.endToEnd(false).get("/page")
			}
			assert.Equal(t, []string{"exit-0"}, l.banned(exits))
			assert.Len(t, l.fetches(), 3)
			l.assertOnlyRefusedExitsGotPages()
		})
	}
}

func TestRobotsRefusal_ClosesTheOpenTunnelsOfOtherExits(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[]`)
		l.serveStatus(403)
		l.start(l.numberedExits(5)...)
		for range 5 {
			l.endToEnd(false).get("/page")
		}
		l.editSites(obeyRobots)
		advance(3 * time.Second)
		assert.Equal(t, 3, l.underWay())
	})
}

func TestRobots_AppliesToTheComparisonsOfBans(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, banStatus: [403]}]`)
		l.serveRules(closedRules + "Allow: /*?public\n")
		l.refuse(func(v visit) bool { return v.exit == "b" })
		l.start(l.exits("a", "b")...)
		for range 20 {
			l.get("/page?public", "")
			advance(time.Millisecond)
		}
		assert.Len(t, l.visitsTo(""), len(l.fetches())+20)
	})
}

func TestRobots_ChecksPlainHTTPInAnInterceptedTunnel(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.start(l.exits("a")...)
		c := l.rawTunnel(site + ":80")
		c.roundTrip("GET /private HTTP/1.1\r\nHost: "+site+"\r\n\r\n").assertRefused(t, 403, "rule=robots")
	})
}
