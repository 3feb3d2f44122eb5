package gateway

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

func (l *lab) useSites(rules string) {
	var err error
	l.opts.Sites, err = siterule.Parse(rules, nil)
	require.NoError(l.t, err)
}

// siteThat serves a plain request, unless refusal returns a status with any headers for it.
func siteThat(refusal func(exit string, req *http.Request) string) behaviour {
	return httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
		if text := refusal(u.Metadata.Name, req); text != "" {
			_, _ = fmt.Fprintf(c, "HTTP/1.1 %s\r\nConnection: close\r\n\r\n", text)
			return
		}
		serveSite(u, c, req)
	})
}

// refusesFirst is a site that refuses one request.
func refusesFirst(text string) behaviour {
	var refused atomic.Bool
	return siteThat(func(string, *http.Request) string { return map[bool]string{false: text}[refused.Swap(true)] })
}

// timed returns a response and the simulated time that it took.
func (l *lab) timed(p protocol, host, userinfo string) (response, time.Duration) {
	start := time.Now()
	return l.request(p, host, userinfo), time.Since(start)
}

func (l *lab) get(path, header string) response {
	c := l.client()
	defer c.Close()
	return c.roundTrip("GET http://" + site + path + " HTTP/1.1\r\nHost: " + site + "\r\n" + header + "\r\n")
}

func TestBackoff_PausesTheSiteForAsLongAsItAsks(t *testing.T) {
	t.Parallel()
	const anySite, date = `[{match: "*"}]`, "\r\nDate: Mon, 01 Jan 1990 00:00:00 GMT"
	for name, c := range map[string]struct {
		rules, refusal string
		pause          time.Duration
	}{
		"seconds":      {anySite, "429 \r\nRetry-After: 7", 7 * time.Second},
		"a date":       {anySite, "429 \r\nRetry-After: Mon, 01 Jan 1990 00:00:09 GMT" + date, 9 * time.Second},
		"a US zone":    {anySite, "503 \r\nRetry-After: 31-dec-1989 19:00:09 EST" + date, 9 * time.Second},
		"unknown zone": {anySite, "429 \r\nRetry-After: Monday, 01-Jan-90 01:00:09 CET" + date, time.Second},
		"repeated":     {anySite, "429 \r\nRetry-After: 7, 7", 7 * time.Second},
		"no header":    {anySite, "429 ", time.Second},
		"nonsense":     {anySite, "429 \r\nRetry-After: NaN", time.Second},
		"503":          {anySite, "503 \r\nRetry-After: 3", 3 * time.Second},
		"bare 503":     {anySite, "503 ", 0},
		"another rule": {`[{match: news.invalid}]`, "429 \r\nRetry-After: 7", 0},
		"turned off":   {`[{match: "*", backoff: none}]`, "429 \r\nRetry-After: 7", 0},
	} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				l.useSites(c.rules)
				l.start(l.upstreams(refusesFirst(c.refusal), "a", "b")...)
				refused := l.request(protocolHTTP, site, "")
				require.Equal(t, c.refusal[:3], fmt.Sprint(refused.status))
				require.NotContains(t, refused.header.Get("Proxy-Status"), "error", "it is the site's own response")
				_, took := l.timed(p, "other.invalid", "")
				require.Zero(t, took)
				next, took := l.timed(p, "www."+site, "")
				require.Equal(t, http.StatusOK, next.status)
				require.Equal(t, c.pause, took)
			})
		})
	}
}

func TestBackoff_TellsWhatRemainsAfterABoundedWait(t *testing.T) {
	t.Parallel()
	for _, backoff := range []string{"site", "exit"} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(`[{match: "*", backoff: ` + backoff + `}]`)
			a := l.upstream("a", refusesFirst("429 \r\nRetry-After: 100"))
			l.start(a)
			l.request(protocolHTTP, site, "")
			for _, want := range []struct {
				protocol
				left string
			}{{protocolHTTP, "90"}, {protocolConnect, "80"}} {
				got := l.request(want.protocol, site, "")
				got.assertRefused(t, http.StatusTooManyRequests, "fewer requests")
				require.Equal(t, want.left, got.header.Get("Retry-After"), backoff)
			}
			require.Len(t, a.received(), 1)
		})
	}
}

func TestBackoff_ExitRestsAloneAndKeepsItsStickyIDs(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", backoff: exit}]`)
		upstreams := l.upstreams(working, "a", "b")
		l.start(upstreams...)
		pinned := l.exit("session-ann")
		for _, u := range upstreams {
			if u.Metadata.Name == pinned {
				u.set(refusesFirst("429 \r\nRetry-After: 20"))
			}
		}
		require.Equal(t, http.StatusTooManyRequests, l.request(protocolHTTP, site, "session-ann").status)
		start := time.Now()
		require.NotContains(t, l.countExits(4, ""), pinned)
		require.Zero(t, time.Since(start))
		got, took := l.timed(protocolHTTP, site, "session-ann")
		require.Equal(t, pinned, got.exit)
		require.Equal(t, 20*time.Second, took)
	})
}

