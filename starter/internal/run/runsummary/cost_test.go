package runsummary

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// vmCreatedAt returns an instance of a user's own provider that was created so many minutes into the run. A minute
// costs 1 USD, or 10 on the type "large".
func vmCreatedAt(minute time.Duration, changes ...func(*inventory.Resource)) inventory.Resource {
	const minutesPerMonth = 730 * 60.0
	r := inventory.Resource{
		Instance: providers.Instance{ID: "a", UID: "u", MachineType: "small", CreatedAt: start.Add(minute * time.Minute)},
		Provider: registry.Entry{Name: "cloud", Type: "mine"},
		Prices: price.Table{Currency: "USD", Types: []providers.Price{
			{MachineType: "small", Instance: new(minutesPerMonth), Address: new(0.0)},
			{MachineType: "large", Instance: new(10 * minutesPerMonth), Address: new(0.0)},
		}},
	}
	for _, change := range changes {
		change(&r)
	}
	return r
}

func TestMeter_FollowsEachInstanceThroughItsListings(t *testing.T) {
	t.Parallel()
	allocated := func(r *inventory.Resource) { r.HasAllocatedID = true }
	hourly := func(r *inventory.Resource) { r.BillingStep = time.Hour }
	large := func(r *inventory.Resource) { r.MachineType = "large" }
	unpriced := func(r *inventory.Resource) { r.MachineType = "unlisted" }
	undated := func(r *inventory.Resource) { r.CreatedAt = time.Time{} }
	renamed := func(r *inventory.Resource) { r.Provider.Name = "renamed" }

	// shown returns a complete listing with one instance.
	shown := func(minute time.Duration, changes ...func(*inventory.Resource)) inventory.Listing {
		r := vmCreatedAt(minute, changes...)
		backend := inventory.Backend{Backend: statedir.Backend{Name: r.Provider.Name, Current: true}}
		return inventory.Listing{Backends: []inventory.Backend{backend}, Resources: []inventory.Resource{r}}
	}
	empty := inventory.Listing{Backends: shown(0).Backends}
	partial := shown(14)
	partial.Backends[0].Err = errors.New("a zone is down")

	type listings = []inventory.Listing // every ten minutes; the run ends with the last
	for name, row := range map[string]struct {
		listings            listings
		instances, unpriced int
		total               float64
	}{
		"unchanged":                     {listings{shown(1), shown(1)}, 1, 0, 19},
		"created again":                 {listings{shown(1), shown(14), shown(14)}, 2, 0, 29},
		"created again after a gap":     {listings{shown(1), empty, shown(25)}, 2, 0, 19 + 5},
		"created again, listed in part": {listings{shown(1), partial}, 2, 0, 19},
		"created again on another type": {listings{shown(1), shown(14, large)}, 2, 0, 13 + 60},
		"created again, billed hourly":  {listings{shown(1, hourly), shown(14, hourly)}, 2, 0, 120},
		"restarted":                     {listings{shown(1, allocated), shown(14, allocated)}, 1, 0, 19},
		"older than the run, restarted": {listings{shown(-99, allocated, hourly), shown(14, allocated, hourly)}, 1, 0, 20},
		"missing from one listing":      {listings{shown(1), empty, shown(1)}, 1, 0, 29},
		"undated in one listing":        {listings{shown(1), shown(1, undated), shown(14)}, 2, 0, 29},
		"on a provider that is renamed": {listings{shown(1), shown(1, renamed)}, 1, 0, 19},
		"resized":                       {listings{shown(1), shown(1, large), shown(1, large)}, 1, 0, 19 + 100},
		"resized and back":              {listings{shown(1, large), shown(1), shown(1, large)}, 1, 0, 190 + 10},
		"resized within its step":       {listings{shown(1, hourly), shown(1, hourly, large)}, 1, 0, 60},
		"resized to an unpriced type":   {listings{shown(1), shown(1, unpriced), shown(1, unpriced)}, 1, 1, 19},
	} {
		m := NewMeter(start)
		now := start
		for _, l := range row.listings {
			now = now.Add(10 * time.Minute)
			m.Add(l, now)
		}
		cost := m.Cost(now, nil)
		assert.Equal(t, row.instances, cost.Instances, name)
		assert.Equal(t, row.unpriced, cost.UnpricedInstances, name)
		assert.InDelta(t, row.total, cost.Total["USD"], 1e-6, name)
	}
}

func TestMeter_ChargesTheMinimumForANewInstance(t *testing.T) {
	t.Parallel()
	const monthly = 4.0
	for name, row := range map[string]struct {
		providerType  string
		createdMinute time.Duration
		runLasts      time.Duration
		want          float64
	}{
		"a short-lived Droplet":      {"digitalocean", 0, 10 * time.Minute, 0.01},
		"a Droplet past its minimum": {"digitalocean", 0, 7 * 24 * time.Hour, monthly / 4},
		"a Droplet from before":      {"digitalocean", -99, 42 * time.Minute, monthly / 960},
		"less than a minute on aws":  {"aws", 0, 10 * time.Second, monthly / (730 * 60)},
	} {
		vm := vmCreatedAt(row.createdMinute)
		vm.Provider.Type = row.providerType
		vm.Prices.Types[0].Instance = new(monthly)
		m := NewMeter(start)
		m.Add(inventory.Listing{Resources: []inventory.Resource{vm}}, start)
		cost := m.Cost(start.Add(row.runLasts), nil)
		assert.InDelta(t, row.want, cost.Total["USD"], 1e-9, name)
		assert.InDelta(t, row.want, cost.AtMost["USD"], 1e-9, name)
	}
}
