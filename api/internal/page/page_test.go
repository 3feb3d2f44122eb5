package page_test

import (
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/page"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func proxy(name string, change func(*v1.Proxy)) v1.Proxy {
	p := v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: name, Labels: map[string]string{"team": "Crawlers"}},
		Spec:     v1.ProxySpec{Provider: "gcp", Placement: v1.Placement{Zone: "europe-west1-b"}, Port: 3128},
		Status:   v1.ProxyStatus{Phase: v1.PhaseRunning, IP: "203.0.113.7", EgressIP: "198.51.100.9", ProviderID: "z/x"},
	}
	if change != nil {
		change(&p)
	}
	return p
}

func withCondition(kind string, status v1.ConditionStatus, reason, message string) v1.Proxy {
	return proxy("a", func(p *v1.Proxy) {
		p.Status.SetCondition(now, v1.Condition{Type: kind, Status: status, Reason: reason, Message: message})
	})
}

func fleetPage(query string, all ...v1.Proxy) page.Fleet {
	values, _ := url.ParseQuery(query)
	return page.NewFleet(page.FleetInput{Now: now, AsOf: now, All: all, Found: len(all), Items: all, Query: values})
}

func TestRow_ShowsFailingCondition(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		proxy v1.Proxy
		want  string
	}{
		"no conditions":  {proxy("a", nil), ""},
		"created":        {withCondition("Provisioned", "True", "Created", "with an address"), ""},
		"provisioning":   {withCondition("Provisioned", "False", "Provisioning", "soon"), ""},
		"replacing":      {withCondition("Provisioned", "False", "Replacing", "soon"), ""},
		"replace drain":  {withCondition("Provisioned", "False", "Draining", "soon"), ""},
		"delete drain":   {withCondition("Deleting", "True", "Draining", "soon"), ""},
		"out of quota":   {withCondition("Provisioned", "False", "QuotaExceeded", "0"), "QuotaExceeded: 0"},
		"no message":     {withCondition("Provisioned", "False", "InstanceLost", ""), "InstanceLost"},
		"unhealthy":      {withCondition("Healthy", "False", "Refused", "403"), "Refused: 403"},
		"inconclusive":   {withCondition("Healthy", "Unknown", "Inconclusive", "the target is down"), ""},
		"deleting":       {withCondition("Deleting", "True", "InProgress", ""), ""},
		"stuck deleting": {withCondition("Deleting", "True", "StuckDeleting", "30m"), "StuckDeleting: 30m"},
		"open proxy":     {withCondition("OpenProxy", "True", "OpenProxy", "yes"), "OpenProxy: yes"},
		"closed proxy":   {withCondition("OpenProxy", "False", "Closed", ""), ""},
		"held":           {withCondition("Held", "True", "billing", ""), ""},
		"unknown type":   {withCondition("Shiny", "False", "Dull", ""), ""},
	} {
		require.Equal(t, c.want, fleetPage("", c.proxy).Rows[0].Error, name)
	}
}

func TestRow_Fields(t *testing.T) {
	t.Parallel()
	no := false
	row := fleetPage("", proxy("a", func(p *v1.Proxy) {
		p.Status.Healthy, p.Status.Held, p.Status.Phase = &no, true, v1.PhaseBlocked
		p.Status.Since, p.Status.NextAttemptAt = now.Add(-90*time.Minute), now.Add(20*time.Second)
	})).Rows[0]
	require.Equal(t, page.Row{
		Namespace: "default", Name: "a", Path: "/proxies/default/a", Provider: "gcp", Place: "europe-west1-b",
		Phase: page.Badge{Text: "Blocked", Tone: page.Bad}, Health: page.Badge{Text: "unhealthy", Tone: page.Bad},
		Held: true, Address: "203.0.113.7:3128", ExitIP: "198.51.100.9", LabelText: "team=Crawlers",
		Since: page.Moment{At: "2026-01-02T01:34:05Z", Text: "1 h ago"},
		Next:  page.Moment{At: "2026-01-02T03:04:25Z", Text: "in 20 s"},
	}, row)
	ipv6 := fleetPage("", proxy("a", func(p *v1.Proxy) { p.Status.IP = "2001:db8::7" })).Rows[0]
	require.Equal(t, "[2001:db8::7]:3128", ipv6.Address)
	require.Empty(t, fleetPage("", proxy("a", func(p *v1.Proxy) { p.Status.IP = "" })).Rows[0].Address)
}

