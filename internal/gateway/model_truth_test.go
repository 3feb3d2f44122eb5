package gateway

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// The ways in which a crawler reaches the site. Those without "intercepted" or "plain" use a tunnel that is relayed.
var truthWays = []string{
	"plain", "tunnel", "tunnel, HTTP/2", "socks", "socks, HTTP/2", "socks, no TLS", "intercepted", "intercepted, HTTP/2",
}

var truthFaults = []string{
	"none", "impatient client", "wrong password", "no login", "wrong user name", "unknown pool", "untrusted certificate",
	"dead exits", "failing site", "hanging site", "cut responses", "many dead sites",
}

const (
	truthWorkers, truthPages = 6, 4 // of each worker
	// truthSpacing is the time between two requests that each limit of a truthModel asks for.
	truthSpacing = time.Second
)

// truthModel is one crawl, of which the crawler and the site keep logs of their own.
type truthModel struct {
	*tlsLab
	rand              *rand.Rand
	way, fault, limit string

	logs    sync.Mutex
	served  []servedPage  // the site's
	fetched []fetchedPage // the crawler's
}

type servedPage struct {
	path       string
	start, end time.Time
}

type fetchedPage struct {
	path   string
	status int // 0 without a whole response
}

// TestModel_StatusAgreesWithTheLogs runs each way of crawling with each fault. The seed chooses the site's limit, the
// pages and their timing.
func TestModel_StatusAgreesWithTheLogs(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs many seeded scenarios")
	}
	t.Parallel()
	limits := []string{"rate", "delay", "paths", "concurrency"}
	for i, way := range truthWays {
		for j, fault := range truthFaults {
			seed := uint64(i*len(truthFaults) + j)
			random := rand.New(rand.NewPCG(seed, 1))
			chosen := limits
			if fault != "none" {
				chosen = []string{limits[random.IntN(len(limits))]}
			}
			for _, limit := range chosen {
				t.Run(way+", "+fault+", "+limit, func(t *testing.T) {
					t.Parallel()
					simulateSockets(t, func(t *testing.T, l *tlsLab) {
						m := &truthModel{tlsLab: l, rand: rand.New(rand.NewPCG(seed, 2)), way: way, fault: fault, limit: limit}
						m.startSite()
						m.crawl()
						m.check(t)
					})
				})
			}
		}
	}
}

func (m *truthModel) startSite() {
	m.useSites(map[string]string{
		"rate":        `[{match: "*", rate: 1}]`,
		"delay":       `[{match: "*", robots: obey}]`,
		"paths":       `[{match: "*", robots: obey}]`,
		"concurrency": `[{match: "*", concurrency: 2}]`,
	}[m.limit])
	m.useTokens("crawler: scopes: [gateway]")
	m.siteHTTP2 = true
	m.siteTLS.CurvePreferences = []tls.CurveID{tls.X25519}
	m.handler = m.servePage

	// One plain server is both the site and, for an absolute URL, the exit in front of it.
	listener := m.listen()
	server := &http.Server{Handler: http.HandlerFunc(m.servePage), ReadHeaderTimeout: time.Hour}
	go server.Serve(listener) //nolint:errcheck // it ends with Close
	m.t.Cleanup(func() { _ = server.Close() })
	var fleet []*testUpstream
	for _, name := range []string{"a", "b"} {
		secure := m.tunnelsToSite(name)
		u := m.upstream(name, func(u *testUpstream, c net.Conn) { m.carry(u, c, secure, listener.Addr().String()) })
		m.setReachable(u, m.fault != "dead exits")
		fleet = append(fleet, u)
	}
	m.start(fleet...)
}

