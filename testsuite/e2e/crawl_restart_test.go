//go:build tools

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// stickyCrawler is a client with a token and a sticky id of its own.
type stickyCrawler struct {
	*crawler
	token       string // its name
	intercepted bool
	// opaque is set for HTTP/2 in a tunnel, of which the gateway counts only the tunnels.
	opaque bool
}

func (f *supervisedFleet) startStickyCrawlers() []stickyCrawler {
	f.T.Helper()
	client := func(name string, chains int, command ...string) *crawler {
		c := crawlClient{name: name, command: command, chains: chains, closes: command[len(command)-1] == "close"}
		return &crawler{crawlClient: c, site: startCrawlSite(f.T)}
	}
	crawlers := []stickyCrawler{
		{crawler: client("requests", 3, systemPython, "clients.py", "requests")},
		{crawler: client("requests, intercepted", 3, systemPython, "clients.py", "requests"), intercepted: true},
		{crawler: client("Scrapy", 3, systemPython, "spider.py", "keep-alive")},
		{crawler: client("Scrapy, Connection: close", 4, systemPython, "spider.py", "close")},
		{crawler: client("Playwright", 1, "node", "clients.mjs", "playwright-insecure"), opaque: true},
		{crawler: client("Playwright, intercepted", 3, "node", "clients.mjs", "playwright-insecure"), intercepted: true},
	}
	f.trust(crawlers[0].site.secure)
	f.start()
	f.starter("ca", "create")
	f.editSettings("  port: 8888", "  port: 8888\n  intercept: {certificate: ca.crt, key: ca.key, siteCA: ca.pem}",
		"applied the edited settings: gateway.intercept")
	roots := f.Write("roots.pem", f.Read("ca.pem")+f.Read("ca.crt"))
	dir := f.installCrawlClients()
	for i := range crawlers {
		c := &crawlers[i]
		c.token = fmt.Sprint("crawler", i)
		id := c.token
		if c.intercepted {
			id += ",tls-intercept"
		}
		secret, err := f.Command("starter", "token", "create", c.token, "--scope", "gateway").Output()
		require.NoError(f.T, err)
		c.start(f.T, dir, f.stickyURL(id, string(secret)), c.chainURLs(), "REQUESTS_CA_BUNDLE="+roots)
	}
	return crawlers
}

// awaitPages returns when every client has fetched some more.
func awaitPages(crawlers []stickyCrawler, pages int) {
	for _, c := range crawlers {
		enough := c.site.visitCount() + pages
		c.WaitUntil(func() bool { return c.site.visitCount() >= enough })
	}
}

func (c stickyCrawler) lost() []string { return lostLine.FindAllString(c.Log.String(), -1) }

// lostByGateway leaves out the pages that Chromium has dropped without sending them.
//
// A gateway that is replaced ends an intercepted HTTP/2 connection with GOAWAY. If Chromium reads that frame after it
// has chosen the connection for a request, and before it has opened the stream, it fails the request with ERR_FAILED
// (SpdySession::TryCreateStream). It does so with any server. A cut connection or a reset stream gives another error.
func (c stickyCrawler) lostByGateway() []string {
	if !c.intercepted {
		return c.lost()
	}
	visits := countBy(c.site.visitsSince(0), byPath)
	return slices.DeleteFunc(c.lost(), func(line string) bool {
		url := strings.Fields(line)[1]
		isDropped := strings.Contains(c.Log.String(), "failed "+url+" net::ERR_FAILED\n")
		reachedSite := visits[strings.TrimPrefix(url, c.site.secure.URL)] > 0
		return isDropped && !reachedSite
	})
}

func finish(t *testing.T, crawlers []stickyCrawler) {
	t.Helper()
	for _, c := range crawlers {
		c.site.stop()
	}
	for _, c := range crawlers {
		require.NoError(t, c.Wait(), c.name)
		visits := c.site.visitsSince(0)
		t.Logf("%s: pages=%d connections=%d lost=%d", c.name, len(visits), len(countBy(visits, byTunnel)), len(c.lost()))
		assert.Len(t, countBy(visits, visit.exit), 1, "%s: its sticky id has moved", c.name)
	}
}

