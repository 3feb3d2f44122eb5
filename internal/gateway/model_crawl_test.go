package gateway

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

const crawlSteps = 29

// crawlModel runs clients of every kind against sites with every rule, and checks what the sites and exits see.
type crawlModel struct {
	*tlsLab
	rand     *rand.Rand
	sites    *crawledSites
	fleet    []*testUpstream
	crawlers map[string]crawler
	clients  sync.WaitGroup
	curves   []tls.CurveID // of the clients and the sites; nil for the default

	rewriteTokens   func(...string)
	temporalReturns *time.Timer // refreshes the view of the fleet
}

// TestModel_AllFeaturesTogether checks the first four invariants of the package after each random step.
func TestModel_AllFeaturesTogether(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs many seeded scenarios")
	}
	t.Parallel()
	for seed := range *modelSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				m := newCrawlModel(l, seed)
				for range crawlSteps {
					m.step()
					advance(time.Duration(m.rand.IntN(8000)) * time.Millisecond)
					m.checkHeld()
					m.checkTurns()
					m.checkLimits()
					m.checkBans()
				}
				m.clients.Wait()
				assert.Greater(t, len(m.sites.arrivals(func(a *arrival) bool { return a.host != quietSite })), 200)

				advance(2 * l.opts.Limits.IdleTimeout)
				assert.Zero(t, l.connections())
				assert.Zero(t, l.underWay())
				for _, u := range m.fleet {
					assert.Zero(t, u.open.Load())
				}
			})
		})
	}
}

func newCrawlModel(l *tlsLab, seed uint64) *crawlModel {
	m := &crawlModel{tlsLab: l, rand: rand.New(rand.NewPCG(seed, 1)), crawlers: map[string]crawler{}}
	m.sites = &crawledSites{rand: rand.New(rand.NewPCG(seed, 2)), bans: map[string]bool{}, unlucky: map[string]int{}}
	l.handler = m.sites.ServeHTTP
	l.siteHTTP2 = seed%3 == 0
	if seed%5 != 0 {
		// Handshakes take most of the model's time, and the default, post-quantum key exchange is their slowest part.
		// Some seeds keep it, because the gateway sees its larger messages in a tunnel.
		m.curves = []tls.CurveID{tls.X25519}
	}
	l.siteTLS.CurvePreferences = m.curves
	l.useSites(fmt.Sprintf(crawlRules, seed%2 == 0))
	m.rewriteTokens = l.useTokens(crawlTokens("one: scopes: [gateway]")...)
	l.opts.Limits.MaxConnectionsPerToken = crawlTokenLimit
	l.opts.Limits.SiteRate = crawlSiteRate
	l.opts.SpareConnections = seed%6 != 5
	l.opts.SparesAtList = l.opts.SpareConnections
	l.opts.Limits.MaxTunnelAge = 40 * time.Second
	l.pools.set(poolIn(v1.PoolProgressing, "slow"))
	for _, name := range []string{"a", "b", "c"} {
		m.fleet = append(m.fleet, l.exitToHandler(name))
	}
	l.start(m.fleet...)
	m.temporalReturns = time.AfterFunc(time.Minute, func() { l.setFleet(m.fleet...) })
	return m
}

// crawlTokens returns the tokens that are never edited, and others.
func crawlTokens(others ...string) []string {
	return append(others, "two: scopes: [gateway]", "probe: scopes: [gateway]")
}

func (m *crawlModel) oneOf(options ...string) string { return options[m.rand.IntN(len(options))] }

// job is a series of requests by one client, which leaves if one takes longer than its patience.
type job struct {
	way                       string // "plain", "tunnel", "socks", or "http1" or "http2" with interception
	token, user, method, host string
	patience                  time.Duration
}

func (m *crawlModel) randomJob(host string, ways ...string) job {
	j := job{
		way: m.oneOf(ways...), token: m.oneOf("one", "two"), host: host, patience: time.Minute,
		user: m.oneOf("provider-local", "provider-local", "session-ann"), method: m.oneOf("GET", "GET", "POST"),
	}
	if m.rand.IntN(3) == 0 {
		j.patience = time.Duration(100+m.rand.IntN(4000))*time.Millisecond + time.Microsecond
	}
	return j
}

