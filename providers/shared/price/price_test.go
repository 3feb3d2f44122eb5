package price_test

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

const listPrices = "{currency: USD, asOf: 2026-12-01, machineTypes: {small: 8.23, big: 30}, address: 3.65, " +
	"trafficPerTB: 90}"

func table(t *testing.T, block string, defaults ...string) price.Table {
	t.Helper()
	v, err := document.Format{Limit: 1 << 20}.One([]byte(block))
	require.NoError(t, err)
	table, err := price.ReadBlock(v)
	require.NoError(t, err)
	table.Defaults = defaults
	return table
}

func TestEstimate_NeverShowsUnknownAsZero(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		block, machineType string
		defaults           []string
		want               string
	}{
		{listPrices, "", []string{"small"}, "23.76 USD"},
		{listPrices, "big", []string{"small"}, "67.30 USD"},
		{listPrices, "huge", []string{"small"}, "7.30 USD + unknown"},
		{listPrices, "", nil, "7.30 USD + unknown"},
		{listPrices, "", []string{"big", "small"}, "23.76 to 67.30 USD"},
		{listPrices, "small", []string{"small", "big"}, "23.76 USD"},
		{listPrices, "", []string{"small", "huge"}, "7.30 to 23.76 USD + unknown"},
		{"{currency: EUR, instance: 4}", "", nil, "8.00 EUR + unknown"},
		{"{currency: EUR, instance: 4, address: 0, machineTypes: {a: 1}}", "b", nil, "8.00 EUR"},
		{"{currency: EUR, instance: 0, address: -0.0}", "", nil, "0.00 EUR"},
		{"{currency: EUR, instance: 0.001, address: 0}", "", nil, "0.01 EUR"},
		{"{currency: EUR, address: 0}", "", nil, "unknown"},
		{"{currency: EUR}", "", nil, "unknown"},
	} {
		var e price.Estimate
		e.Add(table(t, c.block, c.defaults...), c.machineType, 2)
		require.Equal(t, c.want, e.Total(), c)
	}
}

func TestDescribe_NamesTrafficSourceAndGaps(t *testing.T) {
	t.Parallel()
	require.Equal(t, "3.65 USD + unknown a month for 1 instance with its address (no price for huge); "+
		"traffic: 90.00 USD per TB; before tax, from the providers file, as of 2026-12-01",
		price.Describe(table(t, listPrices), "huge", 1))
	require.Equal(t, "nothing while there are no instances; traffic: 1.00 EUR per TB beyond 0.5 TB per instance; "+
		"before tax, from the providers file, undated",
		price.Describe(table(t, "{currency: EUR, trafficPerTB: 1, includedTB: 0.5}"), "", 0))
	require.Equal(t, "unknown for 2 instances with their addresses; traffic: unknown",
		price.Describe(price.Table{}, "", 2))
	require.Equal(t, "nothing is billed", price.Describe(price.Free(), "", 2))
}

func member(provider, machineType string) v1.Proxy {
	return v1.Proxy{
		Spec:   v1.ProxySpec{Provider: provider, Placement: v1.Placement{MachineType: machineType}},
		Status: v1.ProxyStatus{ProviderID: "1"},
	}
}

func TestPool_IsPricedByItsMembers(t *testing.T) {
	t.Parallel()
	stored, err := json.Marshal(price.ByProvider{
		"aws": table(t, listPrices, "small").API(), "local": price.Free().API(),
		"eu": table(t, "{currency: EUR, instance: 5, address: 1, trafficPerTB: 1}").API(),
	})
	require.NoError(t, err)
	var prices price.ByProvider
	require.NoError(t, json.Unmarshal(stored, &prices))
	pool := v1.Pool{Spec: v1.PoolSpec{Spread: []v1.SpreadEntry{{Provider: "aws"}}}}

	shrinking := member("aws", "small")
	shrinking.Status.InstanceSpec = &v1.InstanceSpec{Placement: v1.Placement{MachineType: "big"}}
	members := []v1.Proxy{member("aws", ""), shrinking, member("eu", ""), member("local", ""), member("eu", "")}
	require.Equal(t, "12.00 EUR + 45.53 USD", prices.Pool(pool, members).Total())

	e := prices.Pool(pool, append(members, member("rack", "")))
	require.Equal(t, "12.00 EUR + 45.53 USD + unknown a month for 6 instances with their addresses "+
		"(no price for instances and addresses on rack)", e.Monthly())
	require.Equal(t, "1.00 EUR per TB on eu or 90.00 USD per TB on aws or not billed on local or unknown on rack",
		e.Traffic())

	require.Equal(t, "0", prices.Pool(pool, nil).Total(), "an idle Pool")
	require.Equal(t, "90.00 USD per TB", prices.Pool(pool, nil).Traffic())
	pool.Status.Replicas = 2
	require.Equal(t, "unknown", prices.Pool(pool, nil).Total(), "the members could not be listed")
	require.Equal(t, "11.88 USD + unknown", prices.Pool(pool, members[:1]).Total(), "the list lags")
}

func TestShorten_LeavesDroppedTypesUnknown(t *testing.T) {
	t.Parallel()
	short := table(t, "{currency: USD, instance: 1, address: 0, machineTypes: {a: 2, b: 3, c: 4}}", "c").Shorten(1)
	for machineType, want := range map[string]string{"": "4.00 USD", "a": "2.00 USD", "b": "unknown"} {
		var e price.Estimate
		e.Add(short, machineType, 1)
		require.Equal(t, want, e.Total(), machineType)
	}
}

type backend struct {
	providers.Provider
	quotes []providers.Price
	err    error
}

func (b backend) Quotes(context.Context) ([]providers.Price, error) { return b.quotes, b.err }
func (backend) FallbackMachineTypes() []string                      { return []string{"second"} }

func quote(machineType, currency string, amount float64) providers.Price {
	return providers.Price{
		MachineType: machineType, Currency: currency, Instance: &amount, Address: new(0.5), Source: "an API",
	}
}

func TestOf_PrefersBackendAndCountsFallbacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := backend{quotes: []providers.Price{quote("first", "EUR", 5), quote("second", "EUR", 11), quote("x", "EUR", 99)}}
		got, err := price.Of(t.Context(), price.Attach(b, table(t, listPrices)))
		require.NoError(t, err)
		require.Equal(t, "11.00 to 23.00 EUR a month for 2 instances with their addresses; traffic: unknown; "+
			"before tax, from an API, as of 2000-01-01", price.Describe(got, "", 2))
	})
}

func TestOf_FallsBackToBlockWhenBackendIsWrong(t *testing.T) {
	t.Parallel()
	for name, b := range map[string]backend{
		"an error":       {err: errors.New("503")},
		"no prices":      {},
		"no currency":    {quotes: []providers.Price{quote("a", "", 1)}},
		"two currencies": {quotes: []providers.Price{quote("a", "EUR", 1), quote("b", "USD", 1)}},
		"negative":       {quotes: []providers.Price{quote("a", "EUR", -1)}},
		"not a number":   {quotes: []providers.Price{quote("a", "EUR", math.NaN())}},
	} {
		got, err := price.Of(t.Context(), price.Attach(b, table(t, listPrices)))
		require.Error(t, err, name)
		require.Equal(t, price.BlockSource, got.Source, name)
	}
}

func TestStated_LocalIsFreeUnlessPriced(t *testing.T) {
	t.Parallel()
	require.Equal(t, price.Free(), price.Stated(&local.Provider{}))
	require.Equal(t, "USD", price.Stated(price.Attach(&local.Provider{}, table(t, listPrices))).Currency)
}
