package gateway

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/robots"
)

// redirectFiles sends each robots.txt through a chain of paths at another site, in which DOMAIN stands for the origin's
// host. answer serves the last of them. It returns the number of requests that the other site has had.
func (l *robotsLab) redirectFiles(chain []string, answer func(w http.ResponseWriter, url, exit string)) *atomic.Int32 {
	const other = "other.invalid"
	var requests atomic.Int32
	var redirects sync.Map
	l.useSites(`[{match: "*", robots: obey, rate: 1/s, pauseStatus: [503], banStatus: [403]}]`)
	l.opts.Limits.SiteWait = 2 * time.Minute
	l.plainSite = func(u *testUpstream, c net.Conn, req *http.Request) {
		w := &connWriter{conn: c, header: http.Header{"Connection": {"close"}}}
		defer w.WriteHeader(http.StatusOK)
		if req.Host == other {
			requests.Add(1)
		} else if req.URL.Path == robots.Path {
			from := req.RequestURI
			for _, path := range chain {
				to := "http://" + other + strings.ReplaceAll(path, "DOMAIN", req.Host)
				redirects.Store(from, to)
				from = to
			}
		}
		if to, ok := redirects.Load(req.RequestURI); ok {
			http.Redirect(w, req, to.(string), http.StatusFound)
		} else if req.Host == other {
			answer(w, req.RequestURI, u.Metadata.Name)
		}
	}
	return &requests
}

// crawlDomains requests /private at many domains at once, and expects one status.
func (l *robotsLab) crawlDomains(name string, domains, want int) {
	var crawl sync.WaitGroup
	for i := range domains {
		crawl.Go(func() {
			c := l.client()
			defer c.Close()
			host := fmt.Sprintf("%s%d.invalid", name, i)
			assert.Equal(l.t, want, c.roundTrip(plainRequest(http.MethodGet, host, "/private")).status, host)
		})
	}
	crawl.Wait()
}

func answerWithPage(status int) func(http.ResponseWriter, string, string) {
	return func(w http.ResponseWriter, _, _ string) {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, webPage)
	}
}

func TestParkedDomains_CostTheSellerOneRequestEach(t *testing.T) {
	t.Parallel()
	const domains = 10
	for _, c := range []struct {
		chain    []string
		statuses []int
		search   int // the further requests of the one fetch that looks for all
	}{
		{[]string{"/buy"}, []int{200, 403, 404, 429, 500, 503}, 0},
		{[]string{"/buy?d=DOMAIN"}, []int{200, 403, 404, 429, 500, 503}, 0},
		{[]string{"/robots.txt"}, []int{200, 403, 404, 500}, 2},
		{[]string{"/robots.txt?d=DOMAIN"}, []int{200, 403, 404, 500}, 2},
		{[]string{"/DOMAIN", "/buy/DOMAIN", "/en/buy/DOMAIN"}, []int{200, 403, 404}, 2},
		{[]string{"/robots.txt", "/buy"}, []int{200, 403, 404}, 3},
	} {
		for _, status := range c.statuses {
			t.Run(fmt.Sprint(c.chain, status), func(t *testing.T) {
				simulateRobots(t, func(t *testing.T, l *robotsLab) {
					requests := l.redirectFiles(c.chain, answerWithPage(status))
					l.start(l.exits("a", "b", "c")...)
					if status >= http.StatusTooManyRequests {
						l.crawlDomains("first", domains, http.StatusServiceUnavailable)
						require.LessOrEqual(t, int(requests.Load()), domains)
						return
					}
					l.crawlDomains("first", domains, http.StatusOK)
					require.LessOrEqual(t, int(requests.Swap(0)), domains+c.search)

					l.crawlDomains("later", domains, http.StatusOK)
					advance(5 * time.Minute)
					l.crawlDomains("later", domains, http.StatusOK)
					require.LessOrEqual(t, int(requests.Load()), domains)
				})
			})
		}
	}
}

func TestParkedDomains_CostNothingMoreForStickyIDs(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		requests := l.redirectFiles([]string{"/buy"}, answerWithPage(http.StatusOK))
		l.start(l.numberedExits(20)...)
		for i := range 8 {
			require.Equal(t, http.StatusOK, l.request(protocolHTTP, site, fmt.Sprint("session-", i)).status)
		}
		require.EqualValues(t, 1, requests.Load())
	})
}

func TestRobotsOnACDN_IsFoundBehindRedirects(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(_ *testing.T, l *robotsLab) {
		l.redirectFiles([]string{"/1/DOMAIN", "/2/DOMAIN", "/3/DOMAIN"}, func(w http.ResponseWriter, url, _ string) {
			if strings.Contains(url, "broken") {
				w.WriteHeader(http.StatusInternalServerError)
			}
			_, _ = io.WriteString(w, privateRules)
		})
		l.start(l.exits("a", "b", "c")...)
		l.crawlDomains("broken", 5, http.StatusServiceUnavailable)
		l.crawlDomains("shop", 5, http.StatusForbidden)
	})
}

func TestRobotsOnACDN_IsFoundDespiteABlockedExitAndMissingFiles(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusOK, http.StatusForbidden} {
		simulateRobots(t, func(_ *testing.T, l *robotsLab) {
			l.redirectFiles([]string{"/DOMAIN/rules.txt"}, func(w http.ResponseWriter, url, exit string) {
				if exit == "a" || strings.Contains(url, "missing") {
					answerWithPage(status)(w, url, exit)
					return
				}
				_, _ = io.WriteString(w, privateRules)
			})
			l.start(l.exits("a", "b")...)
			l.crawlDomains("missing", 5, http.StatusOK)
			l.crawlDomains("shop", 10, http.StatusForbidden)
		})
	}
}

func TestRobotsOnACDN_IsFoundBehindADeadEndOnceItsOriginIsCrawled(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(_ *testing.T, l *robotsLab) {
		l.redirectFiles([]string{"/1/DOMAIN", "/2/DOMAIN"}, func(w http.ResponseWriter, url, _ string) {
			if strings.Contains(url, "missing") {
				w.WriteHeader(http.StatusNotFound)
			}
			_, _ = io.WriteString(w, privateRules)
		})
		l.start(l.exits("a")...)
		l.crawlDomains("missing", 1, http.StatusOK)
		for range 10 {
			l.get("/page", "")
		}
		advance(time.Minute)
		l.get("/private", "").assertRefused(l.t, http.StatusForbidden, "rule=robots")
	})
}

func TestRobots_IsFoundIfOnlySomeExitsAreSentToAnotherSitesChallenge(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.refuse(func(v visit) bool { return strings.HasSuffix(v.url, "/captcha") })
		l.serveFile(func(w http.ResponseWriter, req *http.Request) {
			if w.Header().Get("X-Exit") != "c" {
				http.Redirect(w, req, "http://firewall.invalid/captcha", http.StatusFound)
				return
			}
			_, _ = io.WriteString(w, privateRules)
		})
		l.start(l.exits("a", "b", "c")...)
		l.crawler(intercepted).get("/private").assertRefused(t, http.StatusForbidden, "rule=robots")
		require.Len(t, l.visitsTo("/captcha"), 1)
	})
}
