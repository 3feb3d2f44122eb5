package page_test

import (
	"html"
	"io"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/page"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

type view interface{ Write(w io.Writer) error }

func htmlOf(t *testing.T, v view) string {
	t.Helper()
	var out strings.Builder
	require.NoError(t, v.Write(&out))
	return out.String()
}

var tag = regexp.MustCompile(`<[^>]*>`)

// textOf returns a page's words, separated by single spaces.
func textOf(t *testing.T, v view) string {
	t.Helper()
	return strings.Join(strings.Fields(html.UnescapeString(tag.ReplaceAllString(htmlOf(t, v), " "))), " ")
}

var pauseProblem = v1.FleetProblem{
	Severity: v1.SeverityCritical, Kind: v1.ProblemSitePaused, Site: "shop.test", Summary: "<i>shop.test is paused",
	Cause: `it said "<i>later"`, Next: `wait, or run "egressfleet unpause <i>shop.test" now`,
}

func pausedSite() v1.Statistics {
	traffic := v1.Traffic{
		Name: "shop.test", Requests: 950, Statuses: map[string]int64{"200": 900, "401": 50},
		Failures: map[string]int64{"denied": 3, "exitError": 4},
	}
	return v1.Statistics{
		Since: now.Add(-time.Hour), Total: traffic, SiteCount: 1,
		Sites: []v1.SiteTraffic{{
			Traffic: traffic, PausedUntil: now.Add(9 * time.Minute), Rate: 0.5, RateLimit: 2,
			Exits: []v1.Traffic{
				{Name: "192.0.2.9", Requests: 19}, {Name: "192.0.2.1", Requests: 11}, {Name: "192.0.2.2", Requests: 12},
			},
			ExitStates: []v1.ExitState{
				{Name: "192.0.2.1", Proxy: "default/a"},
				{Name: "192.0.2.1", Proxy: "default/same-nat"},
				{Proxy: "default/new", Reason: "starting"},
				{Name: "192.0.2.2", Proxy: "default/b", Reason: "banned", Message: "<i>refused", Until: now.Add(time.Hour)},
			},
		}},
		Gateways: []v1.Gateway{{Name: "one:8888"}, {Name: "two:8888", Error: "<i>timeout"}},
	}
}

func sitePage(viewer page.Viewer, s v1.Statistics) page.Sites {
	query := url.Values{"site": {"www.shop.test"}}
	return page.NewSites(page.SitesInput{Viewer: viewer, Now: now, Statistics: s, Query: query, Limit: 50})
}

func TestProblems_ComeFirstAndFold(t *testing.T) {
	t.Parallel()
	in := page.FleetInput{Traffic: pausedSite(), ProblemsChecked: true, Problems: []v1.FleetProblem{
		pauseProblem, {Pool: "crawl/shop"}, {Pool: "crawl/shop", Proxy: "crawl/a"}, {}, {Summary: "the fifth"},
	}}
	body := htmlOf(t, overview(in))
	require.Regexp(t, `(?s)id="problems".*href="/sites\?site=shop.test".*href="/pools/crawl/shop".*`+
		`href="/proxies/crawl/a".*<summary>1 more</summary>.*the fifth.*</details>.*id="traffic"`, body)
	require.Contains(t, body, "wait, or run <code>egressfleet unpause &lt;i&gt;shop.test</code> now")
	require.Contains(t, body, "it said &#34;&lt;i&gt;later&#34;")
	require.NotRegexp(t, "<i>|All is well", body)

	require.Contains(t, textOf(t, overview(page.FleetInput{ProblemsChecked: true})), "All is well")
	require.NotContains(t, textOf(t, overview(page.FleetInput{})), "All is well", "nothing was checked")
}

func TestUnpause_IsOfferedOnlyToThoseWhoMayUseIt(t *testing.T) {
	t.Parallel()
	for viewer, offered := range map[page.Viewer]bool{
		{MayWrite: true}: true, {}: false, {MayWrite: true, Restricted: true}: false,
	} {
		for name, v := range map[string]view{
			"problem": overview(page.FleetInput{
				Viewer: viewer, ProblemsChecked: true, Problems: []v1.FleetProblem{pauseProblem},
			}),
			"row":  overview(page.FleetInput{Viewer: viewer, Traffic: pausedSite()}),
			"site": sitePage(viewer, pausedSite()),
		} {
			require.Equal(t, offered, strings.Contains(htmlOf(t, v), `action="/sites/unpause"`), "%s %+v", name, viewer)
		}
	}
}

func TestSites_ShowPauseRateAndStatuses(t *testing.T) {
	t.Parallel()
	for _, v := range []view{overview(page.FleetInput{Traffic: pausedSite()}), sitePage(page.Viewer{}, pausedSite())} {
		text := textOf(t, v)
		for _, want := range []string{
			"9 min left", "0.5/s of 2/s", "200 : 900 401 : 50", "Requests 950 7 failed", "two:8888",
		} {
			require.Contains(t, text, want)
		}
		require.NotContains(t, text, "one:8888")
		require.NotContains(t, htmlOf(t, v), "<i>")
	}
}

func TestSite_ListsEveryExitOnce(t *testing.T) {
	t.Parallel()
	site := sitePage(page.Viewer{}, pausedSite())
	require.Regexp(t, `2 of 4 in use .* 192.0.2.2 default/b banned 1 h left <i>refused idle – 12 .* `+
		`no address default/new starting idle – 0 .* 192.0.2.1 default/a in use idle – 11 .* `+
		`192.0.2.1 default/same-nat in use idle – 0 .* 192.0.2.9 gone idle – 19 `, textOf(t, site))
	require.Contains(t, htmlOf(t, site), `href="/requests?site=shop.test"`)
}

func TestCharts_CoverTheHistory(t *testing.T) {
	t.Parallel()
	const step = 5 * time.Minute
	for _, c := range []struct {
		age        time.Duration // of the first point
		from, peak string
		bars       string
	}{
		{10 * time.Minute, "02:50", "40 in 5 min", "M0 50v-13h8v13zM20 50v-50h8v50z"},
		{2 * time.Hour, "01:00", "40 in 5 min", "M0 50v-13h8v13zM240 50v-50h8v50z"},
		{23 * time.Hour, "Jan 1, 04:00", "40 in 20 min", "M0 50v-13h8v13zM690 50v-50h8v50z"},
		{30 * time.Hour, "Jan 1, 03:00", "40 in 20 min", "M0 50v-13h8v13zM720 50v-50h8v50z"},
	} {
		s := pausedSite()
		s.History = v1.TrafficHistory{StepSeconds: int(step.Seconds()), Points: []v1.TrafficPoint{
			{At: now.Add(-c.age).Truncate(step), Requests: 10},
			{At: now.Truncate(step), Requests: 30},
			{At: now.Add(time.Hour).Truncate(step), Requests: 10}, // from a gateway whose clock is ahead
		}}
		chart := overview(page.FleetInput{Traffic: s}).Charts[0]
		require.Equal(t, []string{c.from, c.peak, c.bars}, []string{chart.From, chart.Peak, chart.Bars}, c.age)
		require.Equal(t, "03:04 UTC", chart.To, "the axis ends at the present")
		require.Len(t, chart.Values.Items, 2, "an empty bar has no value")
		require.Equal(t, c.age > time.Hour, chart.Values.IsCrowded, c.age)
	}
	require.Contains(t, textOf(t, overview(page.FleetInput{Traffic: pausedSite()})), "No traffic in the last 24 hours")
}

func TestCharts_AreFilledByAShortCrawl(t *testing.T) {
	t.Parallel()
	recent := func(counts ...int64) []int64 { return append(make([]int64, 20-len(counts)), counts...) }
	s := v1.Statistics{Since: now}
	s.Total = v1.Traffic{
		RecentRequests: recent(10, 20, 10, 0, 0), RecentFailures: recent(), RecentBytes: recent(1, 1, 2, 0, 0),
	}
	s.History = v1.TrafficHistory{StepSeconds: 1800, Points: []v1.TrafficPoint{{At: now, Requests: 40, Bytes: 4}}}
	charts := overview(page.FleetInput{Traffic: s}).Charts
	require.Equal(t, []string{"03:01", "03:03 UTC", "20 in 30 s"},
		[]string{charts[0].From, charts[0].To, charts[0].Peak})
	require.Equal(t, "M0 50v-25h8v25zM10 50v-50h8v50zM20 50v-25h8v25z", charts[0].Bars)
	require.Equal(t, "M0 50v-25h8v25zM10 50v-25h8v25zM20 50v-50h8v50z", charts[1].Bars)
	require.Equal(t, 30, charts[0].Width)
	require.False(t, charts[0].Values.IsCrowded)
	last := charts[0].Values.Items[2]
	require.Equal(t, []string{"10", "10 in 30 s, from 03:02 UTC", "80.0%", "50.0%"},
		[]string{last.Text, last.Description, last.Middle, last.Top})
	require.Equal(t, "2 B", charts[1].Values.Items[2].Text)

	s.History.Points[0].Requests++ // which is older than the recent steps
	require.Equal(t, "41 in 30 min", overview(page.FleetInput{Traffic: s}).Charts[0].Peak)
}

func TestSite_SaysWhatTunnelsHide(t *testing.T) {
	t.Parallel()
	s := v1.Statistics{Since: now, SiteCount: 1, Sites: []v1.SiteTraffic{{
		Traffic: v1.Traffic{Name: "shop.test", Requests: 1, RecentRequests: []int64{1}, HiddenAt: now, UncountedAt: now},
		Rate:    0.02, RateLimit: 0.5,
		Robots:     []v1.RobotsFile{{Origin: "https://shop.test", DelaySeconds: 2}},
		Unenforced: []v1.Limit{v1.LimitCrawlDelay, v1.LimitRobotsPaths},
	}}}
	text := textOf(t, sitePage(page.Viewer{}, s))
	for _, want := range []string{
		"Not enforced in tunnels: the Crawl-delay and the paths of robots.txt", "HTTP/2", "tls-intercept", "Requests ≥1",
		"Failed in 10 minutes not visible", "Responses not visible", "Current rate not visible",
	} {
		require.Contains(t, text, want)
	}
	require.NotRegexp(t, "obeyed|0%", text)
	require.Regexp(t, "shop.test not visible .*not enforced delay 2s", textOf(t, overview(page.FleetInput{Traffic: s})))
}

func TestFleet_ShowsTheEntriesOfAList(t *testing.T) {
	t.Parallel()
	s := v1.Statistics{
		Since: now, ListEntryCount: 1200,
		ListEntries: []v1.ExitState{
			{Name: "static-1", Address: "<i>proxy.test:8080", Reason: "ejected", Message: "refused"},
			{Name: "static-2", Address: "192.0.2.2:3128"},
		},
		Exits: []v1.Traffic{{Name: "static-2", Requests: 7, RecentRequests: []int64{7}}},
	}
	fleet := overview(page.FleetInput{Traffic: s})
	text := textOf(t, fleet)
	require.Regexp(t, `2 of 1.200 entries .* <i>proxy.test:8080 static-1 ejected refused – .* `+
		`192.0.2.2:3128 static-2 in use 0% 7 `, text)
	require.NotRegexp(t, `No proxies yet|\b0 proxies`, text)
	require.NotContains(t, htmlOf(t, fleet), "<i>")

	withFleet := overview(page.FleetInput{Traffic: s, All: []v1.Proxy{proxy("a", func(*v1.Proxy) {})}, Found: 1})
	require.Regexp(t, "Proxy list .* Proxies of the fleet 1 proxy", textOf(t, withFleet))
}

func TestCosts_HaveARowPerProvider(t *testing.T) {
	t.Parallel()
	on := func(provider string) v1.Proxy {
		return proxy(provider, func(p *v1.Proxy) { p.Spec.Provider = provider })
	}
	priced := &v1.ProviderPrices{
		Currency: "USD", Other: v1.InstancePrice{Instance: new(4.0), Address: new(1.0), TrafficPerTB: new(90.0)},
	}
	free := &v1.ProviderPrices{Other: v1.InstancePrice{Instance: new(0.0), Address: new(0.0), TrafficPerTB: new(0.0)}}
	text := textOf(t, overview(page.FleetInput{
		All:     []v1.Proxy{on("gcp"), on("gcp"), on("kvm"), on("pods")},
		Prices:  map[string]*v1.ProviderPrices{"gcp": priced, "former": priced, "kvm": free},
		Traffic: v1.Statistics{Since: now, ProviderBytes: map[string]int64{"gcp": 2e12, "former": 1e12, "kvm": 5, "": 7}},
	}))
	require.Contains(t, text, "proxy list – – unknown 7 B "+
		"former – – 90.00 USD per TB 1 TB · 90.00 USD "+
		"gcp 2 10.00 USD 90.00 USD per TB 2 TB · 180.00 USD "+
		"kvm 1 not billed not billed 5 B "+
		"pods 1 unknown unknown – "+
		"Total 10.00 USD + unknown")
}

func latestRequests() v1.GatewayRequestList {
	return v1.GatewayRequestList{Items: []v1.GatewayRequest{
		{At: now, Token: "old", Host: "a.test", Tunnel: true, Status: 200},
		{At: now, Token: "gone", Host: "a.test"},
		{
			At: now.Add(time.Second), Token: "new", Host: "<i>b.test", Status: 502, Failed: true, Error: "<i>no exit",
			WaitSeconds: 1.5, Seconds: 2,
			Attempts: []v1.Attempt{
				{Exit: "192.0.2.1", Proxy: "default/a", Error: "<i>timeout"}, {Exit: "static-1", Error: "407"},
			},
		},
	}}
}

func TestRequests_AreNewestFirst(t *testing.T) {
	t.Parallel()
	requests := page.Requests{List: latestRequests(), Limit: 50}
	require.Contains(t, textOf(t, requests), "03:04:06 new <i>b.test 502 192.0.2.1 <i>timeout static-1 407 <i>no exit "+
		"1.5 s 2.0 s 03:04:05 gone a.test client left 03:04:05 old a.test tunnel")
	require.NotRegexp(t, "<i>|Show more", htmlOf(t, requests))
}

func TestRequests_WholeListDoesNotRefresh(t *testing.T) {
	t.Parallel()
	body := htmlOf(t, page.Requests{List: latestRequests(), Limit: 3, Query: url.Values{"failed": {"true"}}})
	require.Contains(t, body, `hx-get="/requests?failed=true"`)
	require.Contains(t, body, `href="/requests?failed=true&amp;limit=1000&amp;live=off">Show more`)
	require.NotContains(t, htmlOf(t, page.Requests{Query: url.Values{"live": {"off"}}}), "hx-get")
}

func TestSite_ShowsASlowdownWithOneButton(t *testing.T) {
	t.Parallel()
	for _, pausedUntil := range []time.Time{{}, now.Add(time.Minute)} {
		s := pausedSite()
		s.Sites[0].PausedUntil = pausedUntil
		s.Sites[0].Slowdown = &v1.Slowdown{SpacingSeconds: 12, UsualSpacingSeconds: 1, Status: 503}
		v := sitePage(page.Viewer{MayWrite: true}, s)
		require.Regexp(t, "Slowed to one request every 12s, from 1/s. .* with 503", textOf(t, v))
		require.Equal(t, 1, strings.Count(htmlOf(t, v), `action="/sites/unpause"`))
	}
}

func TestSlowSite_ShowsItsResponseTimeAndNoButton(t *testing.T) {
	t.Parallel()
	viewer := page.Viewer{MayWrite: true}
	s := pausedSite()
	s.Sites[0].PausedUntil = time.Time{}
	s.Sites[0].Slowdown = &v1.Slowdown{SpacingSeconds: 4, UsualSpacingSeconds: 1, ResponseSeconds: 8}
	v := sitePage(viewer, s)
	require.Regexp(t, "Slowed to one request every 4s, from 1/s. .* 8s to answer.*concurrency", textOf(t, v))
	require.NotContains(t, htmlOf(t, v), `action="/sites/unpause"`)

	in := page.FleetInput{Viewer: viewer, Traffic: s, ProblemsChecked: true}
	in.Problems = []v1.FleetProblem{{Kind: v1.ProblemSiteSlowed, Site: s.Sites[0].Name}}
	require.NotContains(t, htmlOf(t, overview(in)), `action="/sites/unpause"`)
	in.Problems[0].Site = "refusing.example"
	require.Contains(t, htmlOf(t, overview(in)), `action="/sites/unpause"`)
}

func TestStatuses_AreBadgesInTheToneOfTheirClass(t *testing.T) {
	t.Parallel()
	s := pausedSite()
	s.Sites[0].Statuses = map[string]int64{"503": 9, "200": 8, "404": 7, "301": 6}
	const firstThree = `badge bad">503<.*badge good">200<.*badge warn">404<.*`
	require.Regexp(t, firstThree+`\+1 more`, htmlOf(t, overview(page.FleetInput{Traffic: s})))
	require.Regexp(t, firstThree+`badge off">301<`, htmlOf(t, sitePage(page.Viewer{}, s)))
}

func TestNavigation_MarksTheCurrentSection(t *testing.T) {
	t.Parallel()
	current := regexp.MustCompile(`aria-current="true">\w+`)
	for want, v := range map[string]view{
		"Fleet": overview(page.FleetInput{}), "Sites": sitePage(page.Viewer{}, pausedSite()), "Requests": page.Requests{},
	} {
		header, _, _ := strings.Cut(htmlOf(t, v), "</header>")
		require.Equal(t, []string{`aria-current="true">` + want}, current.FindAllString(header, -1))
	}
}

func TestRequests_SayWhereTheListBegins(t *testing.T) {
	t.Parallel()
	empty := page.Requests{Now: now, List: v1.GatewayRequestList{Since: now.Add(-2 * time.Minute)}}
	filtered := empty
	filtered.Query = url.Values{"failed": {"true"}}
	filled := empty
	filled.List.Items = latestRequests().Items
	for _, requests := range []page.Requests{empty, filtered, filled} {
		require.Contains(t, textOf(t, requests), "This list begins at the gateway's latest start ( 2 min ago ).")
	}
}

func TestTraffic_LinksOnlyToProxiesThatExist(t *testing.T) {
	t.Parallel()
	s := pausedSite()
	s.Exits = []v1.Traffic{{Name: "192.0.2.1", Proxy: "default/a"}}
	for _, exists := range []bool{true, false} {
		known := page.KnownProxies{"default/a": exists}
		site := url.Values{"site": {"shop.test"}}
		for name, v := range map[string]view{
			"sites":    page.NewSites(page.SitesInput{Now: now, Statistics: s, Proxies: known}),
			"site":     page.NewSites(page.SitesInput{Now: now, Statistics: s, Proxies: known, Query: site}),
			"requests": page.Requests{List: latestRequests(), Proxies: known},
		} {
			body := htmlOf(t, v)
			require.Equal(t, exists, strings.Contains(body, `href="/proxies/`), name)
			require.Contains(t, body, "default/a", name)
		}
	}
}

func TestSites_KeepTheMainCauseApartFromTheFailingExits(t *testing.T) {
	t.Parallel()
	failing := func(name string, failures int64) v1.Traffic {
		return v1.Traffic{Name: name, Cause: "notSent", RecentRequests: []int64{100}, RecentFailures: []int64{failures}}
	}
	s := v1.Statistics{Since: now, SiteCount: 1, Sites: []v1.SiteTraffic{{
		Traffic: failing("shop.test", 9), Exits: []v1.Traffic{failing("192.0.2.1", 1), failing("192.0.2.2", 2)},
	}}}
	require.Contains(t, textOf(t, overview(page.FleetInput{Traffic: s})),
		"not sent At exit 192.0.2.2 , 2% failed Failures at 1 other exit ")
}
