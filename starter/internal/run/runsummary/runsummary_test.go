package runsummary

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

var start = time.Date(2026, 12, 1, 3, 0, 0, 0, time.UTC)

func summaryOf(traffic runlink.Traffic) *Summary {
	s := &Summary{StartedAt: start, EndedAt: start.Add(5 * time.Minute), CommandExitCode: new(3)}
	s.SetTraffic(traffic, NewLedger())
	return s
}

func TestText_ShowsEachCauseAndClaimsNothingAboutTunnels(t *testing.T) {
	t.Parallel()
	var traffic runlink.Traffic
	traffic.Site("quiet.example").Add(&runlink.Site{Requests: 900, ReceivedBytes: 2_500_000})
	traffic.Site("shop.example").Add(&runlink.Site{
		Requests: 60, Failures: map[string]int64{"siteError": 1, "rateLimited": 2}, SentBytes: 1000,
		Refusals: map[v1.Rule]int64{v1.RuleRobots: 4}, Unsigned: []v1.UnsignedReason{v1.UnsignedToken},
	})
	traffic.Site("hidden.example").Add(&runlink.Site{Requests: 1, Hidden: true})
	traffic.Site("reported.example").Add(&runlink.Site{
		Requests: 1, Failures: map[string]int64{"denied": 2}, Hidden: true, Uncounted: true,
		Unenforced: []v1.Limit{v1.LimitRate},
	})
	traffic.AddRejections("the request line \x1b[2J is malformed", 2)

	text := summaryOf(traffic).Text()
	require.NotContains(t, text, "\x1b")
	require.Contains(t, text, `egressfleet: the run took 5 minutes, and its command exited with 3
  SITE              REQUESTS      FAILED                                               REFUSED   BYTES
  shop.example      60            3 (rate limited×2, site error×1)                     robots×4  1 kB
  reported.example  at least 2    at least 2 (denied×2)                                -         0 B
  quiet.example     900           0                                                    -         2.5 MB
  hidden.example    1             not visible                                          -         0 B
  Total             at least 963  at least 5 (denied×2, rate limited×2, site error×1)  robots×4  2.5 MB
  Pages: 0 served, 0 missing
  The list of missing pages is not exact: tunnels have hidden URLs and statuses
  Cost: not billed
egressfleet: warning: turned away 2 requests: the request line `)
	require.Contains(t, text, "hidden requests to reported.example from the rate; leave out --no-intercept")
	require.Contains(t, text, "requests to shop.example have gone unsigned; name a token with the scope sign")
	require.NotContains(t, text, "directly")
}

func TestText_QuotesTheLatestErrorsOfTheWorstSites(t *testing.T) {
	t.Parallel()
	var traffic runlink.Traffic
	fail := func(site string, reasons ...string) {
		for _, reason := range reasons {
			traffic.Site(site).Add(&runlink.Site{Requests: 1, Failures: map[string]int64{"denied": 1}, LatestError: reason})
		}
	}
	fail("reported.example", "", "", "", "", "")
	fail("d.example", "first", "second", "third", "")
	fail("c.example", "one", "two", "three")
	fail("b.example", "one", "clear\x1b[2J")
	fail("a.example", "not shown")

	s := summaryOf(traffic)
	require.Regexp(t, `Total .*
  Pages: .*
  Latest error for d.example: third
  Latest error for c.example: three
  Latest error for b.example: clear[^\x1b\n]*
  Cost: `, s.Text())
	require.Equal(t, "not shown", s.Sites[4].LatestError)
	require.Empty(t, s.Total.LatestError)
}

func TestText_ShowsWhatAFailedStartHasCost(t *testing.T) {
	t.Parallel()
	s := &Summary{StartedAt: start, EndedAt: start.Add(3 * time.Minute)}
	s.Cost = Cost{Instances: 1, Total: map[string]float64{"EUR": 0.004}, AtMost: map[string]float64{"EUR": 0.004}}
	require.Equal(t, "egressfleet: the run took 3 minutes, and its command was not started\n"+
		"  Cost: <0.01 EUR, estimated for 1 instance and the traffic\n", s.Text())
}

func TestText_AddsUpTheSitesThatItDoesNotShow(t *testing.T) {
	t.Parallel()
	var traffic runlink.Traffic
	for i := range maxShownSites + 3 {
		traffic.Site(fmt.Sprint(i, ".example")).Add(&runlink.Site{Requests: 2, Unenforced: []v1.Limit{v1.LimitRate}})
	}
	text := summaryOf(traffic).Text()
	require.Regexp(t, `\(3 more\) +6 .*\n +Total +26 `, text)
	require.Contains(t, text, "0.example, 1.example, 10.example and 10 more")
}

func TestWarnings_SuspectADirectCrawlOnlyIfNothingHasArrived(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{failedOrDirect}, summaryOf(runlink.Traffic{}).Warnings)
	succeeded := &Summary{CommandExitCode: new(0)}
	succeeded.SetTraffic(runlink.Traffic{}, NewLedger())
	require.Equal(t, []string{probablyDirect}, succeeded.Warnings)

	var refused, rejected runlink.Traffic
	refused.Site("shop.example").Refusals[v1.RuleDeny]++
	rejected.AddRejections("no trust", 1)
	require.Empty(t, summaryOf(refused).Warnings)
	require.NotContains(t, summaryOf(rejected).Warnings, failedOrDirect)

	notStarted := new(Summary)
	notStarted.SetTraffic(runlink.Traffic{}, NewLedger())
	require.Empty(t, notStarted.Warnings)
	require.Empty(t, notStarted.Text())
	text, err := json.Marshal(notStarted)
	require.NoError(t, err)
	require.Contains(t, string(text), `"sites":[],"exits":[],"rejections":[]`)

	ledger := NewLedger()
	ledger.NoteGap()
	crashed := &Summary{CommandExitCode: new(0)}
	crashed.SetTraffic(runlink.Traffic{}, ledger)
	require.Len(t, crashed.Warnings, 1)
	require.Contains(t, crashed.Warnings[0], "may lack")
}

