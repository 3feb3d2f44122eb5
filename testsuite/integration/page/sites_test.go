//go:build tools

package page

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
)

// longSite has the 253 characters that DNS allows.
var longSite = "images.regional-catalogue.shop." + strings.Repeat(longName("site")+".", 3) + longName("site")[:30]

func prices(currency string, instance, perTB float64) *v1.ProviderPrices {
	return &v1.ProviderPrices{
		Currency: currency, Other: v1.InstancePrice{Instance: &instance, Address: new(0.0), TrafficPerTB: &perTB},
	}
}

var crawlPrices = price.ByProvider{"gcp-eu": prices("USD", 7, 110), "kvm-rack1": prices("", 0, 0)}

const pausedSite = "news.example"

// recordedGateway serves a simulated crawl, during which pausedSite has asked for a pause.
type recordedGateway struct {
	// reports were taken at the end of the crawl, by the selected site or proxy.
	reports     map[string]v1.Statistics
	requests    *requestlog.Log
	pausedUntil time.Time
	unpaused    atomic.Bool
}

func (g *recordedGateway) Statistics(q sitestats.Query) v1.Statistics {
	report := g.reports[q.Site+q.Proxy]
	report.Sites = slices.Clone(report.Sites)
	for i := range report.Sites {
		site := &report.Sites[i]
		if g.unpaused.Load() {
			site.PausedUntil = time.Time{}
		}
		if site.Name == pausedSite {
			site.RateLimit = 2
		}
		if q.Site != "" {
			site.ExitStates = g.exitStates()
		}
	}
	return report
}

func (g *recordedGateway) exitStates() []v1.ExitState {
	states := []v1.ExitState{
		{Name: "34.76.10.9", Proxy: "crawl/exit-006", Reason: "unhealthy", Message: "it fails its probes"},
	}
	for _, exit := range crawlExits {
		state := v1.ExitState{Name: exit.ID, Proxy: exit.Proxy}
		if exit.ID == "34.76.10.8" {
			state.Reason = "banned"
			state.Message = "the site refused it"
			state.Until = g.pausedUntil.Add(time.Hour)
		}
		states = append(states, state)
	}
	return states
}

func (*recordedGateway) CountReport(*access.Grant, string, string, v1.ReportKind) {}

func (g *recordedGateway) Requests(q requestlog.Query) (v1.GatewayRequestList, error) {
	return g.requests.List(q)
}

func (g *recordedGateway) Unpause(host string) v1.Unpaused {
	g.unpaused.Store(true)
	return v1.Unpaused{Site: host, PausedUntil: g.pausedUntil}
}

const crawlSteps = 300

// fakeStatistics simulates a crawl that has just ended.
func fakeStatistics(t *testing.T) *recordedGateway {
	t.Helper()
	now := time.Now()
	g := &recordedGateway{
		reports: map[string]v1.Statistics{}, requests: requestlog.New(), pausedUntil: now.Add(10 * time.Minute),
	}
	synctest.Test(t, func(*testing.T) {
		<-time.After(time.Until(now.Add(-crawlSteps * sitestats.Step))) // moves the fake clock to the present
		table := sitestats.New()
		for step := range crawlSteps {
			if step > 0 {
				<-time.After(sitestats.Step)
			}
			crawl(table, step)
		}
		paused := map[string]time.Time{pausedSite: g.pausedUntil}
		for _, site := range []string{"", "shop.example", pausedSite, longSite} {
			g.reports[site] = table.Report(sitestats.Query{Site: site, Limit: 50, Paused: paused, Price: crawlPrices.Traffic})
		}
		for _, exit := range crawlExits[:4] {
			g.reports[exit.Proxy] = table.Report(sitestats.Query{Proxy: exit.Proxy, Limit: 50, Price: crawlPrices.Traffic})
		}
	})
	for i, exit := range crawlExits {
		g.requests.Add(&requestlog.Entry{
			At: now, Token: "prices", Host: []string{"shop.example", longSite}[i%2], Status: 200,
			Served: v1.Attempt{Exit: exit.ID, Proxy: exit.Proxy}, Duration: 120 * time.Millisecond,
		})
	}
	g.requests.Add(&requestlog.Entry{
		At: now, Token: longName("token"), Host: "maps.example", Status: 502, Failed: true, Error: "every exit failed",
		Failures: []v1.Attempt{{Exit: crawlExits[3].ID, Error: "connection refused"}}, Wait: time.Second,
	})
	return g
}

