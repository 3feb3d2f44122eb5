package price_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/price"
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
		"at most 93.52 USD a month, plus an hour for each new instance on a": {
			five(func(l *price.Limits) { l.Type, l.BillingStep = "hetzner", time.Hour }), monthly, true,
		},
		"at most 93.52 USD a month": {five(func(l *price.Limits) { l.Type = "hetzner" }), monthly, true},
		"at most 87.20 USD a month, plus 10 minutes for each new instance on a": {
			five(func(l *price.Limits) { l.BillingStep = 10 * time.Minute }), monthly, true,
		},
		"at most 87.20 USD a month, plus 24 hours for each new instance on a": {
			five(func(l *price.Limits) { l.BillingStep = 24 * time.Hour }), monthly, true,
		},
		"at most 87.20 USD a month, plus 90 seconds for each new instance on a": {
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

func TestBound_CountsStepsAndMinimumCharges(t *testing.T) {
	t.Parallel()
	pool := func(replicas int, maxAge v1.Duration, spread ...v1.SpreadEntry) v1.PoolSpec {
		spec := v1.PoolSpec{Replicas: &replicas, Spread: spread}
		spec.Rotation.MaxAge = maxAge
		return spec
	}
	here, elsewhere := v1.SpreadEntry{Provider: "a"}, v1.SpreadEntry{Provider: "b"}
	type pools = []v1.PoolSpec
	const cent = " a month, plus 0.01 USD for each new instance on a"
	const minute = " a month, plus a minute for each new instance on a"

	for name, row := range map[string]struct {
		providerType string
		step         time.Duration
		monthly      float64
		pools        pools
		want         string
	}{
		"no rotation":   {"digitalocean", 0, 4, pools{pool(2, "", here)}, "22.14 USD" + cent},
		"slow rotation": {"digitalocean", 0, 4, pools{pool(2, "168h", here)}, "22.14 USD" + cent},
		"fast rotation": {
			"digitalocean", 0, 4, pools{pool(2, "10m", here)}, "111.42 USD" + cent + " after the first 8928",
		},
		"on another provider": {"digitalocean", 0, 4, pools{pool(2, "10m", elsewhere)}, "22.14 USD" + cent},
		"limited by its entry": {
			"digitalocean", 0, 4,
			pools{pool(4, "10m", elsewhere, v1.SpreadEntry{Provider: "a", Max: 1})},
			"66.78 USD" + cent + " after the first 4464",
		},
		"limited by the ceiling": {
			"digitalocean", 0, 4,
			pools{pool(33, "1h", here), pool(2, "10m", here)},
			"133.74 USD" + cent + " after the first 11160",
		},
		"a minute costs more than the minimum": {"digitalocean", 0, 560, nil, "3100.00 USD" + minute},
		"aws":                                  {"aws", 0, 7.3, pools{pool(2, "10m", here)}, "37.20 USD" + minute},
		"gcp":                                  {"gcp", 0, 7.3, nil, "37.20 USD" + minute},
		"hourly steps": {
			"hetzner", time.Hour, 6.24,
			pools{pool(2, "10m", here)},
			"126.48 USD a month, plus an hour for each new instance on a after the first 8928",
		},
	} {
		prices := price.Table{Currency: "USD", Other: providers.Price{
			Instance: &row.monthly, Address: new(0.0), TrafficPerTB: new(0.0),
		}}
		text, _ := price.Bound([]price.Limits{{
			Provider: "a", Type: row.providerType, BillingStep: row.step, Prices: prices, MaxInstances: new(5),
			Pools: row.pools,
		}}, nil)
		assert.Equal(t, "at most "+row.want, text, name)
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
