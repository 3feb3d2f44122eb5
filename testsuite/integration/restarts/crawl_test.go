//go:build tools

package restarts

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// stickyCrawler is a client with a token and a sticky id of its own.
type stickyCrawler struct {
	*crawler.Crawler
	token       string // its name
	intercepted bool
	// connectsTwice is set for Chromium in a relayed tunnel. It opens a second one after it has ignored a certificate,
	// and the gateway counts the first as a request.
	connectsTwice bool
}

func startStickyCrawlers(f *fleettest.Supervised) []stickyCrawler {
	f.T.Helper()
	client := func(name string, chains int, command ...string) *crawler.Crawler {
		c := crawler.Client{Name: name, Command: command, Chains: chains, Closes: command[len(command)-1] == "close"}
		return &crawler.Crawler{Client: c, Site: crawler.StartSite(f.T)}
	}
	crawlers := []stickyCrawler{
		{Crawler: client("requests", 3, crawler.SystemPython, "clients.py", "requests")},
		{Crawler: client("requests, intercepted", 3, crawler.SystemPython, "clients.py", "requests"), intercepted: true},
		{Crawler: client("Scrapy", 3, crawler.SystemPython, "spider.py", "keep-alive")},
		{Crawler: client("Scrapy, Connection: close", 4, crawler.SystemPython, "spider.py", "close")},
		{Crawler: client("Playwright", 1, "node", "clients.mjs", "playwright-insecure"), connectsTwice: true},
		{Crawler: client("Playwright, intercepted", 3, "node", "clients.mjs", "playwright-insecure"), intercepted: true},
	}
	f.Trust(crawlers[0].Site.Secure)
	f.Start()
	f.CLI("ca", "create")
	f.EditSettings("  port: 8888", "  port: 8888\n  intercept: {certificate: ca.crt, key: ca.key, siteCA: ca.pem}",
		"applied the edited settings: gateway.intercept")
	roots := f.Write("roots.pem", f.Read("ca.pem")+f.Read("ca.crt"))
	dir := crawler.Install(f.Env)
	for i := range crawlers {
		c := &crawlers[i]
		c.token = fmt.Sprint("crawler", i)
		id := c.token
		if c.intercepted {
			id += ",tls-intercept"
		}
		secret, err := f.Command("egressfleet", "token", "create", c.token, "--scope", "gateway").Output()
		require.NoError(f.T, err)
		c.Start(f.T, dir, f.StickyURL(id, string(secret)), c.ChainURLs(), "REQUESTS_CA_BUNDLE="+roots)
	}
	return crawlers
}

// awaitPages returns when every client has fetched some more.
func awaitPages(crawlers []stickyCrawler, pages int) {
	for _, c := range crawlers {
		enough := c.Site.VisitCount() + pages
		c.WaitUntil(func() bool { return c.Site.VisitCount() >= enough })
	}
}

func (c stickyCrawler) lost() []string { return crawler.LostLine.FindAllString(c.Log.String(), -1) }

// lostByGateway leaves out the pages that Chromium has dropped without sending them.
//
// A gateway that is replaced ends an intercepted HTTP/2 connection with GOAWAY. If Chromium reads that frame after it
// has chosen the connection for a request, and before it has opened the stream, it fails the request with ERR_FAILED
// (SpdySession::TryCreateStream). It does so with any server. A cut connection or a reset stream gives another error.
func (c stickyCrawler) lostByGateway() []string {
	if !c.intercepted {
		return c.lost()
	}
	visits := testsite.CountBy(c.Site.Visits(), testsite.ByPath)
	return slices.DeleteFunc(c.lost(), func(line string) bool {
		url := strings.Fields(line)[1]
		isDropped := strings.Contains(c.Log.String(), "failed "+url+" net::ERR_FAILED\n")
		reachedSite := visits[strings.TrimPrefix(url, c.Site.Secure.URL)] > 0
		return isDropped && !reachedSite
	})
}