var crawlExits = []sitestats.Exit{
	{ID: "34.76.10.4", Proxy: "crawl/exit-001", Provider: "gcp-eu"},
	{ID: "34.76.10.8", Proxy: "crawl/exit-005", Provider: "gcp-eu"},
	{ID: "34.76.10.5", Proxy: "crawl/exit-002", Provider: "kvm-rack1"},
	{ID: "2001:db8:85a3:8d3:1319:8a2e:370:7348", Proxy: "default/exit-007", Provider: "gcp-eu"},
	{ID: "static-3f9a1c07b2e4"},
}

// crawl adds one step of traffic. One site starts to refuse an exit, and one limits the rate for a while.
func crawl(table *sitestats.Table, step int) {
	sites := []string{"shop.example", "news.example", "maps.example", longSite, "docs.example", "jobs.example"}
	for i, site := range sites {
		for n := range (40 + step/4 + step*step*7%50 + step/30%3*12) / (i + 1) {
			exit := n % (4 + i%3/2)
			s := sitestats.Sample{
				Token: []string{"prices", "search"}[i%2], Site: site, Exit: crawlExits[exit], Outcome: sitestats.OK,
				Latency: time.Duration(90+i*70+n*n%400) * time.Millisecond, Sent: 2_000, Received: 900_000 / int64(i+1),
				Status: 200,
			}
			switch failure := fmt.Sprint(site, " ", exit); {
			case failure == "shop.example 1" && step > crawlSteps-13:
				s.Outcome = sitestats.Denied
				s.Status = 403
			case site == pausedSite && step > crawlSteps-3 && n%3 == 0:
				s.Outcome = sitestats.RateLimited
				s.Status = 429
			case failure == longSite+" 3" && step == crawlSteps-2:
				s.Outcome = sitestats.SiteError
				s.Status = 503
			}
			table.Add(s)
		}
	}
}

func TestSites_LeadFromFleetToFailingExit(t *testing.T) {
	w := open(t, browser.Options{Width: 1200, Height: 900})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 8), nil)+"/")
	require.Equal(t, 5, eval[int](t, w, "document.querySelectorAll('#sites tbody tr').length"))
	require.Regexp(t, `(?s)^shop.example.*denied.*began \d+ min ago.*At exit 34.76.10.8, \d+% failed.*403\s*:\s*\d+.* USD`,
		eval[string](t, w, "document.querySelector('#sites tbody tr:nth-child(2)').innerText"))
	press(t, w, "#sites th a[href='/sites?site=shop.example']", kb.Enter)
	waitText(t, w, "h1", "shop.example")
	require.Regexp(t, `(?s)^34.76.10.8.*crawl/exit-005.*banned.*1 h left.*denied`,
		eval[string](t, w, "document.querySelector('#Exit-traffic tbody tr').innerText"))
	require.Positive(t, eval[float64](t, w, "document.querySelector('#Exit-traffic path.bad').getBBox().height"))
	require.Empty(t, w.ConsoleErrors())
}

func TestProblems_LeadThePageAndUnpause(t *testing.T) {
	for name, noScripts := range map[string]bool{"scripts": false, "no scripts": true} {
		t.Run(name, func(t *testing.T) {
			w := open(t, browser.Options{Width: 1280, Height: 900, NoScripts: noScripts})
			visit(t, w, serve(t, newFakeFleet(time.Now(), 15).withPools(), nil)+"/")
			waitText(t, w, "#headline", "unhealthy")
			require.Less(t, eval[float64](t, w, "document.querySelector('#problems').getBoundingClientRect().bottom"), 900.0)
			press(t, w, "#problems .unpause button", kb.Enter)
			waitText(t, w, ".notice", "The pause is lifted")
			require.Zero(t, eval[int](t, w, "document.querySelectorAll('.unpause').length"))
		})
	}
}

func TestProblems_StayUnfoldedDuringARefresh(t *testing.T) {
	f := newFakeFleet(time.Now(), 15).withPools()
	w := open(t, browser.Options{})
	visit(t, w, serve(t, f, nil)+"/")
	press(t, w, "#more-problems summary", kb.Enter)
	_, err := f.changePool("crawl", "shop", func(p *v1.Pool) { p.Status.UpdatedReplicas = 1 })
	require.NoError(t, err)
	waitText(t, w, "#pools", "1 of 4 updated")
	require.True(t, eval[bool](t, w, "document.querySelector('#more-problems').open"))
}

