package runsummary

import (
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/providers/shared/price"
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
//
// Listings are all that it knows. A deleted instance counts until the next listing that covers its provider, a resized
// one has its new price from the next listing, and one that no listing shows is missed. A replaced instance, as after a
// preemption, counts beside its replacement. A restarted one counts once, and is priced while it is off too.
type Meter struct {
	start time.Time

	instances []*meteredInstance            // in the order in which they were first listed
	byID      map[string][]*meteredInstance // the same; a replacement may have the ID of its predecessor
	prices    price.ByProvider
	answered  map[string]bool // by provider
}

type meteredInstance struct {
	// Resource is from the latest listing, except that CreatedAt is the earliest that any has shown.
	inventory.Resource
	goneBy time.Time // zero while it exists
	// sizes has the machine types that it has had, oldest first. There is at least one.
	sizes []size
}

// size is a machine type, and the time of the first listing that has shown it.
type size struct {
	machineType string
	listedAt    time.Time
}

// NewMeter returns a Meter for a run that began at start.
func NewMeter(start time.Time) *Meter {
	return &Meter{
		start:    start,
		byID:     map[string][]*meteredInstance{},
		prices:   price.ByProvider{},
		answered: map[string]bool{},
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
		m.findOrAdd(r).update(r, at)
		if prices := r.Prices.API(); prices != nil {
			m.prices[r.Provider.Name] = prices
		}
	}
}

// findOrAdd returns the record of r. An instance that has had its ID was gone by the time that r was created.
func (m *Meter) findOrAdd(r inventory.Resource) *meteredInstance {
	for _, known := range slices.Backward(m.byID[r.ID]) {
		if r.IsSameInstance(known.Resource) {
			return known
		}
	}
	for _, known := range m.byID[r.ID] {
		if known.Provider.Name == r.Provider.Name && known.CreatedAt.Before(r.CreatedAt) {
			known.goneBy = timing.Earliest(known.goneBy, r.CreatedAt)
		}
	}
	added := new(meteredInstance)
	m.instances = append(m.instances, added)
	m.byID[r.ID] = append(m.byID[r.ID], added)
	return added
}

func (i *meteredInstance) update(r inventory.Resource, at time.Time) {
	r.CreatedAt = timing.Earliest(i.CreatedAt, r.CreatedAt) // a restart on EC2 moves it
	i.Resource = r
	i.goneBy = time.Time{}

	machineType := price.MachineTypeOf(r.Instance)
	if len(i.sizes) == 0 || machineType != i.sizes[len(i.sizes)-1].machineType {
		i.sizes = append(i.sizes, size{machineType: machineType, listedAt: at})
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
		m.charge(&c, i, end)
	}
	for _, hasAnswered := range m.answered {
		c.Unlisted = c.Unlisted || !hasAnswered
	}
	return c
}

// charge adds an instance to c. Each of its machine types is charged until a listing has shown the next, and a billing
// step has the price of the type at its start.
func (m *Meter) charge(c *Cost, i *meteredInstance, end time.Time) {
	prices := price.FromAPI(m.prices[i.Provider.Name])
	billing := m.billingOf(i)
	from := timing.Latest(m.start, i.CreatedAt)
	isPriced := true
	charged := 0.0 // months
	var least, most float64
	for n, s := range i.sizes {
		until := timing.Earliest(i.goneBy, end)
		if next := n + 1; next < len(i.sizes) {
			until = timing.Earliest(until, i.sizes[next].listedAt)
		}
		months := billing.Months(max(until.Sub(from), time.Second)) - charged
		charged += months

		low, high, complete := prices.Monthly(s.machineType)
		isPriced = isPriced && complete
		least += months * low
		most += months * high
	}

	if most > 0 {
		c.Total[prices.Currency] += billing.WithMinimum(least, prices.Currency)
		c.AtMost[prices.Currency] += billing.WithMinimum(most, prices.Currency)
	}
	if !isPriced {
		c.UnpricedInstances++
	}
}

// billingOf returns how an instance counts in the run. One that was created during the run is charged for each started
// step, and at least the cloud's minimum. An older one was running anyway, and counts only for the run's time.
func (m *Meter) billingOf(i *meteredInstance) price.Billing {
	const clockSkew = 5 * time.Second // between this machine and the backend, whose times may also lack fractions
	billing := price.BillingOf(i.Provider.Type, i.BillingStep)
	if i.CreatedAt.Before(m.start.Add(-clockSkew)) {
		return billing.Prorated()
	}
	return billing
}
