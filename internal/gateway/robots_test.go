package gateway

import (
	"compress/gzip"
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
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/robotsguard"
)

const (
	obeyRobots   = `[{match: "*", robots: obey}]`
	privateRules = "User-agent: *\nDisallow: /private\n"
	closedRules  = "User-agent: *\nDisallow: /\n"
	delayRules   = "User-agent: *\nCrawl-delay: 2\n"
)

// robotsLab is a lab whose sites obey robots.txt, and serve the same over HTTP and HTTPS.
type robotsLab struct {
	*tlsLab
	// file serves every path that ends with "robots.txt".
	file atomic.Pointer[http.HandlerFunc]
	// refuses, if set, gives 403 to a request.
	refuses atomic.Pointer[func(visit) bool]

	visitsMu sync.Mutex
	visits   []visit
}

type visit struct {
	url, exit, userAgent, proto string
	at                          time.Time
}

func simulateRobots(t *testing.T, test func(*testing.T, *robotsLab)) {
	simulateSockets(t, func(t *testing.T, inner *tlsLab) {
		l := &robotsLab{tlsLab: inner}
		l.useSites(obeyRobots)
		l.serveRules(privateRules)
		l.handler = func(w http.ResponseWriter, req *http.Request) {
			l.serve(w, req, "https://"+req.Host+req.RequestURI, w.Header().Get("X-Exit"))
		}
		l.plainSite = func(u *testUpstream, c net.Conn, req *http.Request) {
			w := &connWriter{conn: c, header: http.Header{"Connection": {"close"}}}
			l.serve(w, req, req.RequestURI, u.Metadata.Name)
			w.WriteHeader(http.StatusOK)
		}
		test(t, l)
	})
}

// connWriter writes a response that ends with its connection.
type connWriter struct {
	conn    net.Conn
	header  http.Header
	started bool
}

func (w *connWriter) Header() http.Header { return w.header }

func (w *connWriter) WriteHeader(status int) {
	if w.started {
		return
	}
	w.started = true
	_, _ = fmt.Fprintf(w.conn, "HTTP/1.1 %d Status\r\n", status)
	_ = w.header.Write(w.conn)
	_, _ = io.WriteString(w.conn, "\r\n")
}

func (w *connWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.conn.Write(p)
}

func (l *robotsLab) serve(w http.ResponseWriter, req *http.Request, url, exit string) {
	v := visit{url: url, exit: exit, userAgent: req.UserAgent(), proto: req.Proto, at: time.Now()}
	l.visitsMu.Lock()
	l.visits = append(l.visits, v)
	l.visitsMu.Unlock()
	if refuses := l.refuses.Load(); refuses != nil && (*refuses)(v) {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	if strings.HasSuffix(req.URL.Path, "robots.txt") {
		(*l.file.Load())(w, req)
		return
	}
	_, _ = io.WriteString(w, exit+"\n"+strings.Repeat("page", 200))
}

func (l *robotsLab) serveFile(handler http.HandlerFunc) { l.file.Store(&handler) }

func (l *robotsLab) refuse(which func(visit) bool) { l.refuses.Store(&which) }

func (l *robotsLab) serveRules(text string) {
	l.serveFile(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) })
}

func (l *robotsLab) serveStatus(status int) {
	l.serveFile(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
}

// redirectTo sends the requests for the site's file to a location, which serves privateRules.
func (l *robotsLab) redirectTo(location string) {
	l.serveFile(func(w http.ResponseWriter, req *http.Request) {
		if req.Host == site && req.TLS == nil {
			http.Redirect(w, req, location, http.StatusMovedPermanently)
			return
		}
		_, _ = io.WriteString(w, privateRules)
	})
}

func (l *robotsLab) visitsTo(suffix string) []visit {
	l.visitsMu.Lock()
	defer l.visitsMu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.visits), func(v visit) bool { return !strings.HasSuffix(v.url, suffix) })
}

func (l *robotsLab) fetches() []visit { return l.visitsTo("robots.txt") }

func (l *robotsLab) gapsBetween(suffix string) (gaps []time.Duration) {
	visits := l.visitsTo(suffix)
	for i := 1; i < len(visits); i++ {
		gaps = append(gaps, visits[i].at.Sub(visits[i-1].at))
	}
	return gaps
}

// relayed asks for a tunnel that is not intercepted.
func (l *robotsLab) relayed(hostport string) (*client, response) {
	c := l.client()
	c.send("CONNECT " + hostport + " HTTP/1.1\r\nHost: " + hostport + "\r\n\r\n")
	resp, err := http.ReadResponse(c.reader, &http.Request{Method: http.MethodHead})
	require.NoError(l.t, err)
	return c, response{status: resp.StatusCode, header: resp.Header}
}

