package page

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// SitesInput is the input of NewSites.
type SitesInput struct {
	Viewer     Viewer
	Now        time.Time
	Statistics v1.Statistics
	Proxies    KnownProxies
	Query      url.Values // the parameters site, order, limit and live, already validated
	Limit      int        // that applied to each list of Statistics
	Done       string     // the action just completed, if any

	proxy bool // Statistics covers one proxy
}

// Sites is the view model of a gateway's statistics, or of one site's.
type Sites struct {
	Viewer
	Title   string
	Site    string // the selected site, if any
	Token   string // whose traffic this is, unless it is everybody's
	Started Moment
	Total   trafficRow // of the site, if one is selected
	Causes  []failureCount
	Tables  []trafficTable // empty without traffic
	Orders  []orderLink
	// Forgotten is the number of requests whose sites have made room for others, if there are any.
	Forgotten     string
	Live          bool
	Address, Turn string // the URL of this page, and that with updates turned on or off
	Notice        Badge
	Charts        []chart
	Statuses      string // all of Total's, as text
	Silent        []v1.Gateway
	Requests      string // the URL of the requests that this page counts
	Limits        limitsPanel
	Rules         siteRules // of the selected site
}

type failureCount struct{ Cause, Count string }

type orderLink struct {
	Label, URL string
	Chosen     bool
}

// NewSites builds the statistics page.
func NewSites(in SitesInput) Sites {
	stats := in.Statistics
	s := Sites{
		Viewer: in.Viewer, Title: "Sites", Site: in.Query.Get("site"), Token: stats.Token,
		Started: momentOf(in.Now, stats.Since), Live: in.Query.Get("live") != "off",
		Address: in.urlWith("live", in.Query.Get("live")), Turn: in.urlWith("live", ""),
	}
	s.Notice = unpauseNotices[in.Done]
	s.Silent = silentGateways(stats.Gateways)
	s.Requests = requestsURL(nil)
	if s.Live {
		s.Turn = in.urlWith("live", "off")
	}

	chosen := cmp.Or(in.Query.Get("order"), traffictext.Orders()[0])
	for _, order := range traffictext.Orders() {
		s.Orders = append(s.Orders, orderLink{order, in.urlWith("order", order), order == chosen})
	}

	s.Limits = limitsPanelOf(in.Now, stats)
	total := stats.Total
	s.Total = trafficRowOf(in.Now, total)
	switch {
	case len(stats.Sites) == 0:
	case s.Site != "":
		site := stats.Sites[0]
		total = site.Traffic
		s.Title = site.Name
		s.Site = site.Name
		s.Total = in.siteRow(site, siteURL(site.Name))
		s.Requests = requestsURL(url.Values{"site": {site.Name}})
		s.Limits = stoppingBudgets(in.Now, stats.Budgets)
		s.Rules = siteRulesOf(in.Now, site)
		s.Tables = []trafficTable{siteExits(in.Now, site, in.Proxies)}
	default:
		s.Tables = []trafficTable{
			in.siteTable(in.Limit, "/sites"), in.table("Exit", stats.Exits), in.table("Token", stats.Tokens),
		}
	}

	s.Charts = chartsOf(in.Now, total, stats.History)
	s.Total.StatusBadges = statusBadges(total, len(total.Statuses))
	s.Statuses = traffictext.Statuses(total, len(total.Statuses))
	for _, cause := range traffictext.Causes(total) {
		s.Causes = append(s.Causes, failureCount{traffictext.Cause(cause), humanize.Comma(total.Failures[cause])})
	}
	if stats.ForgottenRequests > 0 {
		s.Forgotten = humanize.Comma(stats.ForgottenRequests)
	}
	return s
}

// Write renders the page as HTML.
func (s Sites) Write(w io.Writer) error { return write(w, "sites", s) }

// urlWith returns this page's URL with one parameter changed, or removed if value is empty.
func (in SitesInput) urlWith(name, value string) string {
	return "/sites" + strings.TrimPrefix(urlWith(in.Query, name, value), "/")
}

func siteURL(site string) string { return "/sites?" + url.Values{"site": {site}}.Encode() }

// topSites is the number of sites on the fleet's page.
const topSites = 5

