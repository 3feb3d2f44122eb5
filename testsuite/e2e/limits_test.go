//go:build tools

package e2e

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// limitsLab runs gateways whose only exit is Squid.
type limitsLab struct {
	*fixture
	squid *squidExit
	flags []string // of every gateway
}

// limitedGateway is a process that can be started again on the same ports.
type limitedGateway struct {
	*fleettest.Process
	lab     *limitsLab
	address string
	api     fleettest.API
	args    []string
}

func newLimitsLab(t *testing.T, f *fixture) *limitsLab {
	t.Helper()
	l := &limitsLab{fixture: f, squid: startSquid(t)}
	_, l.flags = createCA(t)
	tokens := fmt.Sprintf("tokens:\n- {name: shop, sha256: %x, scopes: [gateway, read]}\n",
		sha256.Sum256([]byte(crawlToken)))
	l.flags = append(l.flags, "--role=gateway", "--gateway-allow-private-targets", "--metrics-port=0",
		"--config", f.Path("gateway.yaml"),
		"--api-tokens-file", f.Write("tokens.yaml", tokens),
		"--gateway-upstreams-file", f.Write("list.txt", l.squid.url))
	return l
}

// configure writes the section "gateway" of the file that all gateways read.
func (l *limitsLab) configure(format string, args ...any) {
	l.Write("gateway.yaml", "gateway: {"+fmt.Sprintf(format, args...)+"}\n")
}

func (l *limitsLab) prepare(args ...string) *limitedGateway {
	port := fleettest.Port(l.T)
	g := &limitedGateway{lab: l, address: fmt.Sprint("127.0.0.1:", port)}
	g.api = fleettest.NewAPI(l.T, fleettest.LocalURL(port))
	g.api.Token = crawlToken
	g.args = slices.Concat(l.flags, args, []string{fmt.Sprint("--gateway-port=", port)})
	return g
}

func (l *limitsLab) prepareWithDisk() *limitedGateway {
	return l.prepare("--gateway-state-dir", l.T.TempDir())
}

func (g *limitedGateway) start() *limitedGateway {
	g.Process = fleettest.Start(g.lab.T, g.lab.Command("worker", g.args...))
	g.WaitUntil(func() bool { return strings.Contains(g.Log.String(), "egressfleet is up") })
	return g
}

// startPeers starts gateways that list each other.
func startPeers(gateways ...*limitedGateway) {
	var addresses []string
	for _, g := range gateways {
		addresses = append(addresses, g.address)
	}
	for _, g := range gateways {
		g.args = append(g.args, "--gateway-peers", strings.Join(addresses, ","))
		g.start()
	}
}

func (g *limitedGateway) proxy(scheme, user string) string {
	return scheme + "://" + user + ":" + crawlToken + "@" + g.address
}

func (g *limitedGateway) budget() v1.Budget {
	var s v1.Statistics
	require.True(g.lab.T, g.api.GetJSON("/v1/sites", &s))
	require.Len(g.lab.T, s.Budgets, 1)
	return s.Budgets[0]
}

