package gateway

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// endToEnd returns a client whose tunnels are not intercepted.
func (l *tlsLab) endToEnd(http2 bool) crawler {
	l.clientHTTP2 = http2
	l.clientRoots = l.opts.SiteRoots
	return l.crawler("http://crawler:x@")
}

// serveParts takes 100 ms for a page with the size in its path. A query asks for so many parts, one each second.
func serveParts(w http.ResponseWriter, req *http.Request) {
	size, _ := strconv.Atoi(req.URL.Path[1:])
	<-time.After(100 * time.Millisecond)
	_, _ = w.Write(make([]byte, size))
	parts, _ := strconv.Atoi(req.URL.RawQuery)
	for range parts - 1 {
		<-time.After(time.Second)
		if _, err := w.Write(make([]byte, size)); err != nil {
			return
		}
	}
}

// leaveFirstExit makes the gateway stop using the first of two exits.
func (l *tlsLab) leaveFirstExit(exits []*testUpstream, reason string) {
	switch reason {
	case "ban":
		l.ban(exits[0], site)
	case "age":
		l.setFleet(exits[1]) // or the rotation could bring a new tunnel back to it
	case "ejection":
		l.setReachable(exits[0], false)
		l.ejectFor(l.balancer.Candidates()[0], upstream.ErrRefused)
	}
}

// eachReasonToLeave runs test with a client that has a tunnel through the exit "a", and must leave it from now on.
// The site is serveParts.
func eachReasonToLeave(t *testing.T, http2 bool, test func(t *testing.T, l *tlsLab, c crawler, reason string)) {
	for _, reason := range []string{"ban", "ejection", "age"} {
		t.Run(fmt.Sprintf("%s, HTTP2 %t", reason, http2), func(t *testing.T) {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				l.siteHTTP2 = true
				l.handler = serveParts
				if reason == "age" {
					l.opts.Limits.MaxTunnelAge = time.Second
				}
				exits := l.exits("a", "b")
				l.start(exits...)
				c := l.endToEnd(http2)
				require.Equal(t, "a", c.get("/2000").exit)
				l.leaveFirstExit(exits, reason)
				test(t, l, c, reason)
			})
		})
	}
}

func TestLeaving_SequentialClientLosesNothing(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]func(int) int{
		"large":          func(int) int { return 100_000 },
		"empty":          func(int) int { return 0 },
		"never familiar": func(i int) int { return 5000 << i },
	} {
		t.Run(name, func(t *testing.T) {
			for _, http2 := range []bool{false, true} {
				eachReasonToLeave(t, http2, func(t *testing.T, l *tlsLab, c crawler, reason string) {
					const gap = 3 * time.Second
					for i := 0; c.get(fmt.Sprint("/", size(i))).exit == "a"; i++ {
						require.LessOrEqual(t, time.Duration(i)*gap, leaveGrace+gap)
						advance(gap)
					}
					advance(time.Second)
					assert.Equal(t, map[string]float64{"closed " + reason: 1}, l.tunnelCounts())
				})
			}
		})
	}
}

func TestLeaving_BusyHTTP2TunnelIsCutAtItsDeadline(t *testing.T) {
	t.Parallel()
	eachReasonToLeave(t, true, func(t *testing.T, l *tlsLab, c crawler, reason string) {
		sites := l.logArrivals()
		start := time.Now()
		// Requests start by the clock, so that one always follows the tunnel's last request. If each waited for an
		// earlier response instead, the tunnel would sometimes be closed without a cut.
		var workers sync.WaitGroup
		workers.Go(func() {
			for time.Since(start) < 2*leaveGrace {
				workers.Go(func() { job{method: http.MethodGet, host: site, patience: time.Minute}.fetch(c, "/310ms") })
				<-time.After(30 * time.Millisecond)
			}
		})
		advance(leaveGrace + 3*time.Second)
		before := len(sites.at(site))
		advance(time.Second / 2)
		assert.Empty(t, slices.DeleteFunc(sites.at(site)[before:], func(a *arrival) bool { return a.exit == "b" }))
		workers.Wait()
		assert.NotEmpty(t, sites.arrivals(func(a *arrival) bool { return a.exit == "b" }))
		assert.Equal(t, map[string]float64{"cut " + reason: 1}, l.tunnelCounts())
	})
}