func (m *crawlModel) step() {
	readable := []string{"plain", "http1", "http2"}
	limited := m.oneOf(pacedSite, defaultSite, restingSite)
	switch m.oneOf(
		"pause", "pause", "streams", "hosts", "pool", "unused", "flaky", "flaky", "ban", "outage", "stale", "token",
	) {
	case "pause":
		m.run(m.randomJob(limited, readable...), "/limit")
	case "streams":
		j := m.randomJob(bulkSite, "http2")
		m.run(j, "/")
		advance(time.Second) // so that the others share its connection
		for range 5 * crawlTokenLimit {
			m.run(j, "/2s")
		}
	case "hosts":
		for i := range 60 {
			m.run(job{"http1", "one", "session-ann", "GET", fmt.Sprint("host", i, ".invalid"), time.Minute}, "/last")
			synctest.Wait()
		}
	case "pool":
		for range 3 {
			j := m.randomJob(quietSite, "plain", "tunnel", "http1")
			j.user = "pool-slow"
			m.run(j, "/")
		}
	case "unused":
		m.leaveTunnelUnused()
		m.leaveTunnelUnused()
	case "flaky":
		m.run(m.randomJob(flakySite, readable...), slices.Repeat([]string{"/", "/", "/private"}, 30)...)
	case "ban":
		m.sites.mu.Lock()
		m.sites.bans[m.oneOf("a", "b", "c")] = true
		m.sites.mu.Unlock()
		m.run(m.randomJob(banningSite, readable...), slices.Repeat([]string{"/"}, 30)...)
	case "outage":
		u := m.fleet[m.rand.IntN(2)]
		m.setReachable(u, false)
		time.AfterFunc(10*time.Second, func() { m.setReachable(u, true) })
	case "stale":
		m.loseTemporal()
	case "token":
		m.editToken()
	}
	for range 3 {
		m.run(m.randomJob(limited, "plain", "tunnel", "socks", "http1", "http2"), m.oneOf("/", "/1500ms"), "/")
	}
}

// loseTemporal makes the view of the fleet too old to use for a moment. It then leaves the view stale but usable
// during the next steps.
func (m *crawlModel) loseTemporal() {
	state, _ := m.Current()
	setAge := func(age time.Duration) {
		m.lab.fleet.Store(&fleetview.State{Snapshot: state.Snapshot, Stale: true, Age: age})
		m.pools.notify()
	}
	m.temporalReturns.Reset(time.Minute)
	setAge(m.opts.Limits.MaxStale + time.Second)
	assert.Equal(m.t, http.StatusServiceUnavailable, m.probe(), "a view past maxStale is used")
	advance(3 * time.Second)
	setAge(time.Minute)
}

// editToken takes every exit from a token while it has requests under way, and then restores the token.
func (m *crawlModel) editToken() {
	const reloadTime = 3 * time.Second
	for _, way := range []string{"plain", "tunnel", "http2", "http2"} {
		m.run(job{way, "one", "provider-local", "GET", bulkSite, time.Minute}, "/20s")
	}
	advance(time.Second)
	m.rewriteTokens(crawlTokens(m.oneOf("renamed: scopes: [gateway]", "one: scopes: [gateway], namespaces: [other]"))...)
	advance(reloadTime)
	underWay := m.sites.arrivals(func(a *arrival) bool { return a.token == "one" && a.end.IsZero() })
	assert.Empty(m.t, underWay, "a token still uses an exit that it has lost")
	m.rewriteTokens(crawlTokens("one: scopes: [gateway]")...)
	advance(reloadTime)
}

// probe requests the quiet site with a token that has no other traffic.
func (m *crawlModel) probe() (status int) {
	j := job{"plain", "probe", "provider-local", "GET", quietSite, 15 * time.Second}
	return j.fetch(m.crawlerFor(j), "/")
}

func (m *crawlModel) crawlerFor(j job) crawler {
	scheme, user := "http", j.user
	if j.way == "socks" {
		scheme = "socks5"
	}
	intercepts := j.way == "http1" || j.way == "http2"
	if intercepts {
		user += ",tls-intercept"
	}
	proxy := fmt.Sprintf("%s://%s:secret-%s@", scheme, user, j.token)
	c, ok := m.crawlers[j.way+proxy]
	if !ok {
		m.clientHTTP2 = j.way == "http2"
		c = m.crawler(proxy)
		c.Transport.(*http.Transport).TLSClientConfig.CurvePreferences = m.curves
		if !intercepts {
			c.Transport.(*http.Transport).TLSClientConfig.RootCAs = m.opts.SiteRoots
			c.Transport.(*http.Transport).IdleConnTimeout = 10 * time.Second
		}
		m.crawlers[j.way+proxy] = c
	}
	return c
}