// carry is the behaviour of an exit.
func (m *truthModel) carry(u *testUpstream, c net.Conn, secure behaviour, plainAddr string) {
	buffer := make([]byte, 4096)
	n, _ := c.Read(buffer)
	head := string(buffer[:n])
	rewound := rewoundConn{c, io.MultiReader(strings.NewReader(head), c)}
	switch {
	case strings.Contains(head, "dead-"):
		squidError(http.StatusServiceUnavailable, "ERR_DNS_FAIL")(u, rewound)
		return
	case strings.Contains(head, ":443 "), strings.HasPrefix(head, http.MethodOptions), n == 0:
		secure(u, rewound)
		return
	case strings.HasPrefix(head, http.MethodConnect):
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		rewound.reader = c
	}
	to, err := m.dial(context.Background(), "tcp", plainAddr)
	if err != nil {
		return
	}
	defer to.Close()
	go func() {
		_, _ = io.Copy(to, rewound)
		_ = to.Close()
	}()
	_, _ = io.Copy(c, to)
}

func (m *truthModel) servePage(w http.ResponseWriter, req *http.Request) {
	if req.URL.Path == "/robots.txt" {
		files := map[string]string{"delay": "User-agent: *\nCrawl-delay: 1\n", "paths": privateRules}
		_, _ = io.WriteString(w, files[m.limit])
		return
	}
	page := servedPage{path: req.URL.Path, start: time.Now()}
	defer func() {
		page.end = time.Now()
		m.logs.Lock()
		defer m.logs.Unlock()
		m.served = append(m.served, page)
	}()
	thinking := 300 * time.Millisecond
	if m.fault == "hanging site" {
		thinking = time.Hour
	}
	select {
	case <-time.After(thinking):
	case <-req.Context().Done():
		return
	}
	body := strings.Repeat("page", 500)
	switch m.fault {
	case "failing site":
		w.WriteHeader(http.StatusInternalServerError)
	case "cut responses":
		w.Header().Set("Content-Length", fmt.Sprint(2*len(body)))
	}
	_, _ = io.WriteString(w, body)
}

func (m *truthModel) isRelayed() bool {
	return m.way != "plain" && !strings.HasPrefix(m.way, "intercepted")
}

func (m *truthModel) hasTLS() bool { return m.way != "plain" && m.way != "socks, no TLS" }

func (m *truthModel) newCrawler() crawler {
	scheme, user, password := "http", "provider-local", "secret-crawler"
	if strings.HasPrefix(m.way, "socks") {
		scheme = "socks5"
	}
	switch m.fault {
	case "wrong password":
		password = "wrong"
	case "wrong user name":
		user = "Pool-shop"
	case "unknown pool":
		user = "pool-unknown"
	}
	if strings.HasPrefix(m.way, "intercepted") {
		user += ",tls-intercept"
	}
	login := user + ":" + password + "@"
	if m.fault == "no login" {
		login = ""
	}
	m.clientHTTP2 = strings.HasSuffix(m.way, "HTTP/2")
	c := m.crawler(scheme + "://" + login)
	config := c.Transport.(*http.Transport).TLSClientConfig
	config.CurvePreferences = m.siteTLS.CurvePreferences
	switch {
	case m.fault == "untrusted certificate":
		config.RootCAs = x509.NewCertPool()
	case m.isRelayed():
		config.RootCAs = m.opts.SiteRoots
	}
	return c
}

func (m *truthModel) crawl() {
	c := m.newCrawler()
	patience := 2 * time.Minute
	switch m.fault {
	case "impatient client":
		patience = time.Duration(400+m.rand.IntN(2000))*time.Millisecond + time.Microsecond
	case "hanging site":
		patience = time.Duration(1+m.rand.IntN(8))*time.Second + time.Microsecond
	}
	scheme := "http://"
	if m.hasTLS() {
		scheme = "https://"
	}
	var workers sync.WaitGroup
	for worker := range truthWorkers {
		var urls []string
		for page := range truthPages {
			host := site
			if m.fault == "many dead sites" {
				host = fmt.Sprintf("dead-%d-%d.invalid", worker, page)
			}
			directory := []string{"/private", "/public", "/public"}[m.rand.IntN(3)]
			urls = append(urls, fmt.Sprintf("%s%s%s/%d", scheme, host, directory, page))
		}
		advance(time.Duration(1+m.rand.IntN(200)) * time.Millisecond)
		workers.Go(func() {
			for _, url := range urls {
				m.fetch(c, url, patience)
			}
		})
	}
	workers.Wait()
	c.CloseIdleConnections()
	advance(3 * time.Second)
}

