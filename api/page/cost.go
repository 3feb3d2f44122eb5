package page

import "github.com/egressfleet/egressfleet/internal/provider/price"

// Cost is the monthly estimate for some proxies. It is zero if there is nothing to show.
type Cost struct {
	Total   string // such as "35.64 USD" or "unknown"
	Covers  string // what the total includes and lacks
	Traffic string
	Source  string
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