// run starts a job. Its requests may fail, since it is the sites and exits that are checked.
func (m *crawlModel) run(j job, paths ...string) {
	c := m.crawlerFor(j)
	m.clients.Go(func() {
		for _, path := range paths {
			j.fetch(c, path)
		}
	})
}

func (j job) fetch(c crawler, path string) (status int) {
	leaves := time.Now().Add(j.patience)
	ctx, cancel := context.WithDeadline(c.t.Context(), leaves)
	defer cancel()
	scheme, body := "https://", ""
	if j.way == "plain" {
		scheme = "http://"
	}
	if j.method == http.MethodPost {
		body = "order"
	}
	req, _ := http.NewRequestWithContext(ctx, j.method, scheme+j.host+path+"?key=secret", strings.NewReader(body))
	req.Header.Set("X-Token", j.token)
	req.Header.Set("X-Leaves", leaves.Format(time.RFC3339Nano))
	req.Close = path == "/last"
	resp, err := c.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

// leaveTunnelUnused opens a tunnel in advance, as browsers do, and completes the TLS handshake.
func (m *crawlModel) leaveTunnelUnused() {
	c := m.client()
	c.send("CONNECT " + quietSite + ":443 HTTP/1.1\r\nProxy-Authorization: " +
		login{"x", "secret-two"}.basic() + "\r\n\r\n")
	resp, err := http.ReadResponse(c.reader, &http.Request{Method: http.MethodHead})
	if err == nil && resp.StatusCode == http.StatusOK {
		_ = tls.Client(c.Conn, &tls.Config{RootCAs: m.opts.SiteRoots, ServerName: quietSite}).Handshake()
	}
}

// checkHeld requires a token's requests and connections to stay within its limit, however it sends them.
func (m *crawlModel) checkHeld() {
	for _, token := range []string{"one", "two"} {
		slow := m.sites.arrivals(func(a *arrival) bool { return a.token == token && !a.end.Equal(a.start) })
		assert.Less(m.t, peak(slow), 2*crawlTokenLimit, "rule 1: requests of one token")
	}
	for _, u := range m.fleet {
		assert.Less(m.t, int(u.open.Load()), 2*2*crawlTokenLimit, "rule 1: connections at one exit")
	}
}

// checkTurns requires that unused tunnels and requests that wait for a Pool do not block their site, and that no
// site gets a request from a client that has left.
func (m *crawlModel) checkTurns() {
	assert.Equal(m.t, http.StatusOK, m.probe(), "rule 2: unused turns block a site")
	late := m.sites.arrivals(func(a *arrival) bool { return a.token != "" && a.start.After(a.clientLeaves) })
	assert.Empty(m.t, late, "rule 2: sent after the client had left")
}

func (m *crawlModel) checkLimits() {
	assert.LessOrEqual(m.t, peak(m.sites.at(pacedSite)), 2, "rule 3: concurrency")
	for host, perSecond := range map[string]float64{
		pacedSite: 2, defaultSite: crawlSiteRate, restingSite: crawlSiteRate, flakySite: 100, banningSite: 20,
	} {
		var previous time.Time
		pausedUntil := map[string]time.Time{}
		for _, a := range m.sites.at(host) {
			assert.GreaterOrEqual(m.t, a.start.Sub(previous).Seconds(), 1/perSecond, "rule 3: rate of %s", host)
			previous = a.start
			scope := ""
			if host == restingSite {
				scope = a.exit
			}
			assert.False(m.t, a.start.Before(pausedUntil[scope]), "rule 3: pause of %s", host)
			if a.status == http.StatusTooManyRequests {
				pausedUntil[scope] = a.start.Add(crawlPause)
			}
		}
	}
}

func (m *crawlModel) checkBans() {
	left := 0
	for _, u := range m.fleet {
		assert.False(m.t, m.opts.Bans.For(flakySite)(u.Status.EgressIP), "rule 4: banned for random refusals")
		if m.opts.Bans.For(banningSite)(u.Status.EgressIP) {
			assert.True(m.t, m.sites.bans[u.Metadata.Name], "rule 4: banned although it is served")
		} else {
			left++
		}
	}
	assert.Positive(m.t, left, "rule 4: the last exit is banned")
	leaks := m.sites.arrivals(func(a *arrival) bool { return a.token == "" && a.query != "" })
	assert.Empty(m.t, leaks, "rule 4: a client's query is repeated")
}
