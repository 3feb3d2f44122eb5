package runsummary

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/provider/price"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
)

// Cost is an estimate before tax and before any included traffic. Amounts are by currency.
type Cost struct {
	// Total is what the instances have cost while the run lasted, and Traffic.
	Total map[string]float64 `json:"total"`
	// AtMost is Total if every instance has got its dearest fallback machine type.
	AtMost    map[string]float64 `json:"atMost"`
	Traffic   map[string]float64 `json:"traffic"`
	Instances int                `json:"instances"`

	// The amounts leave out what these three describe.
	UnpricedInstances int   `json:"unpricedInstances"`
	UnpricedBytes     int64 `json:"unpricedBytes"`
	Unlisted          bool  `json:"unlisted,omitempty"` // a backend has never answered

	listBytes int64 // the part of UnpricedBytes that a list has carried
}

// Meter follows the instances of a fleet through the listings of a run.
type Meter struct {
	start time.Time

	instances map[[2]string]*meteredInstance // by provider and ID
	prices    price.ByProvider
	answered  map[string]bool // by provider
}

type meteredInstance struct {
	inventory.Resource
	goneBy time.Time // zero while it exists
}

// NewMeter returns a Meter for a run that began at start.
func NewMeter(start time.Time) *Meter {
	return &Meter{
		start:     start,
		instances: map[[2]string]*meteredInstance{},
		prices:    price.ByProvider{},
		answered:  map[string]bool{},
	}
}

// Add notes a listing.
func (m *Meter) Add(listing inventory.Listing, at time.Time) {
	for _, b := range listing.Backends {
		if b.Current {
			m.answered[b.Name] = m.answered[b.Name] || b.Err == nil
		}
	}
	for _, known := range m.instances {
		if known.goneBy.IsZero() && listing.Covers(known.Provider.Name) {
			known.goneBy = at // unless it is listed again below
		}
	}
	for _, r := range listing.Resources {
		if r.Leftover {
			continue
		}
		m.instances[[2]string{r.Provider.Name, r.ID}] = &meteredInstance{Resource: r}
		if prices := r.Prices.API(); prices != nil {
			m.prices[r.Provider.Name] = prices
		}
	}
}

// IsBilled reports whether a provider has had an instance that is not known to be free.
func (m *Meter) IsBilled(provider string) bool {
	var estimate price.Estimate
	for _, i := range m.instances {
		if i.Provider.Name == provider {
			estimate.Add(i.Prices, price.MachineTypeOf(i.Instance), 1)
		}
	}
	return !estimate.Free()
}

// Cost returns the estimate for a run that has ended. providerBytes is as in runlink.Traffic.
func (m *Meter) Cost(end time.Time, providerBytes map[string]int64) Cost {
	c := Cost{Total: map[string]float64{}, AtMost: map[string]float64{}, Instances: len(m.instances)}
	c.Traffic, c.UnpricedBytes = m.prices.Traffic(providerBytes)
	c.listBytes = providerBytes[""] // the exits of a list have no provider
	for currency, amount := range c.Traffic {
		c.Total[currency] = amount
		c.AtMost[currency] = amount
	}
	for _, i := range m.instances {
		prices := price.FromAPI(m.prices[i.Provider.Name])
		low, high, complete := prices.Monthly(price.MachineTypeOf(i.Instance))
		if !complete {
			c.UnpricedInstances++
		}
		if high > 0 {
			months := m.monthsOf(i, end)
			c.Total[prices.Currency] += months * low
			c.AtMost[prices.Currency] += months * high
		}
	}
	for _, hasAnswered := range m.answered {
		c.Unlisted = c.Unlisted || !hasAnswered
	}
	return c
}

// monthsOf returns the share of its monthly price that an instance has cost during the run. One that was created during
// the run is charged for each started step. An older one was running anyway, and counts only for the run's time.
func (m *Meter) monthsOf(i *meteredInstance, end time.Time) float64 {
	const clockSkew = 5 * time.Second // between this machine and the backend, whose times may also lack fractions
	billing := price.BillingOf(i.Provider.Type, i.BillingStep)
	if i.CreatedAt.Before(m.start.Add(-clockSkew)) {
		billing.Step = 0
	}
	from := timing.Latest(m.start, i.CreatedAt)
	until := timing.Earliest(i.goneBy, end)
	return billing.Months(max(until.Sub(from), time.Second))
}