// sitesPanel is the summary on the page of the fleet or of a proxy. Without traffic it has no rows, and is not shown.
type sitesPanel struct {
	Table   trafficTable
	Total   trafficRow
	Token   string
	Started Moment
	Silent  []v1.Gateway
}

func sitesPanelOf(in SitesInput, rows int) sitesPanel {
	return sitesPanel{
		Table: in.siteTable(rows, "/"), Total: trafficRowOf(in.Now, in.Statistics.Total), Token: in.Statistics.Token,
		Started: momentOf(in.Now, in.Statistics.Since), Silent: silentGateways(in.Statistics.Gateways),
	}
}

type trafficTable struct {
	Kind  string // Site, Exit or Token
	Count string
	More  string // the URL of a longer list, if this one may be incomplete
	Rows  []trafficRow

	HasStates bool // the rows are the exits of one site
	HasRates  bool
}

// IsPriced reports whether the table needs a column for the cost.
func (t trafficTable) IsPriced() bool {
	return slices.ContainsFunc(t.Rows, func(row trafficRow) bool { return row.IsPriced })
}

// HasLimits reports whether the table needs a column for rules and refusals.
func (t trafficTable) HasLimits() bool {
	return slices.ContainsFunc(t.Rows, func(row trafficRow) bool {
		return row.Refusals != "" || len(row.Rules) > 0
	})
}

func (in SitesInput) table(kind string, list []v1.Traffic) trafficTable {
	t := trafficTable{Kind: kind, Count: humanize.Comma(int64(len(list)))}
	if len(list) == in.Limit {
		t.Count = "the first " + t.Count
		t.More = in.longerList()
	}
	for _, traffic := range list {
		row := trafficRowOf(in.Now, traffic)
		row.ProxyPath = in.Proxies.pathOf(traffic.Proxy)
		t.Rows = append(t.Rows, row)
	}
	return t
}

// siteTable lists the first sites. Its Unpause buttons return to back.
func (in SitesInput) siteTable(rows int, back string) trafficTable {
	sites, count := in.Statistics.Sites, in.Statistics.SiteCount
	sites = sites[:min(len(sites), rows)]
	t := trafficTable{Kind: "Site", Count: humanize.Comma(int64(count)), HasRates: !in.proxy}
	if in.Statistics.ForgottenRequests > 0 {
		t.Count = "at least " + t.Count
	}
	if len(sites) < count {
		t.Count, t.More = fmt.Sprintf("%d of %s", len(sites), t.Count), in.longerList()
	}
	for _, site := range sites {
		t.Rows = append(t.Rows, in.siteRow(site, back))
	}
	return t
}

func (in SitesInput) siteRow(site v1.SiteTraffic, back string) trafficRow {
	row := trafficRowOf(in.Now, site.Traffic)
	row.Details = in.urlWith("site", site.Name)
	if in.proxy { // the rate and the pause belong to the whole site
		return row
	}
	row.FailingExits, row.MoreExits = failingExits(in.Now, site, in.Limit)
	row.Rate = traffictext.Rate(site, in.Now)
	row.Rules = traffictext.SiteRules(site)
	row.IsUnenforced = len(site.Unenforced) > 0 && !site.Denied
	row.Paused = timeLeft(in.Now, site.PausedUntil)
	row.AfterErrors = site.PausedAfterErrors
	if site.Slowdown != nil {
		row.SlowedPace = traffictext.SlowedPace(site.Slowdown)
		row.SlowedCause = traffictext.SlowdownCause(site.Slowdown)
		row.IsSlow = isSlowToAnswer(site)
	}
	isSlowedByRefusals := site.Slowdown != nil && !row.IsSlow
	if row.Paused.At != "" || isSlowedByRefusals {
		row.Unpause = unpauseFormOf(in.Viewer, site.Name, back)
	}
	return row
}

// isSlowToAnswer reports whether a site's slowdown comes from its response time, which Unpause does not change.
func isSlowToAnswer(site v1.SiteTraffic) bool {
	return site.Slowdown != nil && site.Slowdown.ResponseSeconds > 0
}

func (in SitesInput) longerList() string {
	if in.Limit == traffictext.MaxLimit {
		return ""
	}
	return in.urlWith("limit", fmt.Sprint(traffictext.MaxLimit))
}
