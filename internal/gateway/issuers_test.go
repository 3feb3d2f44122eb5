package gateway

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

// issuerSite serves the intermediate certificate that a lab's site omits.
type issuerSite struct {
	fetches atomic.Int32
	// intervene, if set, may answer instead.
	intervene func(exit string, c net.Conn, req *http.Request) (answered bool)
}

func (l *tlsLab) omitIntermediate(url string) *issuerSite {
	root := certificates.Node{}.Sign(l.t, certificates.Request{Name: "root"})
	middle := root.Sign(l.t, certificates.Request{Name: "middle"})
	leaf := middle.Sign(l.t, certificates.Request{Name: site, IssuerURLs: []string{url}})
	l.opts.SiteRoots = root.Roots()
	l.certificate = func(_, _ string) (*tls.Certificate, error) { return leaf.Alone(), nil }
	s := new(issuerSite)
	l.plainSite = func(u *testUpstream, c net.Conn, req *http.Request) {
		s.fetches.Add(1)
		if s.intervene == nil || !s.intervene(u.Metadata.Name, c, req) {
			fmt.Fprintf(c, "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\n\r\n%s", middle.Raw)
		}
	}
	return s
}

func TestIssuers_IsFetchedOnceWithinTheLimitsOfItsSite(t *testing.T) {
	t.Parallel()
	for _, concurrency := range []int{1, 20} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.useSites(fmt.Sprintf(`[{match: "*", concurrency: %d}]`, concurrency))
			issuer := l.omitIntermediate("http://ca." + site + "/middle.der")
			l.start(l.exits("a", "b", "c")...)
			assert.Equal(t, map[int]int{200: 20}, l.crawler(intercepted).fetchAll(20, "/")())
			assert.EqualValues(t, 1, issuer.fetches.Load())
		})
	}
}

func TestIssuers_SharesNothingWithTheClient(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.opts.AllowPrivateTargets = target.AllowPrivate // or the exit, which is local, would be asked to filter
		l.omitIntermediate("http://ca.invalid/middle.der?a")
		a := l.exits("a")[0]
		l.start(a)
		got := l.rawTLS(site+":443", site).roundTrip("POST / HTTP/1.1\r\nHost: " + site +
			"\r\nUser-Agent: bot\r\nCookie: id=7\r\nContent-Length: 6\r\n\r\n\norder")
		assert.Equal(t, "order", got.body)
		assert.Equal(t, "http://ca.invalid/middle.der?a", a.received()[1].RequestURI)
		assert.Equal(t, http.Header{"User-Agent": {"bot"}}, a.received()[1].Header)
	})
}

func TestIssuers_ComesThroughAnotherExitIfOneFails(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.omitIntermediate("http://ca.invalid/").intervene = func(exit string, _ net.Conn, _ *http.Request) bool {
			return exit == "a"
		}
		l.start(l.exits("a", "b")...)
		assert.Equal(t, "order", l.crawler(intercepted).post("order").body)
	})
}

func TestIssuers_CarriesTheUserAgentAndAvoidsABannedExit(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.opts.UserAgent = contactUserAgent
		issuer := l.omitIntermediate("http://ca.invalid/middle.der?a b")
		issuer.intervene = func(exit string, _ net.Conn, req *http.Request) bool {
			assert.Equal(t, "b", exit)
			assert.Equal(t, contactUserAgent, req.UserAgent())
			return false
		}
		exits := l.exits("a", "b")
		l.start(exits...)
		l.ban(exits[0], "ca.invalid")
		assert.Equal(t, http.StatusOK, l.crawler(intercepted).get("/").status)
	})
}

func TestIssuers_MustBeAmongTheTokensSites(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.useTokens("one: scopes: [gateway], sites: [shop.invalid]")
		issuer := l.omitIntermediate("http://ca.invalid/middle.der")
		l.start(l.exits("a")...)
		got := l.crawler("http://tls-intercept:secret-one@").get("/")
		got.assertRefused(t, http.StatusBadGateway, "lacks an intermediate")
		assert.Zero(t, issuer.fetches.Load())
	})
}

func TestIssuers_PassesTheDestinationFilter(t *testing.T) {
	t.Parallel()
	const private = "http://localhost/middle.der"
	for url, redirects := range map[string]int{private: 0, "http://ca.invalid/": 1} {
		for _, allowed := range []bool{false, true} {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				if allowed {
					l.opts.AllowPrivateTargets = target.AllowLoopback
				}
				issuer := l.omitIntermediate(url)
				issuer.intervene = func(_ string, c net.Conn, req *http.Request) bool {
					if req.RequestURI == private {
						assert.True(t, allowed)
						return false
					}
					fmt.Fprint(c, "HTTP/1.1 302 Found\r\nLocation: "+private+"\r\n\r\n")
					return true
				}
				l.start(l.exits("a")...)
				got := l.crawler(intercepted).get("/")
				if allowed {
					assert.Equal(t, http.StatusOK, got.status)
					assert.EqualValues(t, redirects+1, issuer.fetches.Load())
				} else {
					got.assertRefused(t, http.StatusBadGateway, "lacks an intermediate")
				}
			})
		}
	}
}

func TestIssuers_ThatHangsCostsNoExit(t *testing.T) {
	t.Parallel()
	for _, start := range []string{"", "HTTP/1.1 200 OK\r\n\r\n"} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			issuer := l.omitIntermediate("http://ca.invalid/")
			issuer.intervene = func(_ string, c net.Conn, _ *http.Request) bool {
				fmt.Fprint(c, start)
				silent(nil, c)
				return true
			}
			l.start(l.exits("a", "b")...)
			c := l.crawler(intercepted)
			for range 5 {
				c.get("/").assertRefused(t, http.StatusBadGateway, "lacks an intermediate")
			}
			assert.EqualValues(t, 3, issuer.fetches.Load())
			assert.Empty(t, l.ejected())

			advance(time.Minute)
			issuer.intervene = nil
			assert.Equal(t, http.StatusOK, c.get("/").status)
		})
	}
}

// The requests that wait behind the hanging fetch must each get the whole time for their own.
func TestIssuers_ThatHangsThroughOneExitLosesNoRequestWhileTemporalIsDown(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.omitIntermediate("http://ca.invalid/").intervene = func(exit string, c net.Conn, _ *http.Request) bool {
			if exit == "a" {
				silent(nil, c)
				return true
			}
			<-time.After(100 * time.Millisecond)
			return false
		}
		l.start(l.exits("a", "b", "c", "d")...)
		state, _ := l.Current()
		l.fleet.Store(&fleetview.State{Snapshot: state.Snapshot, Stale: true, Age: time.Minute})
		var results []func() map[int]int
		for range 4 {
			results = append(results, l.crawler(intercepted).fetchAll(1, "/"))
			advance(10 * time.Millisecond)
		}
		for _, wait := range results {
			assert.Equal(t, map[int]int{200: 1}, wait())
		}
	})
}