func TestRow_PhaseTones(t *testing.T) {
	t.Parallel()
	want := map[v1.Phase]page.Tone{
		v1.PhasePending: page.Wait, v1.PhaseProvisioning: page.Wait, v1.PhaseRunning: page.Good,
		v1.PhaseReplacing: page.Warn, v1.PhaseBlocked: page.Bad, v1.PhaseDeleting: page.Off,
	}
	require.Len(t, want, len(v1.Phases()))
	for _, phase := range v1.Phases() {
		p := proxy("a", func(p *v1.Proxy) { p.Status.Phase = phase })
		require.Equal(t, page.Badge{Text: string(phase), Tone: want[phase]}, fleetPage("", p).Rows[0].Phase)
	}
}

func TestRow_RelativeTimes(t *testing.T) {
	t.Parallel()
	for since, want := range map[time.Duration]string{
		0: "now", 500 * time.Millisecond: "now", time.Second: "1 s ago", 59 * time.Second: "59 s ago",
		time.Minute: "1 min ago", 119 * time.Minute: "1 h ago", 47 * time.Hour: "1 d ago", 400 * 24 * time.Hour: "400 d ago",
		-time.Millisecond: "in 1 s", -90 * time.Second: "in 1 min",
	} {
		p := proxy("a", func(p *v1.Proxy) { p.Status.Since = now.Add(-since) })
		require.Equal(t, want, fleetPage("", p).Rows[0].Since.Text, since)
	}
	require.Equal(t, page.Moment{}, fleetPage("", proxy("a", nil)).Rows[0].Since)
}

func TestMatches_RequiresEveryWord(t *testing.T) {
	t.Parallel()
	p := proxy("web-7", func(p *v1.Proxy) { p.Spec.CloudInit.Inline = "s3nt1nel" })
	for search, want := range map[string]bool{
		"": true, "  ": true, "web": true, "WEB-7": true, "default/web": true, "203.0.113.7:3128": true,
		"198.51": true, "team=crawlers": true, "gcp west1": true, "z/x": true, "running": true,
		"web nothing": false, "s3nt1nel": false, "gcpdefault": false,
	} {
		require.Equal(t, want, page.Matches(p, search), search)
	}
}

func TestFacets_CountAndToggle(t *testing.T) {
	t.Parallel()
	yes := true
	all := []v1.Proxy{
		proxy("a", func(p *v1.Proxy) { p.Status.Healthy = &yes }),
		proxy("b", func(p *v1.Proxy) { p.Status.Phase, p.Spec.Provider = v1.PhaseBlocked, "kvm" }),
		proxy("c", nil), proxy("d", nil),
	}
	f := fleetPage("phase=Running&q=x&continue=v1.abc", all...)
	running := f.Facets[0].Choices[2]
	require.Equal(t, page.Choice{
		Label: "Running", Value: "Running", Tone: page.Good, Count: 3, Chosen: true, URL: "/?q=x", X: "0.00", Width: "75.00",
	}, running)
	blocked := f.Facets[0].Choices[4]
	require.Equal(t, "/?phase=Blocked&q=x", blocked.URL, "changing a filter returns to the first page")
	require.Equal(t, "75.00", blocked.X)
	var healths, providers []int
	for _, c := range f.Facets[1].Choices {
		healths = append(healths, c.Count)
	}
	for _, c := range f.Facets[2].Choices {
		providers = append(providers, c.Count)
	}
	require.Equal(t, []int{1, 0, 3}, healths)
	require.Equal(t, []int{3, 1}, providers)
	require.Empty(t, fleetPage("").Facets[0].Choices[0].Width, "no division by zero")
}

func TestFleet_CountText(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		query, want string
		all         int
		found       int
	}{
		"none":              {"", "0 proxies", 0, 0},
		"one":               {"", "1 proxy", 1, 1},
		"many":              {"", "2,000 proxies", 2000, 2000},
		"some":              {"phase=Running", "7 of 2,000 proxies", 2000, 7},
		"paged, unfiltered": {"continue=v1.x&live=off", "12 proxies", 12, 12},
	} {
		values, _ := url.ParseQuery(c.query)
		f := page.NewFleet(page.FleetInput{Now: now, All: make([]v1.Proxy, c.all), Found: c.found, Query: values})
		require.Equal(t, c.want, f.Count, name)
	}
}

