package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// checkedPrices are the prices that the last scheduled provider check found.
type checkedPrices struct {
	price.ByProvider
	err error // why there is no check
}

// readPrices needs a worker only in a new fleet, which has had no scheduled check yet. Prices are an extra, so it gives
// up early and never fails a command.
func (a *app) readPrices(ctx context.Context, f Fleet) checkedPrices {
	if !a.isTableOutput() {
		return checkedPrices{}
	}
	ctx, cancel := context.WithTimeout(ctx, providerLookupTimeout)
	defer cancel()
	var last providercheck.Result
	_, err := f.LastResult(ctx, providercheck.Schedule, &last)
	if errors.Is(err, fleet.ErrNoRun) {
		if fresh, runErr := runProviderCheck(ctx, f, "prices"); runErr == nil {
			last = fresh
			err = nil
		}
	}
	if err != nil {
		return checkedPrices{err: err}
	}
	prices := price.ByProvider{}
	for _, p := range last.Providers {
		prices[p.Provider] = p.Prices
	}
	return checkedPrices{ByProvider: prices}
}

// fields returns the lines of describe for an estimate that involves the named providers.
func (c checkedPrices) fields(e *price.Estimate, providers ...string) [][2]string {
	if e.Free() {
		return [][2]string{{"Cost", e.Monthly()}}
	}
	var notes []string
	if source := e.Source(); source != "" {
		notes = append(notes, "before tax, from "+source)
	}
	for _, name := range providers {
		if note := c.whyMissing(name); note != "" && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	return [][2]string{{"Cost", e.Monthly()}, {"Traffic", e.Traffic()}, {"Prices", strings.Join(notes, "; ")}}
}

// whyMissing returns "" if the provider's prices were read.
func (c checkedPrices) whyMissing(provider string) string {
	switch prices, checked := c.ByProvider[provider]; {
	case errors.Is(c.err, fleet.ErrNoRun):
		return "none until the first provider check"
	case c.err != nil:
		return "the last provider check could not be read"
	case !checked:
		return fmt.Sprintf("%q was not in the last provider check", provider)
	case prices == nil:
		return fmt.Sprintf("add a price block to %q in the providers file", provider)
	case prices.Error != "":
		return fmt.Sprintf("%q: %s", provider, prices.Error)
	default:
		return ""
	}
}

// poolCosts holds what the cost columns of a table of Pools need.
type poolCosts struct {
	prices  price.ByProvider
	members price.Members
}

// readPoolCosts reads nothing unless the table has those columns. What it cannot read in time is
// shown as unknown.
func (a *app) readPoolCosts(ctx context.Context, f Fleet) poolCosts {
	if a.output != outputWide {
		return poolCosts{}
	}
	prices := a.readPrices(ctx, f).ByProvider
	if prices == nil {
		return poolCosts{}
	}
	ctx, cancel := context.WithTimeout(ctx, providerLookupTimeout)
	defer cancel()
	proxies, _ := f.List(ctx, a.namespace)
	return poolCosts{prices, price.GroupMembers(proxies)}
}

// warnUnowned adds to a table of costs the instances that no row has.
func (a *app) warnUnowned(ctx context.Context, f Fleet, prices price.ByProvider) {
	ctx, cancel := context.WithTimeout(ctx, providerLookupTimeout)
	defer cancel()
	last, _ := f.LastCollection(ctx) // as for the prices
	var e price.Estimate
	if prices.AddUnowned(&e, last.Unowned) > 0 {
		a.warn("the last sweep found instances without a proxy; cost: %s; "+
			"\"egressfleet gc plan\" lists those that remain", e.Monthly())
	}
}

func (c poolCosts) table(v view, pools []v1.Pool) string {
	v.costs = c
	return poolTable(v, pools)
}

func (c poolCosts) cells(p v1.Pool) []string {
	e := c.prices.Pool(p, c.members.Of(p))
	return []string{e.Total(), e.Traffic(), e.Source()}
}

// priceTable renders the price of one instance of each provider's default machine type, with its
// address. It is empty if no provider bills a known price.
func priceTable(v view, providers []v1.Provider) string {
	rows := [][]string{{"PROVIDER", "INSTANCE/MONTH", "TRAFFIC", "PRICES", "ERROR"}}
	for _, p := range providers {
		var e price.Estimate
		e.Add(price.FromAPI(p.Prices), "", 1)
		if p.Prices != nil && !e.Free() {
			rows = append(rows, []string{p.Name, e.Total(), e.Traffic(), e.Source(), oneLine(p.Prices.Error)})
		}
	}
	if len(rows) == 1 {
		return ""
	}
	return "\n" + v.Table("", rows)
}
