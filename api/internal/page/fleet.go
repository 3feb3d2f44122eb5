package page

import (
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

// FleetInput is the input of NewFleet.
type FleetInput struct {
	Viewer    Viewer
	Now, AsOf time.Time
	Stale     bool
	All       []v1.Proxy // visible to the viewer
	Found     int        // number that match the filter
	Items     []v1.Proxy // the current page
	Continue  string     // token of the next page, if any
	Query     url.Values // the filter, without empty values
	Workflow  func(namespace, name string) string
	Providers Providers
	Orphans   Orphans
	Gateway   GatewayInput
	Pools     PoolsInput
	Bans      Bans
	Traffic   v1.Statistics                 // with the default order and limit
	Prices    map[string]*v1.ProviderPrices // by provider
	NoProxies string                        // why All is unavailable
	Done      string                        // the action just completed, if any
	// Rejected is a filter with an invalid input. The form shows it, and Query then selects every proxy.
	Rejected Submission

	Problems []v1.FleetProblem // worst first
	// ProblemsChecked is true if an empty list of Problems means that all is well.
	ProblemsChecked bool
	Unchecked       string   // as in v1.FleetStatus
	Runs            []v1.Run // likewise
}

// Fleet is the view model of the overview page.
type Fleet struct {
	Viewer
	Title    string
	Address  string // URL of this page
	Next     string // URL of the next page, if any
	First    string // URL of the first page; empty on that page
	Reset    string
	Turn     string // URL that toggles auto-refresh
	Live     bool
	Paused   bool // auto-refresh is off
	Total    string
	Found    string
	Filtered bool
	Count    string // such as "7 of 20 proxies"
	AsOf     string
	Stale    bool
	Facets   []Facet
	Controls []Control
	More     []Field
	Open     bool // expands "More filters"
	Search   string
	Rows     []Row
	WebUI    bool
	Table    Table
	Gateway  Gateway
	Pools    Pools
	Bans     Bans
	Sites    sitesPanel
	Cost     Cost // of all visible proxies, whatever the filter
	Providers
	Orphans

	Problems  problemsPanel
	Runs      []runRow
	Notice    Badge
	Charts    []chart // empty without statistics
	Costs     costTable
	Limits    limitsPanel
	NoProxies string
	List      listPanel
	// OnlyList is true if every exit is a list entry, so that there are no proxies of the fleet to filter and count.
	OnlyList bool
	// StaleSeconds is the age of the proxies if they are Stale, and otherwise 0.
	StaleSeconds int
	FilterError  string
}

// Control is a drop-down in the filter form.
type Control struct {
	ID, Label, Value string
	Choices          []Choice
}

// Field is a text input in the filter form.
type Field struct {
	ID, Label, Value, Hint string
	IsInvalid              bool
}

// NewFleet builds the overview page.
func NewFleet(in FleetInput) Fleet {
	f := Fleet{
		Viewer: in.Viewer, Title: "Fleet", Address: fleetURL(in.Query), Reset: "/",
		Total: humanize.Comma(int64(len(in.All))), Found: humanize.Comma(int64(in.Found)),
		AsOf: in.AsOf.UTC().Format("15:04:05 UTC"), Stale: in.Stale, Facets: facets(in.All, in.Query),
		Paused: in.Query.Get("live") == "off", Providers: in.Providers, Orphans: in.Orphans, WebUI: in.Workflow != nil,
	}
	f.Live = !f.Paused
	f.Bans = in.Bans
	f.Problems = problemsOf(in)
	f.Runs = runRowsOf(in.Now, in.Runs)
	f.Notice = unpauseNotices[in.Done]
	f.NoProxies = in.NoProxies
	if in.Stale {
		f.StaleSeconds = staleSeconds(in.Now, in.AsOf)
	}

	f.Sites = sitesPanelOf(SitesInput{
		Viewer: in.Viewer, Now: in.Now, Statistics: in.Traffic, Limit: traffictext.DefaultLimit,
	}, topSites)
	f.Limits = limitsPanelOf(in.Now, in.Traffic)
	hasStatistics := !in.Traffic.Since.IsZero()
	if hasStatistics {
		f.Charts = chartsOf(in.Now, in.Traffic.Total, in.Traffic.History)
	}

	f.Turn = urlWith(in.Query, "live", "off")
	if f.Paused {
		f.Turn = urlWith(in.Query, "live", "")
		f.Reset = "/?live=off"
	}
	f.setPagination(in)
	f.setFilterForm(in)

	f.Table = tableOf(in.Now, in.Items, in.Workflow)
	f.Rows = f.Table.Rows
	f.Gateway = gatewayOf(in.Gateway, in.Viewer)
	f.Pools = poolsOf(in)
	f.Count = countText(in.Found, len(in.All), f.Filtered)
	f.List = listPanelOf(in.Now, in.Traffic)
	f.OnlyList = len(f.List.Rows) > 0 && len(in.All) == 0 && in.NoProxies == "" && !f.Filtered

	f.Cost = fleetCost(in.Prices, in.All, in.Orphans.Unowned)
	if in.NoProxies == "" {
		f.Costs = costTable{f.Cost, costRows(in.Prices, in.All, in.Orphans.Unowned, in.Traffic.ProviderBytes), hasStatistics}
	}
	return f
}

func (f *Fleet) setPagination(in FleetInput) {
	if in.Continue != "" {
		next := maps.Clone(in.Query)
		next.Set("continue", in.Continue)
		f.Next = fleetURL(next)
	}
	if in.Query.Has("continue") {
		f.First = urlWith(in.Query, "continue", "")
	}
}

func (f *Fleet) setFilterForm(in FleetInput) {
	typed := in.Query
	var mistake FormError
	if len(in.Rejected.Errors) > 0 {
		typed = in.Rejected.Values
		mistake = in.Rejected.Errors[0]
	}
	f.Search = typed.Get("q")
	f.FilterError = filterError(mistake)

	namespaces, pools := map[string]bool{}, map[string]bool{}
	for _, p := range in.All {
		namespaces[p.Metadata.Namespace], pools[p.Metadata.Pool] = true, true
	}
	for _, p := range in.Pools.Items {
		pools[p.Metadata.Name] = true
	}
	f.Controls = append(f.Controls, controlOf("namespace", "Namespace", namespaces, typed))
	f.Controls = append(f.Controls, controlOf("pool", "Pool", pools, typed))
	for _, facet := range f.Facets {
		f.Controls = append(f.Controls, facetControl(facet, typed))
	}
	f.More = []Field{
		{ID: "labels", Label: "Labels", Hint: "team=crawlers,tier in (gold)"},
		{ID: "region", Label: "Region", Hint: "europe-west1"},
		{ID: "reason", Label: "Reason", Hint: "QuotaExceeded"},
	}
	for i := range f.More {
		field := &f.More[i]
		field.Value = typed.Get(field.ID)
		field.IsInvalid = field.ID == mistake.Field
		f.Open = f.Open || field.Value != ""
	}
	for name := range in.Query {
		f.Filtered = f.Filtered || !slices.Contains([]string{"continue", "live", "limit"}, name)
	}
}

// controlOf also offers the current value, so that submitting the form keeps it.
func controlOf(id, label string, values map[string]bool, query url.Values) Control {
	c := Control{ID: id, Label: label, Value: query.Get(id)}
	values[c.Value] = true
	delete(values, "")
	for _, name := range slices.Sorted(maps.Keys(values)) {
		c.Choices = append(c.Choices, Choice{Label: name, Value: name, Chosen: name == c.Value})
	}
	return c
}

// facetControl offers the choices of a facet, and the current value even if no proxy has it.
func facetControl(facet Facet, query url.Values) Control {
	c := Control{ID: facet.Param, Label: facet.Title, Value: query.Get(facet.Param)}
	isOffered := c.Value == ""
	for _, choice := range facet.Choices {
		choice.Chosen = choice.Value == c.Value
		isOffered = isOffered || choice.Chosen
		c.Choices = append(c.Choices, choice)
	}
	if !isOffered {
		c.Choices = append(c.Choices, Choice{Label: c.Value, Value: c.Value, Chosen: true})
	}
	return c
}

// countText is also announced by screen readers when the table changes.
func countText(found, total int, filtered bool) string {
	noun := " proxies"
	if total == 1 {
		noun = " proxy"
	}
	if !filtered {
		return humanize.Comma(int64(total)) + noun
	}
	return humanize.Comma(int64(found)) + " of " + humanize.Comma(int64(total)) + noun
}