func finish(t *testing.T, crawlers []stickyCrawler) {
	t.Helper()
	for _, c := range crawlers {
		c.Site.EndChains()
	}
	for _, c := range crawlers {
		require.NoError(t, c.Wait(), c.Name)
		visits := c.Site.Visits()
		connections := len(testsite.CountBy(visits, testsite.ByTunnel))
		t.Logf("%s: pages=%d connections=%d lost=%d", c.Name, len(visits), connections, len(c.lost()))
		assert.Len(t, testsite.CountBy(visits, testsite.Visit.Exit), 1, "%s: its sticky id has moved", c.Name)
	}
}

func TestNeverStops_ThroughEditsRestartsAndKillsOfTemporal(t *testing.T) {
	f := fleettest.NewSupervised(t)
	crawlers := startStickyCrawlers(f)
	awaitPages(crawlers, 5)
	f.CLI("scale", "default", "--replicas", "6", "--wait") // an id that lost its pin would now be likely to move

	rule := fleettest.UnpacedRule
	editRule := func(next string) {
		f.EditSettings(rule, next, "applied the edited settings: gateway.sites")
		rule = next
		awaitPages(crawlers, 3)
	}
	for round := range 5 {
		editRule(fmt.Sprintf(`{match: "*", robots: ignore, rate: %d}`, 200+round))
		f.CLI("restart")
		awaitPages(crawlers, 10)
		editRule(fmt.Sprintf(`{match: 127.0.0.1, %s, concurrency: %d}`, fleettest.Unpaced, 200+round))
		f.KillTemporal()
		awaitPages(crawlers, 3)
	}

	finish(t, crawlers)
	for _, c := range crawlers {
		visits := c.Site.Visits()
		assert.Empty(t, c.lostByGateway(), c.Name)
		assert.Len(t, testsite.CountBy(visits, testsite.ByPath), len(visits), "%s: pages requested twice", c.Name)
		least, most := len(visits), len(visits)
		if c.connectsTwice {
			most += len(testsite.CountBy(visits, testsite.ByTunnel))
		}
		if strings.HasPrefix(c.Name, "Playwright") {
			most += 10 // the start page, the icon and connections that are opened in advance
		}
		assert.EventuallyWithT(t, func(t *assert.CollectT) {
			counted := f.RequestsOf(c.token)
			assert.GreaterOrEqual(t, counted, least)
			assert.LessOrEqual(t, counted, most)
		}, fleettest.Timeout, fleettest.Tick, c.Name)
	}
	f.Up.Interrupt()
}

func TestNeverStops_LosesOnlyRequestsInFlightToAKillOfTheWorker(t *testing.T) {
	f := fleettest.NewSupervised(t)
	crawlers := startStickyCrawlers(f)
	awaitPages(crawlers, 5)
	f.Up.WaitUntil(func() bool {
		return strings.Count(f.Read("state/gateway/sessions.json"), "usedAt") == len(crawlers)
	})
	f.CLI("scale", "default", "--replicas", "6", "--wait")
	f.ExpectOutput("the worker is running again", func() { f.Signal(fleettest.WorkerProgram, syscall.SIGKILL) })
	awaitPages(crawlers, 10)
	finish(t, crawlers)
	for _, c := range crawlers {
		assert.LessOrEqual(t, len(c.lost()), c.Chains, "%s: %s", c.Name, c.lost())
	}
}

func TestNeverStops_ReplacesWhatIsStuck(t *testing.T) {
	for name, c := range map[string]struct {
		fault  func(*fleettest.Supervised)
		report string
	}{
		"frozen worker": {
			func(f *fleettest.Supervised) { f.Signal(fleettest.WorkerProgram, syscall.SIGSTOP) }, "the worker is stuck",
		},
		"frozen Temporal": {
			func(f *fleettest.Supervised) { f.Signal(fleettest.TemporalProgram, syscall.SIGSTOP) }, "Temporal is stuck",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := fleettest.NewSupervised(t)
			f.Start()
			f.ExpectOutput(c.report, func() { c.fault(f) })
			f.Up.WaitUntil(func() bool { return strings.Contains(f.Up.Log.String(), "is running again") })
			f.CLIAfterRestart("scale", "default", "--replicas", "3", "--wait")
			require.Contains(t, fleettest.FetchSite(t, f.PoolURL(f.Read("token")), testsite.Hello(t).Plain), "hello")
		})
	}
}
