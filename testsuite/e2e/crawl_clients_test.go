//go:build tools

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/integration/snippets"
)

// crawlClient is a program in testdata/crawl that uses one HTTP library with its default settings,
// except that it never retries.
//
// Its last arguments are URLs, called chains. It follows them concurrently, requesting CHAIN/0,
// CHAIN/1 and so on until a page reads "last". It prints "version VERSION", "lost URL REASON" for
// each page that does not arrive whole, and "done" at the end of each chain. Playwright also prints
// "failed URL ERROR" with Chromium's own error.
type crawlClient struct {
	name    string
	command []string
	chains  int
	// lossless clients fail the test if they lose a page. The others' losses are only logged.
	lossless bool
	// closes is set for a client that opens a connection for each page. It also crawls plain HTTP.
	closes bool
	// trust is the environment variable with which the client alone trusts a gateway's CA.
	trust string
	socks bool // it uses SOCKS5
}

// systemPython sees Debian's packages, unlike other Pythons on PATH.
const systemPython = "/usr/bin/python3"

var crawlClients = []crawlClient{
	{
		name: "Scrapy, Connection: close", command: []string{systemPython, "spider.py", "close"},
		chains: 6, lossless: true, closes: true,
	},
	{name: "Scrapy", command: []string{systemPython, "spider.py", "keep-alive"}, chains: 3, lossless: true},
	{name: "requests", command: []string{systemPython, "clients.py", "requests"}, chains: 3, lossless: true},
	{name: "httpx", command: []string{systemPython, "clients.py", "httpx"}, chains: 3, lossless: true},
	{name: "undici", command: []string{"node", "clients.mjs", "undici"}, chains: 3, lossless: true},
	{name: "aiohttp", command: []string{systemPython, "clients.py", "aiohttp"}, chains: 3},
	// These use HTTP/2, so all of a client's chains share one tunnel.
	{name: "Go", command: []string{"../gocrawl"}, chains: 1},
	{name: "Go, concurrent", command: []string{"../gocrawl"}, chains: 3},
	{name: "Playwright", command: []string{"node", "clients.mjs", "playwright-insecure"}, chains: 1},
}

// crawler is a running client with a site of its own.
type crawler struct {
	crawlClient
	*fleettest.Process
	site *crawlSite

	stepStart int // the first visit of the current step
	drained   int // reused tunnels whose exit has left the Pool
}

// startCrawlers starts every client, with the proxy in its environment as the guide does for Scrapy.
func (f *fixture) startCrawlers(gateway string) (all []*crawler) {
	f.T.Helper()
	dir := f.installCrawlClients()
	var env []string
	for _, name := range []string{"SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"} {
		env = append(env, name+"="+f.Path("ca.pem"))
	}
	for i, client := range crawlClients {
		c := &crawler{crawlClient: client, site: startCrawlSite(f.T)}
		// All test servers have the same certificate. Writing it again could show a running client an empty file.
		if i == 0 {
			f.trust(c.site.secure)
		}
		c.start(f.T, dir, withLogin(gateway, "pool-shop:any"), c.chainURLs(), env...)
		all = append(all, c)
	}
	return all
}

// installCrawlClients returns the directory in which the clients run.
func (f *fixture) installCrawlClients() string {
	f.T.Helper()
	dir := f.Path("crawl")
	require.NoError(f.T, os.CopyFS(dir, os.DirFS("testdata/crawl")))
	require.NoError(f.T, fleettest.Build(f.T.Context(), f.Dir, "./testsuite/e2e/testdata/crawl/gocrawl"))
	require.NoError(f.T, snippets.InstallNodeModules(f.T.Context(), dir))
	return dir
}

func (c *crawler) start(t testing.TB, dir, proxy string, chains []string, env ...string) {
	t.Helper()
	chromium, err := exec.LookPath("chromium")
	require.NoError(t, err)
	if c.socks {
		proxy = strings.Replace(proxy, "http", "socks5h", 1)
	}
	cmd := exec.Command(c.command[0], slices.Concat(c.command[1:], chains)...)
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = append([]string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "CHROMIUM_PATH=" + chromium,
		"http_proxy=" + proxy, "https_proxy=" + proxy,
	}, env...)
	c.Process = fleettest.Start(t, cmd)
}

func (c *crawler) chainURLs() (urls []string) {
	for n := range c.chains {
		server := c.site.secure
		if c.closes && n%2 == 0 {
			server = c.site.plain
		}
		urls = append(urls, fmt.Sprintf("%s/chain%d", server.URL, n))
	}
	return urls
}

var (
	versionLine = regexp.MustCompile(`(?m)^version (.*)$`)
	doneLine    = regexp.MustCompile(`(?m)^done$`)
	lostLine    = regexp.MustCompile(`(?m)^lost .*$`)
)

// minPagesPerTunnel is far below what a client reaches if it keeps its tunnels until they drain.
const minPagesPerTunnel = 5

// checkCrawl logs the outcome of a finished crawler, and compares it with the site's record.
func (f *fixture) checkCrawl(c *crawler) {
	f.T.Helper()
	out, visits := c.Log.String(), c.site.visitsSince(0)
	pages, lost := len(countBy(visits, byPath)), lostLine.FindAllString(out, -1)
	tunnels, repeated := len(countBy(visits, byTunnel)), len(visits)-pages
	f.T.Logf("%s (%s): pages=%d connections=%d drained=%d lost=%d repeated=%d",
		c.name, versionLine.FindString(out), pages, tunnels, c.drained, len(lost), repeated)
	if len(lost) > 0 {
		f.T.Logf("%s: first %s", c.name, lost[0])
	}

	assert.Len(f.T, doneLine.FindAllString(out, -1), c.chains, "%s: finished chains", c.name)
	assert.NotContains(f.T, countBy(visits, visit.exit), "127.0.0.1", "%s bypassed the Pool", c.name)
	if !c.closes {
		assert.Greater(f.T, pages, minPagesPerTunnel*tunnels, "%s must reuse its tunnels", c.name)
	}
	if c.lossless {
		assert.Empty(f.T, lost, c.name)
		assert.Zero(f.T, repeated, "%s: pages requested twice", c.name)
	}
}
