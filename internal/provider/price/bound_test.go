package price_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/provider/price"
	"github.com/egressfleet/egressfleet/providers"
)

// sizes has a small default and a large type, for each of which an hour of an average month costs a round amount.
func sizes() price.Table {
	return price.Table{Currency: "USD", Defaults: []string{"small"}, Types: []providers.Price{
		{MachineType: "small", Instance: new(7.0), Address: new(0.3), TrafficPerTB: new(100.0)},
		{MachineType: "large", Instance: new(72.7), Address: new(0.3), TrafficPerTB: new(100.0)},
	}}
}

func TestBound_StatesTheMostOrWhatIsMissing(t *testing.T) {
	t.Parallel()
	monthly := []v1.Budget{{Provider: "a", Per: "month", Bytes: 500e9}, {Token: "admin", Per: "month", Bytes: 1}}
	daily := append([]v1.Budget{{Provider: "a", Per: "day", Bytes: 10e9}}, monthly...)
	five := func(change func(*price.Limits)) []price.Limits {
		l := price.Limits{Provider: "a", Prices: sizes(), MaxInstances: new(5)}
		change(&l)
		return []price.Limits{l, {Provider: "lab", Prices: price.Free()}}
	}
	unchanged := func(*price.Limits) {}
	placed := func(placements ...v1.Placement) []price.Limits {
		return five(func(l *price.Limits) {
			l.Prices.Places = []string{"eu", "eu-1"}
			l.Placements = placements
			l.Instances = 6
		})
	}
	trafficOnly := price.Table{Currency: "USD", Other: providers.Price{
		Instance: new(0.0), Address: new(0.0), TrafficPerTB: new(2.0),
	}}

	for want, row := range map[string]struct {
		limits    []price.Limits
		budgets   []v1.Budget
		isBounded bool
	}{
		"":                          {[]price.Limits{{Provider: "lab", Prices: price.Free()}}, nil, true},
		"at most 87.20 USD a month": {five(unchanged), monthly, true},
		"at most 68.20 USD a month": {five(unchanged), daily, true},
		"at most 422.00 USD a month": {
			five(func(l *price.Limits) { l.MachineTypes = []string{"large"} }), monthly, true,
		},
		"at most 124.40 USD a month": {five(func(l *price.Limits) { l.Instances = 10 }), monthly, true},
		"nothing":                    {five(func(l *price.Limits) { l.MaxInstances = new(0) }), nil, true},
		"at most 93.52 USD a month, plus an hour for each replacement on a": {
			five(func(l *price.Limits) { l.Type, l.BillingStep = "hetzner", time.Hour }), monthly, true,
		},
		"at most 93.52 USD a month": {five(func(l *price.Limits) { l.Type = "hetzner" }), monthly, true},
		"at most 87.20 USD a month, plus 10 minutes for each replacement on a": {
			five(func(l *price.Limits) { l.BillingStep = 10 * time.Minute }), monthly, true,
		},
		"at most 87.20 USD a month, plus 24 hours for each replacement on a": {
			five(func(l *price.Limits) { l.BillingStep = 24 * time.Hour }), monthly, true,
		},
		"at most 87.20 USD a month, plus 90 seconds for each replacement on a": {
			five(func(l *price.Limits) { l.BillingStep = 90 * time.Second }), monthly, true,
		},
		"at most 94.64 USD a month": {
			placed(v1.Placement{}, v1.Placement{Region: "eu"}, v1.Placement{Zone: "eu-1"}), monthly, true,
		},
		"unknown, because a has no prices for asia or sin until its locations are set": {
			placed(v1.Placement{Zone: "sin"}, v1.Placement{Region: "asia"}, v1.Placement{Zone: "sin"}), monthly, true,
		},
		"at most 87.20 USD + unknown a month": {
			five(func(l *price.Limits) { l.MachineTypes = []string{"unlisted"} }), monthly, true,
		},
		"an unknown amount, because prices are missing": {
			five(func(l *price.Limits) { l.Prices = price.Table{} }), monthly, true,
		},
		"at most 1.00 USD a month": {[]price.Limits{{Provider: "a", Prices: trafficOnly}}, monthly, true},
		"at most 37.20 USD a month; traffic has no bound, because no budget names a": {five(unchanged), nil, false},
		"no bound, because there is no maxInstances for a": {
			five(func(l *price.Limits) { l.MaxInstances = nil }), monthly, false,
		},
		"no bound, because there is no maxInstances for a, and no budget names a": {
			five(func(l *price.Limits) { l.MaxInstances = nil }), nil, false,
		},
		"no bound, because no budget names static (the proxy list)": {
			[]price.Limits{{Provider: v1.ListProvider}}, monthly, false,
		},
	} {
		text, isBounded := price.Bound(row.limits, row.budgets)
		require.Equal(t, want, text)
		require.Equal(t, row.isBounded, isBounded, want)
	}
}

func TestProxies_PricesEachInstanceAsItWasCreated(t *testing.T) {
	t.Parallel()
	proxy := func(id, machineType, reason string) v1.Proxy {
		return v1.Proxy{Spec: v1.ProxySpec{Provider: "a"}, Status: v1.ProxyStatus{
			ProviderID: id, MachineType: machineType,
			Conditions: []v1.Condition{{Type: v1.ConditionProvisioned, Reason: reason}},
		}}
	}
	e := price.ByProvider{"a": sizes().API()}.Proxies(
		proxy("1", "large", v1.ReasonCreated),
		proxy("2", "", v1.ReasonPermanentError), // it runs, but cannot be read
		proxy("", "", v1.ReasonMaxInstancesReached),
		proxy("3", "", v1.ReasonCreateFailed),
	)
	require.Equal(t, "80.30 USD a month for 2 instances with their addresses", e.Monthly())
	marked := providers.Instance{SpecMark: `{"placement":{"machineType":"small"}}`, MachineType: "large"}
	require.Equal(t, "large", price.MachineTypeOf(marked))
}

func TestUnpricedPlaces_AreNoneIfPricesHoldEverywhereOrNothingRuns(t *testing.T) {
	t.Parallel()
	l := price.Limits{Placements: []v1.Placement{{Region: "us"}}}
	require.Empty(t, l.UnpricedPlaces())
	l.Prices.Places = []string{"eu"}
	require.Equal(t, []string{"us"}, l.UnpricedPlaces())
	l.MaxInstances = new(0)
	require.Empty(t, l.UnpricedPlaces())
}