func (m *truthModel) fetch(c crawler, url string, patience time.Duration) {
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	page := fetchedPage{path: req.URL.Path}
	if resp, err := c.Do(req); err == nil {
		if _, err := io.Copy(io.Discard, resp.Body); err == nil {
			page.status = resp.StatusCode
		}
		_ = resp.Body.Close()
	}
	m.logs.Lock()
	defer m.logs.Unlock()
	m.fetched = append(m.fetched, page)
}

// lost counts the pages that the crawler did not get, apart from those that robots.txt disallows.
func (m *truthModel) lost() (n int) {
	for _, page := range m.fetched {
		isDisallowed := m.limit == "paths" && page.status == http.StatusForbidden && isPrivate(page.path)
		if page.status != http.StatusOK && !isDisallowed {
			n++
		}
	}
	return n
}

func isPrivate(path string) bool { return strings.HasPrefix(path, "/private") }

// siteWasHarmed reports whether the site's log shows that its limit was broken.
func (m *truthModel) siteWasHarmed() bool {
	slices.SortFunc(m.served, func(a, b servedPage) int { return a.start.Compare(b.start) })
	for i, page := range m.served {
		underWay := 0
		for _, earlier := range m.served[:i] {
			if earlier.end.After(page.start) {
				underWay++
			}
		}
		isTooSoon := i > 0 && page.start.Sub(m.served[i-1].start) < truthSpacing
		isBroken := map[string]bool{
			"rate": isTooSoon, "delay": isTooSoon, "paths": isPrivate(page.path), "concurrency": underWay >= 2,
		}
		if isBroken[m.limit] {
			return true
		}
	}
	return false
}

func (m *truthModel) check(t *testing.T) {
	m.logs.Lock()
	defer m.logs.Unlock()
	now := time.Now()
	report := m.Statistics(everything)
	problems := m.problems()
	warnsOfTunnels := slices.ContainsFunc(problems, func(p v1.FleetProblem) bool {
		return strings.Contains(p.Next, "tls-intercept") && strings.Contains(p.Summary, "cannot enforce")
	})
	share := traffictext.FailureShare(report.Total, now)
	t.Logf("lost %d of %d; shown as failed: %q; problems: %+v", m.lost(), len(m.fetched), share, problems)

	if m.siteWasHarmed() {
		assert.True(t, warnsOfTunnels, "the site's limit was broken, and status does not say so")
	}
	if !m.isRelayed() {
		assert.False(t, warnsOfTunnels, "status warns of tunnels, but there were none")
	}
	if m.lost() > 0 {
		assert.NotEqual(t, "0%", share, "the crawler lost pages")
	}
	// These faults happen between the crawler and the site, and a relayed tunnel hides them.
	mayBeHidden := m.isRelayed() && slices.Contains([]string{
		"impatient client", "untrusted certificate", "failing site", "hanging site", "cut responses",
	}, m.fault)
	if keepsFailing := 2*m.lost() >= len(m.fetched); keepsFailing && !mayBeHidden {
		assert.NotEmpty(t, problems, "the crawler keeps failing, and status says that all is well")
	}
	// Beyond a concurrency, Go opens tunnels that it later gives up. The gateway cannot tell that from a timeout.
	abandonsTunnels := m.isRelayed() && m.limit == "concurrency"
	if m.fault == "none" {
		assert.Zero(t, m.lost())
	}
	if m.fault == "none" && !warnsOfTunnels && !abandonsTunnels {
		assert.Empty(t, problems)
	}
	for _, p := range problems {
		assert.NotEmpty(t, p.Cause, p.Summary)
		assert.NotEmpty(t, p.Next, p.Summary)
		assert.NotContains(t, fmt.Sprint(p), "secret-")
	}
}

// problems returns what "egressfleet status" would list.
func (l *lab) problems() []v1.FleetProblem {
	report := l.Statistics(everything)
	requests, err := l.Requests(requestlog.Query{})
	assert.NoError(l.t, err)
	return status.Of(status.Input{Now: time.Now(), Stale: true, Statistics: &report, Requests: requests.Items}).Problems
}