func TestRequests_FilterAndRefresh(t *testing.T) {
	w := open(t, browser.Options{})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 8), nil)+"/sites?site=shop.example")
	press(t, w, "a[href='/requests?site=shop.example']", kb.Enter)
	waitText(t, w, "#count", "3 shown")
	press(t, w, "#site", kb.Backspace)
	press(t, w, "#failed", " "+kb.Enter)
	waitText(t, w, "#count", "1 shown")
	waitText(t, w, "#requests", "connection refused")
	eval[string](t, w, "document.querySelector('#count').innerText = 'outdated'")
	waitText(t, w, "#count", "1 shown")
	require.Empty(t, w.ConsoleErrors())
}

func TestSites_ShowEveryColumnWithoutScrolling(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 15).withPools(), nil)
	for _, o := range []browser.Options{
		{Width: 1200, Height: 900},
		{Width: 1200, Height: 900, Dark: true},
		{Width: 390, Height: 844},
		{Width: 390, Height: 844, Dark: true},
	} {
		w := open(t, o)
		for page, path := range map[string]string{
			"fleet": "/", "sites": "/sites", "site": "/sites?site=shop.example", "long-site": "/sites?site=" + longSite,
		} {
			visit(t, w, address+path)
			name := fmt.Sprintf("traffic-%s-%d-%s", page, o.Width, map[bool]string{false: "light", true: "dark"}[o.Dark])
			require.NoError(t, w.Screenshot(screenshotDir, name, true))
			require.Zero(t, eval[float64](t, w, "Math.max(...[...document.querySelectorAll('.scroll:has(.traffic)')]"+
				".map(e => e.scrollWidth - e.clientWidth))"), name)
		}
	}
}

func TestCharts_ShowTheValueOfTheHoveredBar(t *testing.T) {
	w := open(t, browser.Options{})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 8), nil)+"/sites")
	const shown = "[...document.querySelectorAll('.values text')].filter(e => e.checkVisibility()).length"
	require.Zero(t, eval[int](t, w, shown), "the values of 30 bars would overlap")
	require.NoError(t, w.Click(".values g:nth-child(9) rect"))
	require.NoError(t, w.WaitFor(shown+" === 1"))
	require.NoError(t, w.Screenshot(screenshotDir, "chart-value", false))
}

func TestCharts_HaveTimesOfDayOnTheirAxes(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 8), nil)
	w := open(t, browser.Options{})
	for _, path := range []string{"/", "/sites", "/sites?site=shop.example"} {
		visit(t, w, address+path)
		require.Regexp(t, `(?s)^(\w+ \d+, )?\d\d:\d\d\s.*\d\d:\d\d UTC$`,
			eval[string](t, w, "document.querySelector('.axis').innerText"), path)
	}
}

func TestTraffic_HasNoLinkToAReplacedMember(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 2), nil) // the crawl also went through exit-005 and exit-007
	w := open(t, browser.Options{Width: 1280, Height: 900})
	const statusesOfLinks = "[...document.querySelectorAll('a[href^=\"/proxies/\"]')].map(a => {" +
		"const r = new XMLHttpRequest(); r.open('GET', a.href, false); r.send(); return r.status })"
	for _, path := range []string{"/requests", "/sites?site=shop.example", "/sites"} {
		visit(t, w, address+path)
		require.Equal(t, []int{http.StatusOK}, slices.Compact(eval[[]int](t, w, statusesOfLinks)), path)
	}
	waitText(t, w, "#Exit-traffic", "crawl/exit-005")
	require.NoError(t, w.Screenshot(screenshotDir, "sites-replaced", true))
}

func TestRequests_SayThatTheListBeginsAtTheRestart(t *testing.T) {
	w := open(t, browser.Options{Width: 1280, Height: 500})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 2), nil, withoutTraffic)+"/requests?failed=true")
	require.Regexp(t, `begins at the gateway's latest start \((now|\d+ s ago)\)`, pageText(t, w))
	press(t, w, "a[href='/requests']:not([aria-current])", kb.Enter)
	waitText(t, w, ".empty", "No request since the gateway started")
	require.NoError(t, w.Screenshot(screenshotDir, "requests-restarted", false))
}
