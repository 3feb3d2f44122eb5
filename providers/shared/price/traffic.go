package price

import (
	"maps"
	"slices"

	"github.com/egressfleet/egressfleet/providers"
)

// BytesPerTB is the terabyte of every price. Clouds bill in binary units, which providers convert.
const BytesPerTB = 1e12

// Traffic estimates what the bytes of each provider cost, by currency and before any included
// traffic. Bytes that are not billed add nothing, and those without a price are returned as unpriced.
func (b ByProvider) Traffic(bytes map[string]int64) (cost map[string]float64, unpriced int64) {
	cost = map[string]float64{}
	for _, provider := range slices.Sorted(maps.Keys(bytes)) { // a sum of floats depends on its order
		t, n := FromAPI(b[provider]), bytes[provider]
		switch perTB, known := t.highestTrafficPrice(); {
		case !known:
			unpriced += n
		case t.Currency != "" && n > 0:
			cost[t.Currency] += float64(n) * perTB / BytesPerTB
		}
	}
	return cost, unpriced
}

// highestTrafficPrice considers every machine type, because a gateway counts bytes only by provider.
func (t Table) highestTrafficPrice() (perTB float64, known bool) {
	for _, p := range append([]providers.Price{t.Other}, t.Types...) {
		if p.TrafficPerTB != nil {
			perTB, known = max(perTB, *p.TrafficPerTB), true
		}
	}
	return perTB, known
}
