//go:build tools

package e2e

import (
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/websocket"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const (
	interceptedPages = 200
	// browserHome names a home directory whose NSS database has the CA. Chromium reads no file of roots.
	browserHome = "BROWSER_HOME"
)

// interceptClients keep their tunnels, and verify the gateway's certificates.
var interceptClients = []crawlClient{
	{name: "curl", command: []string{"sh", "curl.sh"}, trust: "CURL_CA_BUNDLE"},
	{name: "curl over SOCKS5", command: []string{"sh", "curl.sh"}, trust: "CURL_CA_BUNDLE", socks: true},
	{name: "requests", command: []string{systemPython, "clients.py", "requests"}, trust: "REQUESTS_CA_BUNDLE"},
	{name: "httpx", command: []string{systemPython, "clients.py", "httpx"}, trust: "SSL_CERT_FILE"},
	{name: "aiohttp", command: []string{systemPython, "clients.py", "aiohttp"}, trust: "SSL_CERT_FILE"},
	{name: "Scrapy", command: []string{systemPython, "spider.py", "verify"}, trust: "SSL_CERT_FILE"},
	{name: "Go", command: []string{"../gocrawl"}, trust: "SSL_CERT_FILE"},
	{name: "Go over SOCKS5", command: []string{"../gocrawl"}, trust: "SSL_CERT_FILE", socks: true},
	{name: "undici", command: []string{"node", "clients.mjs", "undici"}, trust: "NODE_EXTRA_CA_CERTS"},
	{name: "Playwright", command: []string{"node", "clients.mjs", "playwright"}, trust: browserHome},
}

// webSocketClient gets each page over a WebSocket of its own.
var webSocketClient = crawlClient{
	name: "WebSocket", command: []string{"node", "clients.mjs", "playwright-websocket"}, trust: browserHome,
}

// interceptFleet is a Pool of ten behind a gateway with a CA.
type interceptFleet struct {
	*siteFleet
	clients     string // their directory
	certificate string // the CA's
	browserHome string
}

func startInterceptFleet(t *testing.T, caArgs ...string) *interceptFleet {
	t.Helper()
	certificate, flags := createCA(t, caArgs...)
	// No ban may replace a member that other clients are using.
	fleet := startSiteFleetOf(t, 10, `{match: "*", banStatus: [403], retryBanned: true}`, 0,
		append(flags, "--feedback-replace-at=0", "--gateway-access-log")...)
	require.Len(t, slices.Compact(slices.Clone(fleet.exits)), 10, "distinct exits")
	f := &interceptFleet{fleet, fleet.installCrawlClients(), certificate, t.TempDir()}

	database := filepath.Join(f.browserHome, ".pki", "nssdb")
	require.NoError(t, os.MkdirAll(database, 0o700))
	runIn(t, f.Dir, "certutil", "-d", "sql:"+database, "-N", "--empty-password")
	runIn(t, f.Dir, "certutil", "-d", "sql:"+database, "-A", "-n", "egressfleet", "-t", "C,,", "-i", certificate)
	return f
}

// startCrawler starts a client that has only the proxy setting and the CA.
func (f *interceptFleet) startCrawler(t *testing.T, client crawlClient, site *crawlSite, chains ...string) *crawler {
	t.Helper()
	c, trusted := &crawler{crawlClient: client, site: site}, f.certificate
	if c.trust == browserHome {
		trusted = f.browserHome
	}
	c.chains = len(chains)
	c.start(t, f.clients, f.interceptingProxy(), chains, c.trust+"="+trusted)
	return c
}

// requireFinished waits for the end of a crawl that must lose no page.
func (c *crawler) requireFinished(t *testing.T) {
	t.Helper()
	require.NoError(t, c.Wait(), c.name)
	require.Empty(t, lostLine.FindAllString(c.Log.String(), 3), c.name)
	require.Len(t, doneLine.FindAllString(c.Log.String(), -1), c.chains, "%s: finished chains", c.name)
}

// chainPage returns the number of a page in a chain of interceptedPages.
func chainPage(v visit) (page int, ok bool) {
	page, err := strconv.Atoi(path.Base(v.path))
	return page, err == nil && page < interceptedPages
}

// serveChain serves a chain of interceptedPages, also over WebSockets, and a browser's start page.
func serveChain(w http.ResponseWriter, r *http.Request, v visit) {
	page, ok := chainPage(v)
	body := "more"
	if page == interceptedPages-1 {
		body = "last"
	}
	switch {
	case !ok:
		w.Header().Set("Content-Type", "text/html")
	case r.Header.Get("Upgrade") == "":
		_, _ = io.WriteString(w, body)
	default:
		websocket.Handler(func(socket *websocket.Conn) {
			var request string
			if websocket.Message.Receive(socket, &request) == nil && request == "page" {
				_ = websocket.Message.Send(socket, body)
			}
		}).ServeHTTP(w, r)
	}
}

// requireChainServed requires that each page of the chain was requested once through exits, and that all were used.
func requireChainServed(t *testing.T, site *crawlSite, exits []string) {
	t.Helper()
	visits := slices.DeleteFunc(slices.Clone(site.visitsSince(0)), func(v visit) bool {
		_, ok := chainPage(v)
		return !ok || !slices.Contains(exits, v.exit())
	})
	require.Equal(t, exits, exitsOf(visits, true))
	require.Len(t, countBy(visits, byPath), interceptedPages)
	require.Len(t, visits, interceptedPages, "pages were requested twice")
}

