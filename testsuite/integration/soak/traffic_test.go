//go:build tools

package soak

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
)

// steadyVisits is the number of soakVisits in each round.
const steadyVisits = 2000

// The gateway's bounded caches must be full after the first third of the soak, whose steady traffic has only 4,000
// visits. So the first round adds two kinds of cheap visits to new names.
//
//	Cache                          Entries  Filled by the steady traffic and
//	cursors, and health by site      1,000  nothing else; gateway.maxSites sets the size
//	statistics by site and exit      2,000  nothing else; gateway.maxSites sets the size
//	refusals by host and exit       10,000  forbiddenVisit, which is refused through two exits
//	robots.txt files                 4 MiB  forbiddenVisit; gateway.maxSites sets the size
//	certificates                     4,096  misdirectedVisit
//	sticky ids                         500  nothing else; gateway.sessionTimeout also ends them
//
// These bounded tables do not fill in 20 minutes. The heap's tolerance covers their growth, which is given here from
// heap profiles.
//
//	Table                                   Entries  Growth in each round
//	recent uses, for spare connections        4,096  about 95 KiB
//	limits that a tunnel has bypassed         4,000  about 55 KiB
//	traces of evicted robots.txt files       13,000  about 200 KiB at once, when the map doubles
//	exits that have failed a site            50,000  little; only requests that meet a failing exit add to it
const (
	forbiddenVisits   = 7500
	misdirectedVisits = 3750
)

const (
	visitTimeout = 15 * time.Second
	// maxFailedShare allows for the requests that are under way on an exit when it fails.
	maxFailedShare = 0.05
)

// soakVisit is one kind of visit: a new client requests a page, usually from a site that is new to the gateway.
type soakVisit struct {
	name   string
	way    string // a key of crawler.Ways
	weight int    // its share of the visits
	path   string
	status int
	post   bool // a POST follows the GET
	sticky bool // with a new sticky id
	// pool sends the visit through the Pool. Its members would resolve a name, so they get the site's address.
	pool bool
}

var soakVisits = []soakVisit{
	{name: "pages", way: "plain HTTP", weight: 24, path: "/", status: 200, post: true},
	{name: "pages", way: "CONNECT", weight: 4, path: "/", status: 200, post: true},
	{name: "pages", way: "SOCKS5", weight: 3, path: "/", status: 200},
	{name: "pages", way: "intercepted HTTP/1.1", weight: 5, path: "/", status: 200},
	{name: "pages", way: "intercepted HTTP/2", weight: 5, path: "/", status: 200},
	{name: "sticky", way: "plain HTTP", weight: 6, path: "/", status: 200, sticky: true},
	{name: "sticky", way: "intercepted HTTP/1.1", weight: 2, path: "/", status: 200, post: true, sticky: true},
	{name: "sticky", way: "intercepted HTTP/2", weight: 2, path: "/", status: 200, post: true, sticky: true},
	{name: "forbidden", way: "intercepted HTTP/2", weight: 1, path: "/forbidden", status: 403},
	{name: "rate limited", way: "plain HTTP", weight: 1, path: "/limited", status: 429},
	{name: "rate limited", way: "intercepted HTTP/1.1", weight: 1, path: "/limited", status: 429},
	{name: "disallowed", way: "intercepted HTTP/1.1", weight: 1, path: "/private", status: 403},
	{name: "abandoned", way: "CONNECT", weight: 1, path: "/unfinished", status: 200},
	{name: "abandoned", way: "intercepted HTTP/2", weight: 1, path: "/unfinished", status: 200},
	{name: "Pool", way: "plain HTTP", weight: 1, path: "/", status: 200, post: true, pool: true},
	{name: "Pool", way: "CONNECT", weight: 1, path: "/", status: 200, sticky: true, pool: true},
	{name: "Pool", way: "SOCKS5", weight: 1, path: "/", status: 200, pool: true},
	{name: "Pool", way: "intercepted HTTP/1.1", weight: 1, path: "/", status: 200, post: true, pool: true},
	{name: "Pool", way: "intercepted HTTP/2", weight: 1, path: "/", status: 200, post: true, pool: true},
}

var (
	forbiddenVisit   = soakVisit{name: "forbidden", way: "plain HTTP", path: "/forbidden", status: 403}
	misdirectedVisit = soakVisit{name: "misdirected", way: "intercepted HTTP/1.1", path: "/misdirected", status: 421}
	banningVisit     = soakVisit{name: "banning", way: "plain HTTP", path: "/banning", status: 200}
)