func TestRobots_RefusesDisallowedPathsBeforeTheyReachTheSite(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, banStatus: [403]}, {match: partner.invalid, robots: ignore}]`)
		l.opts.Agent = "ShopBot"
		l.clientHTTP2 = true
		exits := l.exits("a", "b")
		l.start(exits...)
		c := l.crawler(intercepted)
		for _, path := range []string{"/private", "/a/../private", "//private", "/%70rivate"} {
			for _, got := range []response{l.get(path, ""), c.get(path)} {
				got.assertRefused(t, 403, "error=http_request_denied; rule=robots;")
				assert.Contains(t, got.body, site+"/robots.txt disallows this URL for ShopBot (line 2, Disallow: /private); ")
			}
		}
		assert.Empty(t, l.visitsTo("rivate"))
		assert.Empty(t, l.banned(exits))
		assert.Equal(t, 200, l.get("/page", "").status)
		assert.Equal(t, 200, c.get("/page").status)
		assert.Equal(t, 200, l.request(protocolHTTP, "partner.invalid", "").status)

		fetches := l.fetches()
		require.Len(t, fetches, 2)
		assert.Equal(t, "http://"+site+"/robots.txt", fetches[0].url)
		assert.Equal(t, "https://"+site+"/robots.txt", fetches[1].url)
		assert.Equal(t, "ShopBot (egressfleet)", fetches[1].userAgent)
	})
}

func TestRobots_RefusesTunnelsOnlyForATotalDisallow(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.opts.CA = nil
		l.start(l.exits("a")...)
		assert.Equal(t, 200, l.endToEnd(false).get("/private").status)

		l.serveRules(closedRules)
		for hostport, origin := range map[string]string{
			"b.invalid:443": "https://b.invalid", "b.invalid:80": "http://b.invalid", "b.invalid:8443": "https://b.invalid:8443",
		} {
			_, got := l.relayed(hostport)
			got.assertRefused(t, 403, `rule=robots; details="`+origin+"/robots.txt disallows every page for *")
			assert.Len(t, l.visitsTo(origin+"/robots.txt"), 1)
		}
		require.Error(t, l.request(protocolSOCKS, "b.invalid", "").socksErr)
	})
}

func TestRobots_UsesPlainHTTPForAnUnusualPortWithoutTLS(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveRules(closedRules)
		l.start(l.upstream("a", httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
			if req.Method != http.MethodConnect {
				l.plainSite(u, c, req)
				return
			}
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			_, _ = c.Read(make([]byte, 4096))
			_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n")
		})))
		_, got := l.relayed(site + ":8080")
		got.assertRefused(t, 403, "rule=robots")
		_, got = l.relayed(site + ":443")
		got.assertRefused(t, 503, "does not use TLS")
		assert.Len(t, l.fetches(), 1)
	})
}

func TestRobots_AlwaysAllowsTheFileItself(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveStatus(500)
		l.start(l.exits("a")...)
		l.get("/page", "").assertRefused(t, 503, "cannot be fetched")
		assert.Equal(t, 500, l.get(robots.Path, "").status)
	})
}