func TestIntercept_Clients(t *testing.T) {
	f := startInterceptFleet(t)
	for _, client := range append(slices.Clone(interceptClients), webSocketClient) {
		for name, run := range map[string]func(*testing.T, crawlClient){
			"uses every exit": f.usesEveryExit, "loses no page to a ban": f.losesNoPageToBan,
			"fails without the CA": f.failsWithoutCA,
		} {
			t.Run(client.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				run(t, client)
			})
		}
	}
}

func (f *interceptFleet) usesEveryExit(t *testing.T, client crawlClient) {
	site := startOwnSite(t, serveChain)
	c := f.startCrawler(t, client, site, site.secure.URL+"/chain")
	c.requireFinished(t)
	requireChainServed(t, site, f.exits)
	t.Log(versionLine.FindString(c.Log.String()))
}

func (f *interceptFleet) losesNoPageToBan(t *testing.T, client crawlClient) {
	banned, others := f.exits[0], f.exits[1:]
	site := startOwnSite(t, func(w http.ResponseWriter, r *http.Request, v visit) {
		if v.exit() == banned {
			forbid(w, r, v)
		} else {
			serveChain(w, r, v)
		}
	})
	f.startCrawler(t, client, site, site.secure.URL+"/chain").requireFinished(t)
	requireChainServed(t, site, others)
	require.Equal(t, []string{banned}, f.bannedExits(t, site))
}

func (f *interceptFleet) failsWithoutCA(t *testing.T, client crawlClient) {
	c := &crawler{crawlClient: client, site: startOwnSite(t, serveChain)}
	c.start(t, f.clients, f.interceptingProxy(), []string{c.site.secure.URL + "/chain"})
	require.Regexp(t, `verify failed|unknown authority|self-signed certificate|CERT_AUTHORITY_INVALID`, c.firstLoss(t))
	require.Zero(t, c.site.visitCount())
}

// firstLoss waits until the client loses a page, and stops it.
func (c *crawler) firstLoss(t *testing.T) string {
	t.Helper()
	fleettest.Eventually(t, func() bool { return !c.Running() || lostLine.MatchString(c.Log.String()) })
	_ = c.Stop(syscall.SIGTERM)
	return lostLine.FindString(c.Log.String())
}

func TestIntercept_ClientsAcceptNameFromConstrainedCA(t *testing.T) {
	f := startInterceptFleet(t, "--domain", "localhost")
	for _, client := range interceptClients {
		t.Run(client.name, func(t *testing.T) {
			t.Parallel()
			site := startCrawlSiteAt(t, "127.0.0.1", nil, siteCA(t).Issue(t, "127.0.0.1"))
			site.stop() // one page is enough
			chain := strings.Replace(site.secure.URL, "127.0.0.1", "localhost", 1) + "/chain"
			f.startCrawler(t, client, site, chain).requireFinished(t)
		})
	}
}

func TestIntercept_LosesNoPageWhilePoolRotatesAndShrinks(t *testing.T) {
	f := startInterceptFleet(t)
	var crawlers []*crawler
	for _, client := range interceptClients {
		ip := ownSiteAddress()
		site := startCrawlSiteAt(t, ip, nil, siteCA(t).Issue(t, ip))
		crawlers = append(crawlers, f.startCrawler(t, client, site, pageURLs(site.secure.URL+"/chains", 2)...))
	}
	requireMembersUsed := func(replicas int) {
		f.exits = f.waitSettled(replicas)
		for _, c := range crawlers {
			first := c.site.visitCount()
			c.WaitUntil(func() bool { return len(exitsOf(c.site.visitsSince(first), true)) >= replicas })
			require.Equal(t, f.exits, exitsOf(c.site.visitsSince(first), true), c.name)
		}
	}
	requireMembersUsed(10)
	old, tunnels := f.exits, f.tunnelCounts(crawlers)
	f.change(http.MethodPost, "/rotate", v1.Why{})
	requireMembersUsed(10)
	require.False(t, slices.ContainsFunc(f.exits, func(exit string) bool { return slices.Contains(old, exit) }))
	f.change(http.MethodPost, "/scale", v1.Scale{Replicas: new(2)})
	requireMembersUsed(2)
	// curl, Go, Scrapy and Chromium silently repeat a request whose tunnel closes, but need a new tunnel for that.
	assert.Equal(t, tunnels, f.tunnelCounts(crawlers), "a client had to reconnect")

	for _, c := range crawlers {
		c.WaitUntil(func() bool { return c.site.visitCount() >= interceptedPages })
		c.site.stop()
	}
	for _, c := range crawlers {
		c.requireFinished(t)
		visits := c.site.visitsSince(0)
		assert.Len(t, countBy(visits, byPath), len(visits), "%s: pages were requested twice", c.name)
		t.Logf("%s: pages=%d exits=%d", c.name, len(visits), len(exitsOf(visits, true)))
	}
}

// tunnelCounts returns how many tunnels each crawler has opened, according to the access log. It omits undici,
// which closes and reopens spare ones, and repeats no request.
func (f *interceptFleet) tunnelCounts(crawlers []*crawler) map[string]int {
	counts, log := map[string]int{}, f.gateway.Log.String()
	for _, c := range crawlers {
		target := regexp.QuoteMeta(c.site.secure.Listener.Addr().String())
		counts[c.name] = len(regexp.MustCompile(`protocol=(connect|socks5) .* target=`+target).FindAllString(log, -1))
		require.NotZero(f.T, counts[c.name], c.name)
	}
	delete(counts, "undici")
	return counts
}
