package page

import (
	"cmp"
	"maps"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// Cost is the monthly estimate for some proxies. It is zero if there is nothing to show.
type Cost struct {
	Total   string // such as "35.64 USD" or "unknown"
	Covers  string // what the total includes and lacks
	Traffic string
	Source  string
	Unowned int // the instances in the total that have no proxy
}

func fleetCost(prices price.ByProvider, proxies []v1.Proxy, unowned []v1.UnownedInstances) Cost {
	if len(proxies) == 0 && len(unowned) == 0 {
		return Cost{}
	}
	e := prices.Proxies(proxies...)
	added := prices.AddUnowned(e, unowned)
	c := costOf(e)
	c.Unowned = added
	return c
}

func costOf(e *price.Estimate) Cost {
	if e.Free() {
		return Cost{Total: e.Total()}
	}
	c := Cost{Total: e.Total(), Covers: e.Covers(), Traffic: e.Traffic()}
	if source := e.Source(); source != "" {
		c.Source = "Before tax, from " + source + "."
	} else {
		c.Source = "Prices come from the provider's backend, or from its price block in the providers file."
	}
	return c
}

// costTable breaks a Cost down by provider. Without rows it is not shown.
type costTable struct {
	Cost
	Rows       []costRow
	HasTraffic bool
}

type costRow struct {
	Provider              string
	Instances             int
	Monthly, TrafficPrice string
	Bytes, BytesCost      string // of the traffic so far
}

// costRows has a row for each provider that has instances or has carried bytes.
func costRows(
	prices price.ByProvider, proxies []v1.Proxy, unowned []v1.UnownedInstances, bytes map[string]int64,
) (rows []costRow) {
	names := slices.Collect(maps.Keys(bytes))
	proxiesOf := map[string][]v1.Proxy{}
	for _, p := range proxies {
		proxiesOf[p.Spec.Provider] = append(proxiesOf[p.Spec.Provider], p)
		names = append(names, p.Spec.Provider)
	}
	unownedOf := map[string][]v1.UnownedInstances{}
	for _, u := range unowned {
		unownedOf[u.Provider] = append(unownedOf[u.Provider], u)
		names = append(names, u.Provider)
	}

	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		e := prices.Proxies(proxiesOf[name]...)
		prices.AddUnowned(e, unownedOf[name])
		instances := e.Instances()
		if instances == 0 { // traffic has a price even so
			e.Add(price.FromAPI(prices[name]), "", 0)
		}

		row := costRow{
			Provider: cmp.Or(name, "proxy list"), Instances: instances, Monthly: e.Total(), TrafficPrice: e.Traffic(),
		}
		if n := bytes[name]; n > 0 {
			traffic := v1.Traffic{ReceivedBytes: n}
			traffic.Cost, traffic.UnpricedBytes = prices.Traffic(map[string]int64{name: n})
			row.Bytes = traffictext.Bytes(float64(n))
			if len(traffic.Cost) > 0 { // otherwise the price says why there is no amount
				row.BytesCost = traffictext.Cost(traffic)
			}
		}
		rows = append(rows, row)
	}
	return rows
}