func TestFleet_PausesAutoRefresh(t *testing.T) {
	t.Parallel()
	f := fleetPage("phase=Running")
	require.True(t, f.Live)
	require.Equal(t, "/?live=off&phase=Running", f.Turn)
	f = fleetPage("phase=Running&live=off")
	require.False(t, f.Live)
	require.Equal(t, "/?phase=Running", f.Turn)
	require.Equal(t, "/?live=off", f.Reset)
}

func TestClean(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"": "/", "q=&phase=": "/", "q=+x+&phase=": "/?q=x", "b=1&a=2": "/?a=2&b=1", "q=a%26b%3D%22": "/?q=a%26b%3D%22",
	} {
		values, err := url.ParseQuery(raw)
		require.NoError(t, err)
		_, address := page.Clean(values)
		require.Equal(t, want, address, raw)
	}
}

func TestNewOrphans_State(t *testing.T) {
	t.Parallel()
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for name, c := range map[string]struct {
		collection v1.Collection
		want       page.Badge
		note       string
	}{
		"well": {
			v1.Collection{BeganAt: ago(2 * time.Minute), EndedAt: ago(time.Minute), NextAt: ago(-time.Minute)},
			page.Badge{Text: "succeeded", Tone: page.Good},
			"",
		},
		"running": {
			v1.Collection{BeganAt: ago(time.Minute), EndedAt: ago(time.Hour)},
			page.Badge{Text: "running", Tone: page.Wait},
			"",
		},
		"timed out": {
			v1.Collection{BeganAt: ago(time.Hour), EndedAt: ago(2 * time.Hour)},
			page.Badge{Text: "last run timed out", Tone: page.Bad},
			"",
		},
		"failed": {
			v1.Collection{BeganAt: ago(3 * time.Minute), EndedAt: ago(time.Hour), FailedAt: ago(time.Minute), Failure: "x"},
			page.Badge{Text: "last run failed", Tone: page.Bad},
			"Error: x",
		},
		"refused": {
			v1.Collection{BeganAt: ago(3 * time.Minute), FailedAt: ago(2 * time.Minute), Failure: "x: many", Refused: true},
			page.Badge{Text: "last run refused", Tone: page.Bad},
			"egressfleet gc run --force",
		},
		"refused, next run started": {
			v1.Collection{BeganAt: ago(time.Second), FailedAt: ago(2 * time.Minute), Refused: true},
			page.Badge{Text: "last run refused", Tone: page.Bad},
			"egressfleet gc plan",
		},
		"refused, and paused": {
			v1.Collection{Paused: true, FailedAt: ago(2 * time.Minute), Refused: true},
			page.Badge{Text: "paused", Tone: page.Warn},
			"egressfleet gc pause",
		},
		"paused": {
			v1.Collection{Paused: true, EndedAt: ago(time.Hour), NextAt: now}, page.Badge{Text: "paused", Tone: page.Warn}, "",
		},
		"first run pending": {
			v1.Collection{NextAt: ago(-time.Minute)}, page.Badge{Text: "first run pending", Tone: page.Off}, "",
		},
		"first run overdue": {
			v1.Collection{NextAt: ago(time.Second)}, page.Badge{Text: "no successful run yet", Tone: page.Bad}, "",
		},
		"first run started": {
			v1.Collection{BeganAt: ago(time.Minute), NextAt: ago(-time.Minute)},
			page.Badge{Text: "first run in progress", Tone: page.Wait},
			"",
		},
		"none": {
			v1.Collection{BeganAt: ago(time.Hour), NextAt: ago(-time.Minute)},
			page.Badge{Text: "no successful run yet", Tone: page.Bad},
			"",
		},
	} {
		panel := page.NewOrphans(now, c.collection)
		require.Equal(t, c.want, panel.OrphansState, name)
		require.Contains(t, panel.OrphansNote, c.note, name)
		require.Equal(t, c.note == "", panel.OrphansNote == "", name)
	}
	require.Equal(t, "2 min ago", page.NewOrphans(now, v1.Collection{FailedAt: ago(2 * time.Minute)}).OrphansAt.Text)
	require.Empty(t, page.NewOrphans(now, v1.Collection{Paused: true, NextAt: now}).OrphansNext)
}