func TestRobots_FetchesOnceThoughTheFirstClientLeaves(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, rate: 1, concurrency: 1}]`)
		l.start(l.exits("a")...)
		l.get(robots.Path, "") // takes the turn, so the fetch must wait for the next
		first := l.client()
		first.send("GET http://" + site + "/first HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
		synctest.Wait()
		var others []<-chan response
		for range 5 {
			others = append(others, l.send(protocolHTTP, ""))
		}
		require.NoError(t, first.Close())
		for _, got := range others {
			assert.Equal(t, 200, (<-got).status)
		}
		assert.Equal(t, []time.Duration{time.Second}, l.gapsBetween("robots.txt"))
		assert.Empty(t, l.visitsTo("/first"))
	})
}

func TestRobots_AllowsEverythingForADayIfThereIsNoFile(t *testing.T) {
	t.Parallel()
	for _, status := range []int{404, 410} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.useSites(`[{match: "*", robots: obey, banStatus: [403], retryBanned: true}]`)
			l.serveStatus(status)
			exits := l.exits("a", "b")
			l.start(exits...)
			assert.Equal(t, 200, l.get("/private", "").status)
			advance(2 * time.Hour)
			assert.Equal(t, 200, l.get("/private", "").status)
			assert.Equal(t, []string{"a", "b"}, exitsOf(l.visitsTo("/private")))
			assert.Empty(t, l.banned(exits))
			assert.Len(t, l.fetches(), 1)
		})
	}
}

func TestRobots_HoldsRequestsBackUntilAFailingFileIsTriedAgain(t *testing.T) {
	t.Parallel()
	for _, status := range []int{500, 429} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.serveStatus(status)
			l.start(l.exits("a", "b")...)
			for _, header := range []string{"", "Proxy-Connection: fail-on-pause\r\n"} {
				got := l.get("/page", header)
				got.assertRefused(t, 503, fmt.Sprintf("no page is allowed: the site answered %d", status))
				assert.Equal(t, "10", got.header.Get("Retry-After"))
				assert.NotContains(t, got.header.Get("Proxy-Status"), "rule=")
			}
			assert.Empty(t, l.visitsTo("/page"))

			l.serveRules(privateRules)
			assert.Equal(t, 200, l.get("/page", "").status)
			assert.Equal(t, []time.Duration{robots.RetryInterval}, l.gapsBetween("robots.txt"))
		})
	}
}

func TestRobots_KeepsAnOldCopyWhileTheSiteFails(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.start(l.exits("a")...)
		l.get("/page", "")
		release := make(chan struct{})
		l.serveStatus(500)
		advance(24 * time.Hour)
		assert.Equal(t, 200, l.get("/page", "").status)
		assert.Equal(t, 403, l.get("/private", "").status)
		assert.Len(t, l.fetches(), 2)

		l.serveFile(func(w http.ResponseWriter, _ *http.Request) {
			<-release
			_, _ = io.WriteString(w, closedRules)
		})
		advance(5 * time.Minute)
		retrying := l.send(protocolHTTP, "")
		assert.Equal(t, 200, l.get("/page", "").status, "only one request waits for the try")
		close(release)
		assert.Equal(t, 403, (<-retrying).status)
	})
}

func TestRobots_DoesNotBlameTheSiteForTheExits(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		dead := l.upstream("dead", nil)
		dead.Metadata.Pool = "dead"
		refusing := l.upstream("refusing", squidError(403, "ERR_ACCESS_DENIED"))
		refusing.Metadata.Pool = "refusing"
		l.start(dead, refusing, l.exits("a")[0])
		l.request(protocolHTTP, site, "pool-dead").assertRefused(t, 502, "connection_refused")
		l.request(protocolHTTP, site, "pool-refusing").assertRefused(t, 502, "received-status=403")
		l.request(protocolHTTP, site, "pool-none").assertRefused(t, 503, "no ready proxy")
		assert.Empty(t, l.robotsCache.Files(site, func(string) bool { return true }))

		assert.Equal(t, 200, l.get("/page", "").status)
		assert.Len(t, l.fetches(), 1)
	})
}

func TestRobots_OneClientsExitsDoNotFailAnothers(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		cutOff := l.upstream("cut-off", hangs)
		cutOff.Metadata.Pool = "bad"
		good := l.exits("good")[0]
		good.Metadata.Pool = "good"
		l.start(cutOff, good)

		withoutExit := l.send(protocolHTTP, "pool-none")
		got, took := l.timed(protocolHTTP, "www."+site, "pool-good")
		assert.Equal(t, 200, got.status)
		assert.Zero(t, took)

		unlucky := l.send(protocolHTTP, "pool-bad")
		assert.Equal(t, 200, l.request(protocolHTTP, site, "pool-good").status)
		(<-unlucky).assertRefused(t, 503, "cannot be fetched")
		(<-withoutExit).assertRefused(t, 503, "no ready proxy")
	})
}

func TestRobots_WaitsForAPauseWithoutCachingIt(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.start(l.exits("a")...)
		l.pauseSite(time.Minute)
		l.get("/page", "").assertRefused(t, 429, "; paused")
		assert.Empty(t, l.fetches())
		advance(time.Minute)
		assert.Equal(t, 403, l.get("/private", "").status)
	})
}

func TestRobots_FollowsFiveRedirects(t *testing.T) {
	t.Parallel()
	for redirects, want := range map[int]int{5: 403, 6: 200} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.serveFile(func(w http.ResponseWriter, req *http.Request) {
				if strings.Count(req.URL.Path, "x") <= redirects { // ".txt" has one
					http.Redirect(w, req, "x/robots.txt", http.StatusFound)
					return
				}
				_, _ = io.WriteString(w, privateRules)
			})
			l.start(l.exits("a")...)
			assert.Equal(t, want, l.get("/private", "").status)
			assert.Len(t, l.fetches(), 6)
			assert.Equal(t, redirects > 5, l.robotsFile().RulesUnknown)
		})
	}
}

func TestRobots_RedirectFollowsTheRulesOfItsTarget(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey}, {match: cdn.invalid, exits: pool-fixed, rate: 0.5}]`)
		l.redirectTo("https://cdn.invalid/robots.txt")
		exits := l.exits("a", "b", "fixed")
		exits[2].Metadata.Pool = "fixed"
		l.start(exits...)
		l.client().roundTrip("GET http://cdn.invalid/robots.txt HTTP/1.1\r\nHost: cdn.invalid\r\n\r\n")
		l.get("/private", "").assertRefused(t, 403, "line 2")
		assert.Equal(t, []time.Duration{2 * time.Second}, l.gapsBetween("cdn.invalid/robots.txt"))
		assert.Equal(t, "fixed", l.visitsTo("https://cdn.invalid/robots.txt")[0].exit)
	})
}

