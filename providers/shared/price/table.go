package price

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// Table holds the prices of one provider. In the zero Table, every price is unknown.
type Table struct {
	Currency string // empty if nothing is billed
	Source   string
	AsOf     string // a date, such as 2026-12-01
	// Defaults are the machine types that an instance may get if its placement names none.
	Defaults []string
	// Types are the prices by machine type. They do not repeat Currency and Source.
	Types []providers.Price
	// Other is the price of any machine type that Types lacks.
	Other providers.Price
	// Places are the only regions and zones in which the prices hold. If it is empty, they hold in all.
	Places []string
}

// For returns the price of each machine type that an instance may get: the given type, or the
// defaults if it is empty. The result has at least one element.
func (t Table) For(machineType string) []providers.Price {
	names := []string{machineType}
	if machineType == "" && len(t.Defaults) > 0 {
		names = t.Defaults
	}
	prices := make([]providers.Price, len(names))
	for i, name := range names {
		p := t.Other
		if j := slices.IndexFunc(t.Types, func(p providers.Price) bool { return p.MachineType == name }); j >= 0 {
			p = t.Types[j]
		}
		p.MachineType = name
		p.Currency = t.Currency
		p.Source = t.Source
		prices[i] = p
	}
	return prices
}

// Free returns the prices of a provider that bills nothing.
func Free() Table {
	return Table{Other: providers.Price{Instance: new(0.0), Address: new(0.0), TrafficPerTB: new(0.0)}}
}

// Of returns the prices of p: from its backend if it is a providers.Quoter, and otherwise as Stated does. If
// the backend fails, Of returns the error together with the stated prices.
func Of(ctx context.Context, p providers.Provider) (Table, error) {
	quoter, ok := providers.As[providers.Quoter](p)
	if !ok {
		return Stated(p), nil
	}
	quotes, err := quoter.Quotes(ctx)
	if err == nil {
		err = checkQuotes(quotes)
	}
	var places []string
	if regional, ok := providers.As[Regional](p); ok && err == nil {
		places, err = regional.QuotedPlaces(ctx)
	}
	if err != nil {
		return Stated(p), fmt.Errorf("get prices: %w", err)
	}
	t := Table{
		Currency: quotes[0].Currency, Source: quotes[0].Source, AsOf: time.Now().UTC().Format(time.DateOnly),
		Defaults: defaultTypes(p, quotes[0].MachineType), Places: places,
	}
	for _, q := range quotes {
		q.Currency = ""
		q.Source = ""
		t.Types = append(t.Types, q)
	}
	return t, nil
}

// checkQuotes rejects an answer from which no sum can be made.
func checkQuotes(quotes []providers.Price) error {
	if len(quotes) == 0 {
		return errors.New("the backend lists none")
	}
	for _, q := range quotes {
		if !isCurrency(q.Currency) || q.Currency != quotes[0].Currency {
			return errors.New("the backend does not give them in one currency")
		}
		for _, amount := range []*float64{q.Instance, q.Address, q.TrafficPerTB, &q.IncludedTB} {
			if amount != nil && !isAmount(*amount) {
				return fmt.Errorf("the backend gives %v for %.64q", *amount, q.MachineType)
			}
		}
	}
	return nil
}

// Stated returns the prices from the price block of p without contacting its backend.
func Stated(p providers.Provider) Table {
	var t Table
	if s, ok := providers.As[*stated](p); ok {
		t = s.table
	} else if _, ok := providers.As[Unbilled](p); ok {
		t = Free()
	}
	t.Defaults = defaultTypes(p, "")
	return t
}

// defaultTypes returns the default machine type of p, or first if p does not tell it, and its fallbacks.
func defaultTypes(p providers.Provider, first string) (names []string) {
	if sized, ok := providers.As[Sized](p); ok {
		first = cmp.Or(sized.DefaultMachineType(), first)
	}
	if first != "" {
		names = []string{first}
	}
	if f, ok := providers.As[FallingBack](p); ok {
		names = append(names, f.FallbackMachineTypes()...)
	}
	return names
}

// Attach returns p with the prices of its price block, for Of and Stated to find.
func Attach(p providers.Provider, t Table) providers.Provider { return &stated{p, t} }

type stated struct {
	providers.Provider
	table Table
}

func (s *stated) Unwrap() providers.Provider { return s.Provider }