func TestLeaving_BusyConnectionThroughAListEntryTakesNoRequestPastItsAge(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.opts.Limits.MaxTunnelAge = 5 * time.Second
		l.siteHTTP2 = true
		l.clientHTTP2 = true
		l.logArrivals()
		l.useList(logins(l.exits("a")[0], 1)...)
		l.start()
		c := l.crawler(intercepted)
		wait := c.fetchAll(1, "/20s")
		c.countExits(1)
		require.Equal(t, 1, l.siteConnections())

		advance(6 * time.Second)
		c.countExits(1)
		assert.Equal(t, 2, l.siteConnections())
		assert.Equal(t, map[int]int{200: 1}, wait())
	})
}

func TestLeaving_DownloadFinishes(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		eachReasonToLeave(t, http2, func(t *testing.T, _ *tlsLab, c crawler, _ string) {
			got := c.get("/100000?60") // more than the client's window
			assert.Equal(t, "a", got.exit)
			assert.Len(t, got.body, 60*100_000)
			advance(leaveGrace)
			assert.Equal(t, "b", c.get("/").exit)
		})
	}
}

func TestLeaving_FrozenExitIsLeftOnlyForAnother(t *testing.T) {
	t.Parallel()
	withTunnel(t, func(t *testing.T, l *lab, a *testUpstream, c *client) {
		c.send("never answered")
		l.setReachable(a, false)
		require.Empty(t, l.exit(""))
		advance(time.Minute)
		require.False(t, c.isClosed())
		l.setFleet(a, l.upstream("b", working))
		advance(leaveGrace + 2*maintenanceInterval)
		assert.True(t, c.isClosed())
	})
}

func TestConcurrency_IdleHTTP2TunnelYieldsAndABusyOneDoesNot(t *testing.T) {
	t.Parallel()
	for paths, want := range map[string]int{"/": 200, "/ / /": 200, "/ /50s": 429} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.useSites(`[{match: "*", concurrency: 1}]`)
			l.siteHTTP2 = true
			l.logArrivals()
			l.start(l.exits("a")...)
			c := l.endToEnd(true)
			c.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{SendPingTimeout: 5 * time.Second}
			var wait func() map[int]int
			for path := range strings.FieldsSeq(paths) {
				wait = c.fetchAll(1, path)
			}
			assert.Equal(t, want, l.request(protocolHTTP, site, "").status, paths)
			assert.Equal(t, map[int]int{200: 1}, wait(), paths)
		})
	}
}

func TestLeaving_OnlyAgeSparesAnEndlessHTTP2Transfer(t *testing.T) {
	t.Parallel()
	eachReasonToLeave(t, true, func(t *testing.T, _ *tlsLab, c crawler, reason string) {
		n, err := io.Copy(io.Discard, c.open(c.newRequest(http.MethodGet, "/8192?330", nil)).Body)
		assert.Greater(t, n, int64(300*8192))
		assert.Equal(t, reason == "age", err == nil)
	})
}

func TestLeaving_OverAgeHTTP2DownloadGetsFiveMinutesAfterBanOrEjection(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{"ban", "ejection"} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.siteHTTP2 = true
			l.handler = serveParts
			l.opts.Limits.MaxTunnelAge = time.Second
			exits := l.exits("a", "b")
			l.start(exits...)
			c := l.endToEnd(true)
			body := c.open(c.newRequest(http.MethodGet, "/8192?900", nil)).Body
			_, err := io.CopyN(io.Discard, body, 360*8192) // six minutes
			require.NoError(t, err)

			l.leaveFirstExit(exits, reason)
			start := time.Now()
			_, err = io.Copy(io.Discard, body)
			require.Error(t, err, reason)
			assert.WithinRange(t, time.Now(), start.Add(5*time.Minute), start.Add(5*time.Minute+15*time.Second), reason)
		})
	}
}

func TestLeaving_BriefEjectionsSpareSlowResponseInOverAgeTunnel(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.logArrivals()
		l.opts.Limits.MaxTunnelAge = time.Second
		exits := l.exits("a", "b")
		l.start(exits...)
		wait := l.endToEnd(false).fetchAll(1, "/70s")
		advance(2 * leaveGrace)
		for range 2 {
			l.leaveFirstExit(exits, "ejection")
			advance(3 * maintenanceInterval / 2)
			require.Equal(t, []string{"a"}, l.ejected())
			l.setReachable(exits[0], true)
			advance(2 * leaveGrace)
			require.Empty(t, l.ejected())
		}
		assert.Equal(t, map[int]int{200: 1}, wait())
	})
}