func TestRobots_RedirectOfAnInterceptedSiteConnectsToItsTarget(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveFile(func(w http.ResponseWriter, req *http.Request) {
			if req.Host == site {
				http.Redirect(w, req, "https://cdn.invalid/robots.txt", http.StatusMovedPermanently)
				return
			}
			_, _ = io.WriteString(w, privateRules)
		})
		exit := l.exits("a")[0]
		l.start(exit)
		l.crawler(intercepted).get("/private").assertRefused(t, 403, "line 2")

		var tunnels []string // the lab's exits lead every tunnel to one server, so the response proves nothing
		for _, req := range exit.received() {
			tunnels = append(tunnels, req.Host)
		}
		assert.Equal(t, []string{site + ":443", "cdn.invalid:443"}, tunnels)
	})
}

func TestRobots_DoesNotFollowAForbiddenRedirect(t *testing.T) {
	t.Parallel()
	for location, want := range map[string]string{
		"http://127.0.0.1/robots.txt":      "it redirects to a private address",
		"http://denied.invalid/robots.txt": "the rule for denied.invalid denies",
		"http://other.invalid/robots.txt":  "the robots.txt of shop.invalid redirects to other.invalid",
	} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.useSites(`[{match: "*", robots: obey}, {match: denied.invalid, deny: true}]`)
			l.useTokens("one: scopes: [gateway], sites: [shop.invalid]")
			l.redirectTo(location)
			l.start(l.exits("a")...)
			for range 5 {
				l.request(protocolHTTP, site, "any:secret-one").assertRefused(t, 403, want)
			}
			assert.Len(t, l.visitsTo(""), 1)
		})
	}
}

func TestRobots_BoundsTheBody(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		file   http.HandlerFunc
		status int
		text   string
	}{
		"gzip bomb": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "gzip")
			compressed := gzip.NewWriter(w)
			_, _ = io.WriteString(compressed, privateRules+strings.Repeat("\n", 8<<20)+"Allow: /private\n")
			_ = compressed.Close()
		}, 403, "line 2"},
		"endless and slow": {func(w http.ResponseWriter, _ *http.Request) {
			for range 50 {
				_, _ = io.WriteString(w, "#")
				<-time.After(time.Second)
			}
		}, 503, "did not arrive in time"},
		"cut off": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "1000")
			_, _ = io.WriteString(w, "User-agent: *\n")
		}, 503, "was cut off"},
		"unsupported encoding": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "br")
		}, 503, "Content-Encoding"},
	} {
		t.Run(name, func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.serveFile(c.file)
				l.start(l.exits("a")...)
				l.get("/private", "").assertRefused(t, c.status, c.text)
				assert.Empty(t, l.ejected())
			})
		})
	}
}

func TestRobots_VerifiesTheSite(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.certificate = func(_, _ string) (*tls.Certificate, error) { return l.publicCA.Certificate("other.invalid") }
		l.start(l.exits("a")...)
		_, got := l.relayed(site + ":443")
		got.assertRefused(t, 503, "the site's certificate is for another name")
	})
}

func TestRobots_ReachesDemandingSites(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*robotsLab){
		"no intermediate": func(l *robotsLab) { l.omitIntermediate("http://ca." + site + "/middle.der") },
		"only HTTP/2":     func(l *robotsLab) { l.requireHTTP2() },
	} {
		t.Run(name, func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.useSites(`[{match: "*", robots: obey, concurrency: 1}]`)
				l.opts.CA = nil
				l.serveRules(closedRules)
				prepare(l)
				l.start(l.exits("a")...)
				_, got := l.relayed(site + ":443")
				got.assertRefused(t, 403, "every page")
			})
		})
	}
}