func TestNewProviders_OneRowPerTarget(t *testing.T) {
	t.Parallel()
	list := v1.ProviderList{
		Configuration: v1.ProviderConfiguration{State: v1.ConfigurationRetained, Error: "line 3"},
		Items: []v1.Provider{
			{Name: "a", Type: "gcp", Check: &v1.ProviderCheck{Supported: true, Unlisted: 2, Targets: []v1.ProviderTarget{
				{Target: "zone-1", Ready: true, Reason: "Ready", Details: map[string]string{"b": "2", "a": "1"}},
				{Target: "zone-2", Reason: "Full", Message: "no address"},
			}}},
			{Name: "b", Type: "local", Check: &v1.ProviderCheck{}},
			{Name: "c", Type: "kvm"},
		},
	}
	panel := page.NewProviders(now, list)
	require.Equal(t, "The providers file could not be loaded: line 3", panel.ProvidersNote)
	require.Equal(t, []page.Check{
		{"a", "gcp", "zone-1", page.Badge{Text: "Ready", Tone: page.Good}, "a=1 b=2"},
		{"a", "gcp", "zone-2", page.Badge{Text: "Full", Tone: page.Bad}, "no address"},
		{"a", "gcp", "and 2 more", page.Badge{Text: "not listed", Tone: page.Off}, ""},
		{"b", "local", "", page.Badge{Text: "no check available", Tone: page.Off}, ""},
		{"c", "kvm", "", page.Badge{Text: "not checked yet", Tone: page.Off}, ""},
	}, panel.Checks)
}

func TestNewProviders_BeforeFirstCheck(t *testing.T) {
	t.Parallel()
	loaded := v1.ProviderConfiguration{State: v1.ConfigurationLoaded}
	for name, c := range map[string]struct {
		checks     v1.ProviderChecks
		soon, note string
	}{
		"pending": {
			v1.ProviderChecks{FirstAt: now.Add(40 * time.Second)}, "The first check runs in 40 s.", "",
		},
		"running": {v1.ProviderChecks{FirstAt: now.Add(-time.Second)}, "The first check is running.", ""},
		"late":    {v1.ProviderChecks{Error: "no run"}, "", "no run"},
		"there":   {v1.ProviderChecks{CheckedAt: now}, "", ""},
	} {
		panel := page.NewProviders(now, v1.ProviderList{Configuration: loaded, Checks: c.checks})
		require.Equal(t, c.soon, panel.ProvidersSoon, name)
		require.Equal(t, c.note, panel.ProvidersNote, name)
	}
}

func TestNewProxy_NewestEventFirst(t *testing.T) {
	t.Parallel()
	p := page.NewProxy(page.ProxyInput{
		Now: now, Proxy: proxy("a", func(p *v1.Proxy) { p.Metadata.Generation = 2 }),
		Events: []v1.Event{{Reason: "Applied"}, {Reason: "Failed", Class: "Transient"}, {Reason: "Created"}},
	})
	var reasons []string
	for _, e := range p.Events {
		reasons = append(reasons, e.Reason)
	}
	require.Equal(t, []string{"Created", "Failed", "Applied"}, reasons)
	require.Equal(t, "Failed", p.LastError.Reason)
	require.Contains(t, p.Facts, page.Fact{Label: "Generation", Value: "2 (observed: 0)"})
	require.Empty(t, page.NewProxy(page.ProxyInput{Done: "<b>anything"}).Notice.Text)
}

func TestNewAsk_ConfirmsDestructiveActions(t *testing.T) {
	t.Parallel()
	for action, want := range map[string]bool{"delete": true, "replace": true, "hold": false, "resume": false, "": false} {
		_, got := page.NewAsk(page.Viewer{}, "default", "a", action, "K")
		require.Equal(t, want, got, action)
	}
}

