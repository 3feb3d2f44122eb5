//go:build tools

package crawl

import (
	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

var crawlClients = []crawler.Client{
	{
		Name: "Scrapy, Connection: close", Command: []string{crawler.SystemPython, "spider.py", "close"},
		Chains: 6, Lossless: true, Closes: true,
	},
	{Name: "Scrapy", Command: []string{crawler.SystemPython, "spider.py", "keep-alive"}, Chains: 3, Lossless: true},
	{Name: "requests", Command: []string{crawler.SystemPython, "clients.py", "requests"}, Chains: 3, Lossless: true},
	{Name: "httpx", Command: []string{crawler.SystemPython, "clients.py", "httpx"}, Chains: 3, Lossless: true},
	{Name: "undici, HTTP/1.1", Command: []string{"node", "clients.mjs", "undici-http1"}, Chains: 3, Lossless: true},
	{Name: "aiohttp", Command: []string{crawler.SystemPython, "clients.py", "aiohttp"}, Chains: 3},
	// These use HTTP/2, so all of a client's chains share one tunnel.
	{Name: "undici", Command: []string{"node", "clients.mjs", "undici"}, Chains: 3},
	{Name: "Go", Command: []string{"../gocrawl"}, Chains: 1},
	{Name: "Go, concurrent", Command: []string{"../gocrawl"}, Chains: 3},
	{Name: "Playwright", Command: []string{"node", "clients.mjs", "playwright-insecure"}, Chains: 1},
}

// trackedCrawler is a crawler with what the test has seen of its tunnels.
type trackedCrawler struct {
	*crawler.Crawler
	stepStart int // the first visit of the current step
	drained   int // reused tunnels whose exit has left the Pool
}

// startCrawlers starts every client, with the proxy in its environment as the guide does for Scrapy.
func startCrawlers(f *fleettest.Env, gateway string) (all []*trackedCrawler) {
	f.T.Helper()
	dir := crawler.Install(f)
	var env []string
	for _, name := range []string{"SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"} {
		env = append(env, name+"="+f.Path("ca.pem"))
	}
	for i, client := range crawlClients {
		c := &crawler.Crawler{Client: client, Site: crawler.StartSite(f.T)}
		// All test servers have the same certificate. Writing it again could show a running client an empty file.
		if i == 0 {
			f.Trust(c.Site.Secure)
		}
		c.Start(f.T, dir, fleettest.WithLogin(gateway, "pool-shop:any"), c.ChainURLs(), env...)
		all = append(all, &trackedCrawler{Crawler: c})
	}
	return all
}

// minPagesPerTunnel is far below what a client reaches if it keeps its tunnels until they drain.
const minPagesPerTunnel = 5

// checkCrawl logs the outcome of a finished crawler, and compares it with the site's record.
func checkCrawl(f *fleettest.Env, c *trackedCrawler) {
	f.T.Helper()
	out, visits := c.Log.String(), c.Site.Visits()
	pages, lost := len(testsite.CountBy(visits, testsite.ByPath)), crawler.LostLine.FindAllString(out, -1)
	tunnels, repeated := len(testsite.CountBy(visits, testsite.ByTunnel)), len(visits)-pages
	f.T.Logf("%s (%s): pages=%d connections=%d drained=%d lost=%d repeated=%d",
		c.Name, crawler.VersionLine.FindString(out), pages, tunnels, c.drained, len(lost), repeated)
	if len(lost) > 0 {
		f.T.Logf("%s: first %s", c.Name, lost[0])
	}

	assert.Len(f.T, crawler.DoneLine.FindAllString(out, -1), c.Chains, "%s: finished chains", c.Name)
	assert.NotContains(f.T, testsite.CountBy(visits, testsite.Visit.Exit), "127.0.0.1", "%s bypassed the Pool", c.Name)
	if !c.Closes {
		assert.Greater(f.T, pages, minPagesPerTunnel*tunnels, "%s must reuse its tunnels", c.Name)
	}
	if c.Lossless {
		assert.Empty(f.T, lost, c.Name)
		assert.Zero(f.T, repeated, "%s: pages requested twice", c.Name)
	}
}