func TestRobots_AppliesAnEditOfTheAgentAtOnce(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveRules(closedRules + "User-agent: ShopBot\nAllow: /\n")
		l.start(l.exits("a")...)
		assert.Equal(t, 403, l.get("/page", "User-Agent: ShopBot\r\n").status)
		l.opts.Agent = "ShopBot"
		l.reconfigure()
		assert.Equal(t, 200, l.get("/page", "").status)
		l.reconfigure()
		assert.Equal(t, 200, l.get("/page", "").status)
		assert.Len(t, l.fetches(), 2)
	})
}

func TestRobots_CountsTheFilesBytesForTheSite(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.start(l.exits("a")...)
		l.get("/private", "")
		assert.EqualValues(t, len(privateRules), l.siteView().ReceivedBytes)
	})
}

func TestCrawlDelay_SpacesAllClients(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveRules(delayRules)
		l.start(l.exits("a", "b")...)
		inside := l.crawler(intercepted)
		tunnel := l.endToEnd(false)
		for range 2 {
			l.get("/page", "")
			inside.get("/page")
			tunnel.get("/page")
		}
		gaps := l.gapsBetween("/page")
		require.Len(t, gaps, 5)
		assert.Equal(t, 2*time.Second, slices.Min(gaps))
	})
}

func TestCrawlDelay_IsNamedInThe429(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.serveRules("User-agent: *\nCrawl-delay: 100\n")
		l.start(l.exits("a")...)
		assert.Equal(t, 200, l.get("/page", "").status)
		var waiting []<-chan response
		for range 20 {
			waiting = append(waiting, l.send(protocolHTTP, ""))
		}
		for _, done := range waiting {
			got := <-done
			got.assertRefused(t, 429, "the site's robots.txt has Crawl-delay: 100")
			wait, err := time.ParseDuration(got.header.Get("Retry-After") + "s")
			require.NoError(t, err)
			assert.Equal(t, 70*time.Second, wait, "the other requests time out too, and take no turn")
			assert.Contains(t, got.header.Get("Proxy-Status"), "; delayed;")
		}
	})
}

func TestCrawlDelay_HoldsInAnOpenTunnel(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.opts.Limits.IdleTimeout = 48 * time.Hour
		l.useSites(`[]`)
		l.serveRules(delayRules)
		l.start(l.exits("a")...)
		c := l.endToEnd(false)
		c.get("/page")
		for i, event := range []func(){
			func() { l.editSites(obeyRobots) }, l.robotsCache.Clear, func() { advance(24 * time.Hour) },
		} {
			event()
			advance(5 * time.Second)
			path := fmt.Sprint("/page", i)
			c.get(path)
			c.get(path)
			assert.Equal(t, []time.Duration{2 * time.Second}, l.gapsBetween(path))
			assert.Len(t, l.fetches(), i+1)
		}
		assert.Equal(t, 1, l.requestCount(protocolConnect, "ok"))
	})
}

func TestRobots_ClosesATunnelThatWouldNowBeRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		serve func(*robotsLab)
		open  int
	}{
		"some paths":  {func(*robotsLab) {}, 1},
		"every page":  {func(l *robotsLab) { l.serveRules(closedRules) }, 0},
		"unreachable": {func(l *robotsLab) { l.serveStatus(500) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.useSites(`[]`)
				c.serve(l)
				l.start(l.exits("a")...)
				l.endToEnd(false).get("/page")
				l.editSites(obeyRobots)
				advance(3 * time.Second)
				assert.Equal(t, c.open, l.underWay())
			})
		})
	}
}

func TestRobots_LeavesTheTunnelOfAnIgnoredSiteAlone(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey}, {match: shop.invalid, robots: ignore}]`)
		l.serveRules(closedRules)
		l.start(l.exits("a")...)
		require.Equal(t, 200, l.endToEnd(false).get("/page").status)
		advance(3 * maintenanceInterval)
		assert.Equal(t, 1, l.underWay())
		assert.Empty(t, l.fetches())
	})
}

func TestRobots_ClosesATunnelThatLeavesNoTurnForItsFile(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.opts.Limits.IdleTimeout = 48 * time.Hour
		l.serveRules("User-agent: *\nCrawl-delay: 3500\n")
		l.start(l.exits("a")...)
		c := l.endToEnd(false)
		for range 28 {
			resp, err := c.Do(c.newRequest(http.MethodGet, "/page", nil))
			if err != nil {
				break
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			require.NoError(t, resp.Body.Close())
		}
		pages := l.visitsTo("/page")
		fetches := l.fetches()
		require.GreaterOrEqual(t, len(pages), 24)
		assert.Less(t, pages[len(pages)-1].at.Sub(fetches[len(fetches)-1].at), 24*time.Hour+robotsguard.MaxOverdue)
	})
}
