package gateway

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// bansExits refuses the named exits everything, and every exit the pages under /private.
func bansExits(names ...string) behaviour {
	return siteThat(func(exit string, req *http.Request) string {
		if strings.Contains(strings.Join(names, " "), exit) || strings.HasPrefix(req.URL.Path, "/private") {
			return "403 Forbidden"
		}
		return ""
	})
}

func (l *lab) banned(upstreams []*testUpstream) (names []string) {
	advance(time.Second)
	for _, u := range upstreams {
		if l.opts.Bans.For(site)(u.Status.EgressIP) {
			names = append(names, u.Metadata.Name)
		}
	}
	return names
}

func TestBanStatus_BansARefusedExit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", banStatus: [403]}]`)
		upstreams := l.upstreams(bansExits("a"), "a", "b", "c", "d")
		l.start(upstreams...)
		refused := 0
		for i := range 40 {
			if l.get(fmt.Sprint("/", i), "Cookie: secret\r\nUser-Agent: polite\r\n").status != http.StatusOK {
				refused++
			}
			advance(time.Millisecond)
		}
		require.Equal(t, refusalsToInvestigate, refused)
		require.Equal(t, []string{"a"}, l.banned(upstreams))
		require.False(t, l.opts.Bans.For("other.invalid")(upstreams[0].Status.EgressIP))
		own := upstreams[0].received()[refusalsToInvestigate]
		require.Equal(t, "polite", own.UserAgent())
		require.Empty(t, own.Header.Get("Cookie"))
	})
}

func TestBanStatus_PageForbiddenForEveryExitBansNone(t *testing.T) {
	t.Parallel()
	for _, retry := range []bool{false, true} {
		for name, c := range map[string]struct {
			site   behaviour
			every  int
			header string
		}{
			"in step with the rotation": {bansExits(), 3, ""},
			"with a sticky id":          {bansExits(), 1, "Proxy-Authorization: " + login{"session-ann", "x"}.basic() + "\r\n"},
			"the whole site":            {bansExits("a", "b", "c", "d"), 1000, ""},
		} {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(fmt.Sprintf(`[{match: "*", banStatus: [403], retryBanned: %t}]`, retry))
				upstreams := l.upstreams(c.site, "a", "b", "c", "d")
				l.start(upstreams...)
				for i := range 100 {
					if i%c.every == 0 {
						require.Equal(t, http.StatusForbidden, l.get(fmt.Sprint("/private/", i), c.header).status)
					}
					l.get("/", "") // other exits succeed meanwhile
					advance(time.Second)
				}
				require.Empty(t, l.banned(upstreams), "%s, retryBanned: %t", name, retry)
			})
		}
	}
}

func TestRetryBanned_LosesNoPage(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", banStatus: [403], retryBanned: true, concurrency: 1}]`)
		upstreams := l.upstreams(bansExits("a"), "a", "b", "c", "d")
		l.start(upstreams...)
		for i := range 1000 {
			got := l.get(fmt.Sprint("/", i), "")
			require.Equal(t, http.StatusOK, got.status)
			require.Contains(t, got.header.Get("Proxy-Status"), "default/"+got.exit)
		}
		require.Equal(t, []string{"a"}, l.banned(upstreams))
		require.Len(t, upstreams[0].received(), lossesToBan, "the gateway sends none of its own")
	})
}

func TestRetryBanned_PassesOnARefusalThatCannotBeRepeated(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", banStatus: [403], retryBanned: true}]`)
		a, b := l.upstream("a", bansExits("a")), l.upstream("b", working)
		l.start(a, b)
		require.Equal(t, http.StatusForbidden, l.upload(http.MethodPost, "order").status)
		require.Empty(t, b.received())
		l.setReachable(b, false)
		for range 2 { // the other exit is down, whichever is tried first
			start := time.Now()
			got := l.get("/", "")
			require.Zero(t, time.Since(start), "the request does not wait for the other exit to return")
			require.Equal(t, http.StatusForbidden, got.status)
			require.Contains(t, got.header.Get("Proxy-Status"), `next-hop="default/a"`)
		}
	})
}

// refusesIf is a site that answers 403 if refuse says so.
func refusesIf(refuse func(exit string, req *http.Request) bool) behaviour {
	return siteThat(func(exit string, req *http.Request) string {
		if refuse(exit, req) {
			return "403 Forbidden"
		}
		return ""
	})
}

func withAndWithoutRetry(t *testing.T, test func(*testing.T, *lab)) {
	for _, retry := range []bool{false, true} {
		t.Run(fmt.Sprint("retryBanned ", retry), func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(fmt.Sprintf(`[{match: "*", banStatus: [403], retryBanned: %t}]`, retry))
				test(t, l)
			})
		})
	}
}

func (l *lab) crawlPage(path string, n int) {
	for range n {
		l.get(path, "X-Client: yes\r\n")
		advance(time.Second)
	}
}

func TestBans_RandomRefusalsBanOnlyTheBannedExit(t *testing.T) {
	t.Parallel()
	for _, share := range []float64{0.3, 0.6} {
		withAndWithoutRetry(t, func(t *testing.T, l *lab) {
			random := rand.New(rand.NewPCG(1, 0))
			exits := l.upstreams(refusesIf(func(exit string, _ *http.Request) bool {
				return exit == "c" || random.Float64() < share
			}), "a", "b", "c", "d")
			l.start(exits...)
			l.crawlPage("/", 1000)
			assert.Equal(t, []string{"c"}, l.banned(exits))
		})
	}
}