// soakCrawler makes visits, and counts how they end.
type soakCrawler struct {
	gateway string // host:port
	site    *testsite.Site
	token   atomic.Pointer[string]
	names   atomic.Int64 // given out so far

	mu      sync.Mutex
	tallies map[soakVisit]soakTally
}

type soakOutcome struct {
	kind soakVisit
	err  error
}

type soakTally struct {
	visits, failed int
	lastError      error
}

// newName returns a name with a registrable domain of its own. Its length is fixed, so full caches keep their size.
func (c *soakCrawler) newName() string { return fmt.Sprintf("www.site%08d.test", c.names.Add(1)) }

// crawl makes count visits, evenly spaced over soakTraffic, and waits for them. The kinds take turns by weight.
func (c *soakCrawler) crawl(ctx context.Context, count int, kinds ...soakVisit) {
	var turns []soakVisit
	for _, kind := range kinds {
		for range max(kind.weight, 1) {
			turns = append(turns, kind)
		}
	}
	source := traffic.NewSource[soakOutcome](ctx)
	source.Pace(soakTraffic/time.Duration(count), count, func(n int) soakOutcome {
		kind := turns[n%len(turns)]
		return soakOutcome{kind, c.tryVisit(ctx, kind, c.newName())}
	})
	for _, outcome := range source.Wait() {
		c.count(outcome.kind, outcome.err)
	}
}

func (c *soakCrawler) visit(ctx context.Context, kind soakVisit, name string) {
	c.count(kind, c.tryVisit(ctx, kind, name))
}

func (c *soakCrawler) count(kind soakVisit, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	tally := c.tallies[kind]
	tally.visits++
	if err != nil {
		tally.failed++
		tally.lastError = err
	}
	c.tallies[kind] = tally
}

func (c *soakCrawler) tryVisit(ctx context.Context, kind soakVisit, name string) error {
	ctx, cancel := context.WithTimeout(ctx, visitTimeout)
	defer cancel()
	w := crawler.Ways[kind.way]
	user := "provider-static"
	plain := name
	secure := name
	if kind.pool {
		user = "pool-default"
		plain = c.site.Plain.Listener.Addr().String()
		secure = c.site.Secure.Listener.Addr().String()
	}
	if w.User == "tls-intercept" {
		user += ",tls-intercept"
	}
	if kind.sticky {
		user += ",session-" + strings.Split(name, ".")[1]
	}
	page := "http://" + plain + kind.path
	if w.Secure {
		page = "https://" + secure + kind.path
	}

	transport := &http.Transport{
		Proxy: http.ProxyURL(&url.URL{Scheme: w.Scheme, User: url.UserPassword(user, *c.token.Load()), Host: c.gateway}),
		// Other suites check the certificates.
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, CurvePreferences: cheapCurves},
		Protocols:       new(http.Protocols),
		// CloseIdleConnections would miss an HTTP/2 connection whose abandoned stream has not ended yet.
		DialContext: func(_ context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err == nil {
				context.AfterFunc(ctx, func() { _ = conn.Close() })
			}
			return conn, err
		},
	}
	transport.Protocols.SetHTTP1(w.Version == "--http1.1")
	transport.Protocols.SetHTTP2(w.Version == "--http2")

	if err := kind.request(ctx, transport, http.MethodGet, page, ""); err != nil {
		return err
	}
	if kind.post {
		return kind.request(ctx, transport, http.MethodPost, page, soakPage)
	}
	return nil
}

func (v soakVisit) request(ctx context.Context, transport *http.Transport, method, page, body string) error {
	request, err := http.NewRequestWithContext(ctx, method, page, strings.NewReader(body))
	if err != nil {
		return err
	}
	if v == misdirectedVisit { // the gateway issues a certificate, and then answers by itself
		request.Host = "another.test"
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != v.status {
		return fmt.Errorf("%s %s: %s: %s", method, page, response.Status, response.Header.Get("Proxy-Status"))
	}
	if v.path == "/unfinished" {
		return nil
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// assertServed fails the test if too many visits of a kind have failed. A gateway that serves nothing leaks nothing.
func (c *soakCrawler) assertServed(t *testing.T) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, kind := range append([]soakVisit{forbiddenVisit, misdirectedVisit, banningVisit}, soakVisits...) {
		tally := c.tallies[kind]
		label := kind.name + ", " + kind.way
		t.Logf("%-36s %5d visits, %3d failed; last error: %v", label, tally.visits, tally.failed, tally.lastError)
		assert.Less(t, float64(tally.failed), maxFailedShare*float64(tally.visits), label)
	}
}
