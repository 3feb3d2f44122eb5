package price

import (
	"maps"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// API returns the table as the provider check and the API carry it, or nil if it has no prices.
func (t Table) API() *v1.ProviderPrices {
	if t.Currency == "" && t.Other == (providers.Price{}) {
		return nil
	}
	p := &v1.ProviderPrices{
		Currency: t.Currency, Source: t.Source, AsOf: t.AsOf, DefaultMachineTypes: t.Defaults, Other: apiPrice(t.Other),
		Places: t.Places,
	}
	if len(t.Types) > 0 {
		p.MachineTypes = map[string]v1.InstancePrice{}
	}
	for _, typ := range slices.Backward(t.Types) { // the first of a name counts, as in For
		p.MachineTypes[typ.MachineType] = apiPrice(typ)
	}
	return p
}

func apiPrice(p providers.Price) v1.InstancePrice {
	return v1.InstancePrice{
		Instance: p.Instance, Address: p.Address, TrafficPerTB: p.TrafficPerTB, IncludedTB: p.IncludedTB,
	}
}

// FromAPI is the inverse of Table.API.
func FromAPI(p *v1.ProviderPrices) Table {
	if p == nil {
		return Table{}
	}
	t := Table{
		Currency: p.Currency, Source: p.Source, AsOf: p.AsOf, Defaults: p.DefaultMachineTypes, Other: priceOf("", p.Other),
		Places: p.Places,
	}
	for _, name := range slices.Sorted(maps.Keys(p.MachineTypes)) {
		t.Types = append(t.Types, priceOf(name, p.MachineTypes[name]))
	}
	return t
}

func priceOf(machineType string, p v1.InstancePrice) providers.Price {
	return providers.Price{
		MachineType: machineType, Instance: p.Instance, Address: p.Address, TrafficPerTB: p.TrafficPerTB,
		IncludedTB: p.IncludedTB,
	}
}

// Shorten returns a table with at most n machine types beside the defaults. The price of those
// that it leaves out is unknown.
func (t Table) Shorten(n int) Table {
	all := t.Types
	t.Types = nil
	for _, p := range all {
		switch {
		case slices.Contains(t.Defaults, p.MachineType):
			t.Types = append(t.Types, p)
		case n > 0:
			t.Types, n = append(t.Types, p), n-1
		default:
			t.Other.Instance = nil // it would stand in for this type
		}
	}
	return t
}