func TestBans_OwnRequestsSpareExitsIfEverySecondIsRefused(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", banStatus: [403]}]`)
		var ownRequests atomic.Int32
		exits := l.upstreams(refusesIf(func(exit string, req *http.Request) bool {
			if req.Header.Get("X-Client") != "" {
				return exit == "a"
			}
			return ownRequests.Add(1)%2 == 1
		}), "a", "b")
		l.start(exits...)
		l.crawlPage("/", 8)
		assert.Positive(t, ownRequests.Load())
		assert.Empty(t, l.banned(exits))
	})
}

func TestBans_FindEachBannedExitWithinTenRequests(t *testing.T) {
	t.Parallel()
	withAndWithoutRetry(t, func(t *testing.T, l *lab) {
		exits := l.upstreams(refusesIf(func(exit string, _ *http.Request) bool { return exit != "d" }), "a", "b", "c", "d")
		l.start(exits...)
		l.crawlPage("/", 60)
		assert.Equal(t, []string{"a", "b", "c"}, l.banned(exits))
		for _, u := range exits[:3] {
			assert.LessOrEqual(t, len(u.received()), 10)
		}
	})
}

func TestBans_OwnRequestsOmitTheQueryEvenIfThePageNeedsIt(t *testing.T) {
	t.Parallel()
	withAndWithoutRetry(t, func(t *testing.T, l *lab) {
		exits := l.upstreams(refusesIf(func(exit string, req *http.Request) bool {
			assert.Equal(t, req.Header.Get("X-Client") != "", req.URL.RawQuery != "")
			lacksKey := req.URL.Path == "/api" && req.URL.RawQuery == ""
			return exit == "a" || lacksKey
		}), "a", "b")
		l.start(exits...)
		l.crawlPage("/api?key=secret", 20)
		assert.Equal(t, []string{"a"}, l.banned(exits))
	})
}

func TestBans_SpareAnExitThatIsServedInBetween(t *testing.T) {
	t.Parallel()
	withAndWithoutRetry(t, func(t *testing.T, l *lab) {
		exits := l.upstreams(working, "a", "b")
		exits[0].set(refusesIf(func(string, *http.Request) bool { return len(exits[0].received())%lossesToBan != 0 }))
		l.start(exits...)
		l.crawlPage("/", 200)
		assert.Empty(t, l.banned(exits))
	})
}

// Each case changes something while the peer takes its time over the last comparison.
func TestBans_NeedEvidenceThatStillHolds(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(l *lab, peer *testUpstream){
		"control":             func(*lab, *testUpstream) {},
		"the exit is served":  func(l *lab, _ *testUpstream) { require.Equal(l.t, "a", l.get("/open", "").exit) },
		"it is the last exit": func(l *lab, peer *testUpstream) { l.ban(peer, site) },
	} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(`[{match: "*", banStatus: [403], retryBanned: true}]`)
			exits := l.upstreams(refusesIf(func(exit string, req *http.Request) bool {
				if exit == "b" {
					<-time.After(time.Second)
				}
				return exit == "a" && req.URL.Path != "/open"
			}), "a", "b")
			l.start(exits...)
			l.crawlPage("/", 2)
			for range lossesToBan {
				l.send(protocolHTTP, "")
			}
			meanwhile(l, exits[1])
			assert.Equal(t, name == "control", slices.Contains(l.banned(exits), "a"), name)
		})
	}
}

func TestBans_SiteThatRefusesEveryExitGetsNoOwnRequests(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", banStatus: [403]}]`)
		exits := l.upstreams(bansExits("a", "b"), "a", "b")
		l.start(exits...)
		l.crawlPage("/", 100)
		assert.Equal(t, 100, len(exits[0].received())+len(exits[1].received()))
	})
}

// A client that stays on one exit does not show that the site refuses the others too.
func TestBans_SiteThatRefusesAStickyClientEverywhereIsRarelyCompared(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", banStatus: [403]}]`)
		var onlyRefused atomic.Pointer[string]
		exits := l.upstreams(refusesIf(func(exit string, _ *http.Request) bool {
			return onlyRefused.Load() == nil || *onlyRefused.Load() == exit
		}), "a", "b")
		l.start(exits...)
		crawl := func(pages int) {
			for range pages {
				l.get("/page", "Proxy-Authorization: "+login{"session-ann", "x"}.basic()+"\r\n")
				advance(time.Second)
			}
		}

		crawl(25)
		const oneInvestigation = 4
		assert.Equal(t, 25+oneInvestigation, len(exits[0].received())+len(exits[1].received()))

		sticky := "a"
		if len(exits[1].received()) > len(exits[0].received()) {
			sticky = "b"
		}
		onlyRefused.Store(&sticky)
		crawl(30)
		assert.Equal(t, []string{sticky}, l.banned(exits))
	})
}

func TestRetryBanned_ClosesTheRefusalFirstAndKeepsItsPage(t *testing.T) {
	t.Parallel()
	for length, want := range map[int]string{6: "denied", 100: ""} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(`[{match: "*", banStatus: [403], retryBanned: true}]`)
			a := l.upstream("a", httpProxy(func(u *testUpstream, c net.Conn, _ *http.Request) {
				fmt.Fprintf(c, "HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: %d\r\n\r\ndenied", length)
				silent(u, c)
			}))
			l.start(a, l.upstream("b", httpProxy(func(*testUpstream, net.Conn, *http.Request) {
				<-time.After(time.Second)
				assert.Zero(t, a.open.Load())
			})))
			got := l.get("/", "")
			assert.Equal(t, http.StatusForbidden, got.status)
			assert.Equal(t, want, got.body)
		})
	}
}