// curl returns the heads of the responses, and discards their bodies.
func curl(t *testing.T, proxy string, args ...string) (string, error) {
	t.Helper()
	args = append([]string{"--silent", "--show-error", "--insecure", "--dump-header", "-", "--proxy", proxy}, args...)
	cmd := exec.CommandContext(t.Context(), "curl", append(args, "--output", "/dev/null")...)
	cmd.Env = []string{}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// way is one of the ways in which a request can pass through a gateway.
type way struct {
	scheme, user string
	secure       bool
	version      string // a flag of curl
}

var ways = map[string]way{
	"plain HTTP":           {"http", "any", false, "--http1.1"},
	"CONNECT":              {"http", "any", true, "--http1.1"},
	"SOCKS5":               {"socks5h", "any", true, "--http2"},
	"intercepted HTTP/1.1": {"http", "tls-intercept", true, "--http1.1"},
	"intercepted HTTP/2":   {"http", "tls-intercept", true, "--http2"},
}

func (w way) base(site *nginxSite) string {
	if w.secure {
		return site.secure
	}
	return site.plain
}

func (w way) get(t *testing.T, g *limitedGateway, site *nginxSite, path string) (string, error) {
	t.Helper()
	return curl(t, g.proxy(w.scheme, w.user), w.version, w.base(site)+path)
}

// requireRefused requires that curl is told of a rule. SOCKS5 has only a code for that.
func (w way) requireRefused(t *testing.T, g *limitedGateway, site *nginxSite, rule v1.Rule) {
	t.Helper()
	out, _ := w.get(t, g, site, "/pages/refused")
	if w.scheme == "socks5h" {
		require.Regexp(t, `SOCKS5 connection .* \(2\)`, out)
		return
	}
	require.Contains(t, out, " 403 ")
	require.Contains(t, out, "; rule="+string(rule)+";")
}

func TestLimits_TwoScrapysThroughTwoGatewaysKeepOneCrawlDelay(t *testing.T) {
	t.Parallel()
	const pages, delay = 6, time.Second
	for _, name := range []string{"plain HTTP", "CONNECT", "intercepted HTTP/1.1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := ways[name]
			site := startNginx(t, "User-agent: *\nDisallow: /\n\nUser-agent: shopbot\nCrawl-delay: 1\nDisallow: /private/\n")
			l := newLimitsLab(t, newFixtureWithoutTemporal(t))
			l.configure(`identity: {agent: ShopBot}, sites: [{match: "*", robots: obey, banStatus: [403]}]`)
			gateways := []*limitedGateway{l.prepare(), l.prepare()}
			startPeers(gateways...)

			disallowed := pages
			if name == "CONNECT" { // which hides the paths
				disallowed = 0
			}
			var spiders []spider
			for i, python := range []string{systemPython, condaPython} {
				urls := pageURLs(fmt.Sprint(w.base(site), "/private/", i), disallowed)
				urls = append(urls, pageURLs(fmt.Sprint(w.base(site), "/pages/", i), pages)...)
				spiders = append(spiders, startSpider(t, python, withMiddleware(gateways[i].proxy(w.scheme, w.user)), urls...))
			}
			for _, s := range spiders {
				statuses := map[int]int{}
				for _, page := range s.pages() {
					statuses[page.Status]++
				}
				require.Equal(t, pages, statuses[http.StatusOK])
				require.Equal(t, disallowed, statuses[http.StatusForbidden])
				require.NotContains(t, s.Log.String(), "retry/count")
			}

			require.Empty(t, site.logged("/private/"))
			files := site.logged("/robots.txt")
			require.Len(t, files, len(gateways))
			visits := site.logged("/pages/")
			require.Len(t, visits, len(spiders)*pages)
			requireSpaced(t, files[0].at, visits, delay)
		})
	}
}

// requireSpaced requires that requests were sent one at a time, from start on. A busy machine can delay one request
// on its way until the next has caught up, so the gaps are checked only as a whole.
func requireSpaced(t *testing.T, start time.Time, visits []loggedRequest, delay time.Duration) {
	t.Helper()
	var gaps []time.Duration
	for i, v := range visits {
		require.False(t, v.at.Before(start.Add(time.Duration(i)*delay)), "request %d came early", i)
		if i > 0 {
			gaps = append(gaps, v.at.Sub(visits[i-1].at))
		}
	}
	slices.Sort(gaps)
	t.Logf("gaps in nginx's log: %v", gaps)
	require.Greater(t, gaps[len(gaps)/4], delay/2, "requests came in pairs")
}

func TestLimits_ScrapyLosesNoPageToADelayThatOutlastsItsWait(t *testing.T) {
	t.Parallel()
	const pages = 8
	for _, name := range []string{"plain HTTP", "CONNECT", "intercepted HTTP/1.1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := ways[name]
			site := startNginx(t, "User-agent: *\nCrawl-delay: 1\n")
			l := newLimitsLab(t, newFixtureWithoutTemporal(t))
			l.configure(`siteWait: 1s, sites: [{match: "*", robots: obey}]`)
			g := l.prepare().start()
			settings := withMiddleware(g.proxy(w.scheme, w.user)).with("RETRY_ENABLED", false)
			startSpider(t, systemPython, settings, pageURLs(w.base(site)+"/pages", pages)...).requireServed(pages)
			visits := site.logged("/pages/")
			require.Len(t, visits, pages)
			requireSpaced(t, site.logged("/robots.txt")[0].at, visits, time.Second)
		})
	}
}

func TestLimits_DeniedSiteLogsNothing(t *testing.T) {
	t.Parallel()
	site := startNginx(t, "")
	l := newLimitsLab(t, newFixtureWithoutTemporal(t))
	l.configure(`sites: [{match: "*", robots: obey, banStatus: [403]}, {match: %s, deny: true}]`, site.ip)
	g := l.prepare().start()
	for _, w := range ways {
		w.requireRefused(t, g, site, v1.RuleDeny)
	}
	for _, python := range scrapyPythons {
		for _, user := range []string{"any", "tls-intercept"} {
			settings := withMiddleware(g.proxy("http", user)).with("RETRY_HTTP_CODES", []int{http.StatusForbidden})
			s := startSpider(t, python, settings, site.plain+"/pages/0", site.secure+"/pages/1")
			pages := s.pages()
			require.Len(t, pages, 2)
			for _, page := range pages {
				require.Equal(t, http.StatusForbidden, page.Status)
				require.Contains(t, page.Body, site.ip)
			}
			require.Contains(t, s.Log.String(), "'egressfleet/refused/deny': 2")
			require.NotContains(t, s.Log.String(), "retry/count")
			require.Len(t, s.warnings(), 1)
		}
	}
	require.Empty(t, site.logged(""))
	received, _ := l.squid.carried()
	require.Zero(t, received)
}