// views returns an example of each page.
func views() map[string]view {
	hold, _ := page.NewAsk(page.Viewer{}, "default", "a", "hold", "K")
	confirm, _ := page.NewAsk(page.Viewer{MayWrite: true}, "default", "a", "delete", "K")
	viewer := page.Viewer{MayWrite: true, Known: true, Who: "me"}
	held := proxy("a", func(p *v1.Proxy) { p.Status.Held = true })
	return map[string]view{
		"fleet": fleetPage("", held), "nothing": fleetPage("phase=Running"), "confirm": confirm,
		"proxy": page.NewProxy(page.ProxyInput{Now: now, Proxy: held, Events: []v1.Event{{Reason: "x"}}, Viewer: viewer}),
		"held":  page.NewProxy(page.ProxyInput{Now: now, Proxy: proxy("b", nil), Viewer: viewer}),
		"pools": overview(page.FleetInput{
			Viewer: viewer, Pools: page.PoolsInput{Loaded: true, Items: []v1.Pool{pool(nil)}},
			Gateway: page.GatewayInput{URL: gateway}, Traffic: pausedSite(),
			Problems: []v1.FleetProblem{pauseProblem}, ProblemsChecked: true,
		}),
		"pool": page.NewPool(page.PoolInput{
			Viewer: viewer, Pool: pool(nil), Members: []v1.Proxy{held}, Events: []v1.PoolEvent{{}}, Gateway: gateway,
		}),
		"create": page.NewPoolForm(viewer, []string{"gcp"}, "K", page.Submission{}).
			StartFrom([]v1.Pool{pool(nil)}, ""),
		"site": sitePage(viewer, pausedSite()), "requests": page.Requests{List: latestRequests(), Limit: 50},
		"hold": hold.Rejected(page.Submission{
			Values: url.Values{}, Errors: []page.FormError{{Field: "for", Text: "for"}},
		}),
		"headline": page.NewFleet(page.FleetInput{All: []v1.Proxy{held}, ProblemsChecked: true}),
		"error":    page.NewSorry(viewer, 403, "Not allowed", "no"),
	}
}

var (
	control = regexp.MustCompile(`<(?:input|select)[^>]*>`)
	labeled = regexp.MustCompile(`<label for="([^"]+)"`)
	ids     = regexp.MustCompile(`\sid="([^"]+)"`)
)

func TestPages_AreAccessible(t *testing.T) {
	t.Parallel()
	for name, view := range views() {
		var out strings.Builder
		require.NoError(t, view.Write(&out), name)
		html := out.String()
		require.Equal(t, 1, strings.Count(html, "<h1"), name)
		require.Equal(t, 1, strings.Count(html, "<main"), name)
		require.Contains(t, html, `<html lang="en">`, name)
		require.Contains(t, html, `class="skip" href="#main"`, name)
		require.NotContains(t, html, "<title> ", name)
		require.Equal(t, strings.Count(html, "<table"), strings.Count(html, "<caption"), name)
		labels, seen := map[string]bool{}, map[string]bool{}
		for _, l := range labeled.FindAllStringSubmatch(html, -1) {
			labels[l[1]] = true
		}
		for _, id := range ids.FindAllStringSubmatch(html, -1) {
			require.False(t, seen[id[1]], "%s: duplicate id %s", name, id[1])
			seen[id[1]] = true
		}
		for _, c := range control.FindAllString(html, -1) {
			if strings.Contains(c, `type="hidden"`) {
				continue
			}
			require.True(t, labels[ids.FindStringSubmatch(c)[1]], "%s: %s has no label", name, c)
		}
	}
}

func TestProxyPage_ShowsInstanceAndStoppedReplacements(t *testing.T) {
	t.Parallel()
	p := withCondition(v1.ConditionReplacementStopped, v1.ConditionTrue, v1.ReasonNeverHealthy, "")
	p.Status.InstanceSpec = &v1.InstanceSpec{Port: 8080, Placement: v1.Placement{Zone: "old-zone"}}
	p.Status.AwaitingProbe = true
	got := page.NewProxy(page.ProxyInput{Now: now, Proxy: p})
	require.Equal(t, []string{"203.0.113.7:8080", "old-zone", "NeverHealthy", "probing"},
		[]string{got.Address, got.Place, got.Error, got.Health.Text})
	require.Equal(t, page.Bad, got.Conditions[0].Status.Tone)
	require.True(t, page.Matches(p, "old-zone"))
}