func TestNeverStops_ThroughEditsRestartsAndKillsOfTemporal(t *testing.T) {
	f := newSupervisedFleet(t)
	crawlers := f.startStickyCrawlers()
	awaitPages(crawlers, 5)
	f.starter("scale", "default", "--replicas", "6", "--wait") // an id that lost its pin would now be likely to move

	rule := `{match: "*", banStatus: [403]}`
	editRule := func(next string) {
		f.editSettings(rule, next, "applied the edited settings: gateway.sites")
		rule = next
		awaitPages(crawlers, 3)
	}
	for round := range 5 {
		editRule(fmt.Sprintf(`{match: "*", rate: %d}`, 200+round))
		f.starter("restart")
		awaitPages(crawlers, 10)
		editRule(fmt.Sprintf(`{match: 127.0.0.1, concurrency: %d}`, 200+round))
		f.killTemporal()
		awaitPages(crawlers, 3)
	}

	finish(t, crawlers)
	for _, c := range crawlers {
		visits := c.site.visitsSince(0)
		assert.Empty(t, c.lostByGateway(), c.name)
		assert.Len(t, countBy(visits, byPath), len(visits), "%s: pages requested twice", c.name)
		least, most := len(visits), len(visits)
		if c.opaque {
			least = len(countBy(visits, byTunnel))
		}
		if strings.HasPrefix(c.name, "Playwright") {
			most += 10 // the start page, the icon and connections that are opened in advance
		}
		assert.EventuallyWithT(t, func(t *assert.CollectT) {
			counted := f.requestsOf(c.token)
			assert.GreaterOrEqual(t, counted, least)
			assert.LessOrEqual(t, counted, most)
		}, fleettest.Timeout, fleettest.Tick, c.name)
	}
	f.up.Interrupt()
}

func TestNeverStops_LosesOnlyRequestsInFlightToAKillOfTheWorker(t *testing.T) {
	f := newSupervisedFleet(t)
	crawlers := f.startStickyCrawlers()
	awaitPages(crawlers, 5)
	f.up.WaitUntil(func() bool {
		return strings.Count(f.Read("state/gateway/sessions.json"), "usedAt") == len(crawlers)
	})
	f.starter("scale", "default", "--replicas", "6", "--wait")
	f.expectOutput("the worker is running again", func() { f.signal(workerProgram, syscall.SIGKILL) })
	awaitPages(crawlers, 10)
	finish(t, crawlers)
	for _, c := range crawlers {
		assert.LessOrEqual(t, len(c.lost()), c.chains, "%s: %s", c.name, c.lost())
	}
}

func TestNeverStops_ReplacesWhatIsStuck(t *testing.T) {
	for name, c := range map[string]struct {
		fault  func(*supervisedFleet)
		report string
	}{
		"frozen worker":   {func(f *supervisedFleet) { f.signal(workerProgram, syscall.SIGSTOP) }, "the worker is stuck"},
		"frozen Temporal": {func(f *supervisedFleet) { f.signal(temporalProgram, syscall.SIGSTOP) }, "Temporal is stuck"},
		"SQLite error": {
			func(f *supervisedFleet) { f.Write("stuck", "") }, `Temporal is stuck (it keeps logging "interrupted (9)")`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newSupervisedFleet(t)
			f.install(temporalProgram,
				`rm -f stuck; (while kill -0 $$; do test ! -e stuck || echo "error=interrupted (9)"; sleep 1; done) &`)
			f.start()
			f.expectOutput(c.report, func() { c.fault(f) })
			f.up.WaitUntil(func() bool { return strings.Contains(f.up.Log.String(), "is running again") })
			f.starter("scale", "default", "--replicas", "3", "--wait")
			require.Contains(t, fetch(t, f.poolURL(f.Read("token")), startSite(t, false)), "hello")
		})
	}
}