func TestLimits_NewDenyEndsADownload(t *testing.T) {
	t.Parallel()
	for name, w := range ways {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			site := startNginx(t, "")
			l := newLimitsLab(t, newFixtureWithoutTemporal(t))
			l.configure("")
			g := l.prepare().start()
			ended := make(chan error, 1)
			go func() {
				_, err := curl(t, g.proxy(w.scheme, w.user), w.version, "--limit-rate", "10M", w.base(site)+"/endless")
				ended <- err
			}()
			g.WaitUntil(func() bool {
				var s v1.Statistics
				return g.api.GetJSON("/v1/sites", &s) && s.Total.ReceivedBytes > largeBody/64
			})
			l.configure(`sites: [{match: %s, deny: true}]`, site.ip)
			g.WaitUntil(func() bool { return len(ended) > 0 })
			require.Error(t, <-ended)
		})
	}
}

func TestLimits_CountIsWithinTwoPercentOfSquids(t *testing.T) {
	t.Parallel()
	for name, w := range ways {
		for _, path := range []string{"/small?[1-50]", "/large"} {
			t.Run(name+path, func(t *testing.T) {
				t.Parallel()
				site := startNginx(t, "")
				l := newLimitsLab(t, newFixtureWithoutTemporal(t))
				l.configure("budgets: [{provider: static, bytes: 1TB, per: month}]")
				g := l.prepareWithDisk().start()
				out, err := w.get(t, g, site, path)
				require.NoError(t, err, out)

				// Squid logs a tunnel when it closes, and the gateway keeps those of intercepted requests open.
				require.NoError(t, g.Stop(syscall.SIGTERM))
				counted := g.start().budget().UsedBytes
				var received, sent int64
				g.WaitUntil(func() bool {
					received, sent = l.squid.carried()
					return sent > 50*smallBody && received+sent >= counted*98/100
				})
				t.Logf("counted %d; Squid received %d and sent %d", counted, received, sent)
				require.InEpsilon(t, received+sent, counted, 0.02)
			})
		}
	}
}

func TestLimits_TwoGatewaysStopDownloadsAtOneBudget(t *testing.T) {
	t.Parallel()
	const limit, perSecond = 200_000_000, 10 << 20
	for name, w := range ways {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			site := startNginx(t, "")
			l := newLimitsLab(t, newFixtureWithoutTemporal(t))
			l.configure("budgets: [{token: shop, bytes: 200MB, per: month}]")
			gateways := []*limitedGateway{l.prepareWithDisk(), l.prepareWithDisk()}
			startPeers(gateways...)
			ended := make(chan error, len(gateways))
			for _, g := range gateways {
				go func() {
					rate := fmt.Sprint(perSecond)
					_, err := curl(t, g.proxy(w.scheme, w.user), w.version, "--limit-rate", rate, w.base(site)+"/endless")
					ended <- err
				}()
			}
			for _, g := range gateways {
				g.WaitUntil(func() bool { return len(ended) > 0 })
				require.Error(t, <-ended)
			}
			used := gateways[0].budget().UsedBytes
			t.Logf("overshoot: %.1f seconds of traffic", float64(used-limit)/perSecond/2)
			require.GreaterOrEqual(t, used, int64(limit))
			require.Less(t, used, int64(2*limit), "each gateway has spent the whole budget")
			for _, g := range gateways {
				w.requireRefused(t, g, site, v1.RuleBudget)
			}

			l.configure("budgets: [{token: shop, bytes: 1GB, per: month}]")
			for _, g := range gateways {
				g.WaitUntil(func() bool { return g.budget().State == v1.BudgetOK })
				require.GreaterOrEqual(t, g.budget().UsedBytes, used)
				out, err := w.get(t, g, site, "/small")
				require.NoError(t, err, out)
				require.NotContains(t, out, " 403 ")
			}
		})
	}
}

// No worker runs, so the record does not depend on one.
func TestLimits_GatewayWithoutDiskKeepsUsageInTemporal(t *testing.T) {
	t.Parallel()
	site := startNginx(t, "")
	l := newLimitsLab(t, newFixture(t))
	l.StartWorker() // which prepares the namespace
	require.NoError(t, l.Worker.Stop(syscall.SIGTERM))
	l.configure("budgets: [{provider: static, bytes: 60MB, per: month}]")
	w := ways["CONNECT"]
	g := l.prepare("--installation=e2e").start()
	_, _ = w.get(t, g, site, "/large") // which may be cut
	g.WaitUntil(func() bool { return g.budget().State == v1.BudgetSpent })
	require.NoError(t, g.Stop(syscall.SIGTERM))

	g.start()
	w.requireRefused(t, g, site, v1.RuleBudget)
	require.Equal(t, v1.BudgetSpent, g.budget().State)
	require.Empty(t, site.logged("/pages/"))
}