// The site serves five requests in any second, and refuses the next for two.
func TestBackoff_ThreeCrawlersSendNothingDuringARetryAfter(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		var mu sync.Mutex
		var served []time.Time
		var refusedAt time.Time
		refusals := 0
		l.useSites(`[{match: "*"}]`)
		l.start(l.upstreams(siteThat(func(string, *http.Request) string {
			mu.Lock()
			defer mu.Unlock()
			// Simulated time stands still while requests are in flight.
			since := time.Since(refusedAt)
			assert.True(t, since == 0 || since >= 2*time.Second, "a request %s after a 429", since)
			if n := len(served); n >= 5 && time.Since(served[n-5]) < time.Second {
				refusedAt, refusals = time.Now(), refusals+1
				return "429 \r\nRetry-After: 2"
			}
			served = append(served, time.Now())
			return ""
		}), "a", "b", "c")...)
		const workers, pages = 3 * 4, 10
		var wg sync.WaitGroup
		for range workers {
			wg.Go(func() {
				for done := 0; done < pages; { // it retries at once, ignoring Retry-After
					if l.request(protocolHTTP, site, "").status == http.StatusOK {
						done++
					}
				}
			})
		}
		wg.Wait()
		require.Len(t, served, workers*pages)
		require.LessOrEqual(t, refusals, workers+3, "after the first burst, the gateway keeps below the limit")
	})
}

func TestRateLimit_ReportHoldsOpenTunnels(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		open := l.openTunnel("")
		report := func(d time.Duration) {
			l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: "www." + site, At: time.Now(), RetryAfter: d})
		}
		report(10 * time.Second)
		start := time.Now()
		require.True(t, open.echoes())
		require.Equal(t, 10*time.Second, time.Since(start))

		report(10 * time.Minute)
		require.False(t, open.echoes(), "so that its client is told of a long pause")
		require.Less(t, time.Since(start), time.Minute)
	})
}

func TestRateLimit_LogsAPauseOnce(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		for range 3 { // as from requests that were in flight
			l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: site, At: time.Now(), RetryAfter: time.Minute})
			advance(time.Millisecond)
		}
		require.Equal(t, 1, strings.Count(l.logs.String(), "pausing at a site's request"))
		require.Contains(t, l.logs.String(), "spacing=500ms")
	})
}

func TestConcurrency_ClosesAnIdleTunnelForAnotherClient(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: shop.invalid, concurrency: 2}]`)
		l.start(l.upstream("a", working))
		first, second := l.openTunnel(""), l.openTunnel("")
		require.True(t, first.echoes() && second.echoes())
		advance(time.Minute)
		require.True(t, first.echoes() && second.echoes(), "no other request needs their place")
		_, took := l.timed(protocolConnect, "other.invalid", "")
		require.Zero(t, took)
		l.clientIP = "127.0.0.2"
		got, took := l.timed(protocolHTTP, site, "")
		require.Equal(t, http.StatusOK, got.status)
		require.Positive(t, took)
	})
}

func TestRate_ReplacesSiteRate(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useSites(`[{match: shop.invalid, rate: 2}]`)
		l.opts.Limits.SiteRate = 0.2
		l.start(l.upstream("a", working))
		for host, spacing := range map[string]time.Duration{site: time.Second / 2, "other.invalid": 5 * time.Second} {
			l.request(p, host, "")
			_, took := l.timed(p, "www."+host, "")
			require.Equal(t, spacing, took, host)
		}
	})
}

func TestRate_WaitingRequestFollowsAnEditOfItsToken(t *testing.T) {
	t.Parallel()
	for namespace, wantExit := range map[string]string{"default": "a", "other": ""} {
		eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
			l.useSites(`[{match: "*", rate: 0.08}]`) // the second turn comes between two reviews
			rewrite := l.useTokens("two: scopes: [gateway]")
			l.start(l.upstream("a", working))
			require.Equal(t, "a", l.request(p, site, tokenTwo).exit)
			waiting := l.send(p, tokenTwo)
			rewrite("two: scopes: [gateway], namespaces: [" + namespace + "]")
			assert.Equal(t, wantExit, (<-waiting).exit)
		})
	}
}

func TestRateLimit_LogsAServerErrorAsSuch(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(pausesOnServerErrors)
		l.start(l.upstream("a", refusesFirst("503 ")))
		l.get("/", "")
		require.Contains(t, l.logs.String(), "pausing after a site's server error")
	})
}