func TestWarnings_SuspectDistrustOnlyIfEveryTunnelWasAbandoned(t *testing.T) {
	t.Parallel()
	var traffic runlink.Traffic
	traffic.Site("probed.example").Add(&runlink.Site{Requests: 1, AbandonedTunnels: 1})
	traffic.Site("denied.example").Add(&runlink.Site{Refusals: map[v1.Rule]int64{v1.RuleDeny: 1}, AbandonedTunnels: 1})
	require.Empty(t, summaryOf(traffic).Warnings)
	traffic.Site("shop.example").Add(&runlink.Site{AbandonedTunnels: 1})
	require.Contains(t, summaryOf(traffic).Text(), "closed every tunnel to shop.example without a request")
}

func TestMeter_ChargesAsTheCloudDoes(t *testing.T) {
	t.Parallel()
	// An hour costs 1 EUR, or 2 on the fallback type, because a month of this cloud has 624.
	prices := price.Table{Currency: "EUR", Defaults: []string{"small", "large"}, Types: []providers.Price{
		{MachineType: "small", Instance: new(614.0), Address: new(10.0), TrafficPerTB: new(500.0)},
		{MachineType: "large", Instance: new(1238.0), Address: new(10.0), TrafficPerTB: new(500.0)},
	}}
	vm := func(id string, created time.Duration) inventory.Resource {
		return inventory.Resource{
			Instance: providers.Instance{ID: id, CreatedAt: start.Add(created)},
			Provider: registry.Entry{Name: "cloud", Type: "hetzner"}, Prices: prices, BillingStep: time.Hour,
		}
	}
	listing := func(err error, resources ...inventory.Resource) inventory.Listing {
		backend := inventory.Backend{Backend: statedir.Backend{Name: "cloud", Current: true}, Err: err}
		return inventory.Listing{Backends: []inventory.Backend{backend}, Resources: resources}
	}
	unpriced := vm("a", 0)
	unpriced.Prices = price.Table{}
	free := vm("a", 0)
	free.Prices = price.Free()
	leftover := vm("disk", 0)
	leftover.Leftover = true
	down := errors.New("down")

	for name, row := range map[string]struct {
		listings []inventory.Listing // every 30 minutes; the run ends with the last
		bytes    map[string]int64
		want     string
	}{
		"a started hour": {
			listings: []inventory.Listing{listing(nil, vm("a", time.Minute), leftover)},
			want:     "1.00 to 2.00 EUR, estimated for 1 instance and the traffic",
		},
		"the run's share of an older instance": {
			listings: []inventory.Listing{listing(nil, vm("a", -24*time.Hour))},
			want:     "0.50 to 1.00 EUR, estimated for 1 instance and the traffic",
		},
		"a replaced instance": {
			listings: []inventory.Listing{
				listing(nil, vm("a", 0)), listing(nil, vm("b", 45*time.Minute)), listing(nil, vm("b", 45*time.Minute)),
			},
			want: "2.00 to 4.00 EUR, estimated for 2 instances and the traffic",
		},
		"an instance outlasts a failed listing": {
			listings: []inventory.Listing{listing(nil, vm("a", 0)), listing(down), listing(down)},
			want:     "2.00 to 4.00 EUR, estimated for 1 instance and the traffic",
		},
		"traffic": {
			listings: []inventory.Listing{listing(nil, vm("a", 0))},
			bytes:    map[string]int64{"cloud": 1e9, "gone": 2000},
			want:     "1.50 to 2.50 EUR, estimated for 1 instance and the traffic; unknown for 2 kB of traffic",
		},
		"a list":   {bytes: map[string]int64{"": 2000}, want: "what you pay for your list, which carried 2 kB"},
		"no price": {listings: []inventory.Listing{listing(nil, unpriced)}, want: "unknown for 1 instance"},
		"no answer": {
			listings: []inventory.Listing{listing(down)},
			want:     "unknown for the instances of a provider that did not answer",
		},
		"free": {listings: []inventory.Listing{listing(nil, free)}, bytes: map[string]int64{"cloud": 5}, want: "not billed"},
	} {
		m := NewMeter(start)
		now := start
		for _, l := range row.listings {
			now = now.Add(30 * time.Minute)
			m.Add(l, now)
		}
		require.Equal(t, row.want, m.Cost(now, row.bytes).text(), name)
	}
}

func TestMeter_TellsABilledProviderFromAFreeOne(t *testing.T) {
	t.Parallel()
	m := NewMeter(start)
	m.Add(inventory.Listing{Resources: []inventory.Resource{
		{Provider: registry.Entry{Name: "cloud", Type: "gcp"}},
		{Provider: registry.Entry{Name: "here", Type: "local"}, Prices: price.Free()},
	}}, start)
	require.True(t, m.IsBilled("cloud"))
	require.False(t, m.IsBilled("here"))
}
