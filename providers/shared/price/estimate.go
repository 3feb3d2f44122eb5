package price

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

const (
	unknown   = "unknown"
	notBilled = "not billed"
)

// Describe returns one line with the estimate for n instances of a machine type, which is empty
// for the provider's default.
func Describe(t Table, machineType string, n int) string {
	var e Estimate
	e.Add(t, machineType, n)
	return e.String()
}

// Estimate is the monthly cost of instances with their addresses, on any number of providers. The
// zero Estimate has no instances.
type Estimate struct {
	instances int
	sums      map[string]span     // by currency
	missing   []string            // the parts that the sums lack, such as "addresses on aws"
	traffic   map[string][]string // the providers that charge each price
	sources   []string
}

// span is a range of amounts. Its ends differ if instances may get a fallback machine type.
type span struct{ low, high float64 }

// Add adds n instances of a machine type, which is empty for the provider's default.
func (e *Estimate) Add(t Table, machineType string, n int) { e.add("", t, machineType, n) }

func (e *Estimate) add(provider string, t Table, machineType string, n int) {
	if e.sums == nil {
		e.sums = map[string]span{}
		e.traffic = map[string][]string{}
	}
	e.instances += n
	prices := t.For(machineType)
	for _, p := range prices {
		e.traffic[trafficText(p)] = appendOnce(e.traffic[trafficText(p)], provider)
		if part := missingPart(p); part != "" && n > 0 {
			e.missing = appendOnce(e.missing, on(part, provider))
		}
	}
	if t.AsOf != "" {
		e.sources = appendOnce(e.sources, t.Source+", as of "+t.AsOf)
	} else if t.Source != "" {
		e.sources = appendOnce(e.sources, t.Source+", undated")
	}
	if each, known := spanOf(prices); known && n > 0 && t.Currency != "" {
		sum := e.sums[t.Currency]
		e.sums[t.Currency] = span{sum.low + float64(n)*each.low, sum.high + float64(n)*each.high}
	}
}

// Monthly returns the least and the most that the known parts of an instance cost in a month. The two differ if it may
// have got a fallback machine type.
func (t Table) Monthly(machineType string) (low, high float64, complete bool) {
	prices := t.For(machineType)
	each, _ := spanOf(prices)
	return each.low, each.high, !slices.ContainsFunc(prices, func(p providers.Price) bool { return missingPart(p) != "" })
}

// spanOf returns the known cost of an instance that has one of the prices.
func spanOf(prices []providers.Price) (_ span, known bool) {
	var amounts []float64
	for _, p := range prices {
		// A free address must not make an instance of unknown price look free.
		if amount := orZero(p.Instance) + orZero(p.Address); amount > 0 || missingPart(p) == "" {
			amounts = append(amounts, amount)
		}
	}
	if len(amounts) == 0 {
		return span{}, false
	}
	return span{slices.Min(amounts), slices.Max(amounts)}, true
}

// Instances returns the number of instances in the estimate.
func (e *Estimate) Instances() int { return e.instances }

// Complete reports whether the price of every instance and address is known.
func (e *Estimate) Complete() bool { return len(e.missing) == 0 }

// Unknown reports whether there are instances, and no part of their price is known.
func (e *Estimate) Unknown() bool { return e.Total() == unknown }

// Free reports whether none of the providers bills anything.
func (e *Estimate) Free() bool {
	return e.Complete() && len(e.traffic) == 1 && e.traffic[notBilled] != nil
}

// Total returns the sum for a month, such as "35.64 USD" or "5.99 to 11.99 EUR + 3.65 USD + unknown".
func (e *Estimate) Total() string { return e.totalOf(1) }

// Daily is like Total, but for a day.
func (e *Estimate) Daily() string {
	const daysPerMonth = 365.0 / 12
	return e.totalOf(1 / daysPerMonth)
}

func (e *Estimate) totalOf(months float64) string {
	var terms []string
	for _, currency := range slices.Sorted(maps.Keys(e.sums)) {
		low := money(months * e.sums[currency].low)
		high := money(months * e.sums[currency].high)
		if low != high {
			low += " to " + high
		}
		terms = append(terms, low+" "+currency)
	}
	switch {
	case !e.Complete():
		terms = append(terms, unknown)
	case e.Free():
		return notBilled
	}
	return cmp.Or(strings.Join(terms, " + "), "0")
}

// Covers returns what Total includes and lacks, such as "3 instances with their addresses".
func (e *Estimate) Covers() string {
	text := fmt.Sprintf("%d instances with their addresses", e.instances)
	switch e.instances {
	case 0:
		return "no instances"
	case 1:
		text = "1 instance with its address"
	}
	if len(e.sums) > 0 && !e.Complete() {
		text += " (no price for " + strings.Join(e.missing, ", ") + ")"
	}
	return text
}

// Monthly joins Total and Covers.
func (e *Estimate) Monthly() string {
	switch total := e.Total(); {
	case total == notBilled:
		return total
	case total == unknown:
		return total + " for " + e.Covers()
	case e.instances == 0:
		return "nothing while there are no instances"
	default:
		return total + " a month for " + e.Covers()
	}
}

// Traffic returns the price of outbound traffic, such as "90.00 USD per TB". If there are several,
// it names the providers of each.
func (e *Estimate) Traffic() string {
	prices := slices.Sorted(maps.Keys(e.traffic))
	if len(prices) > 1 {
		for i, text := range prices {
			prices[i] = on(text, strings.Join(slices.Sorted(slices.Values(e.traffic[text])), ", "))
		}
	}
	return cmp.Or(strings.Join(prices, " or "), unknown)
}

// Source returns the origin and date of the prices. It is empty if there are none.
func (e *Estimate) Source() string {
	return strings.Join(slices.Sorted(slices.Values(e.sources)), "; ")
}

// String returns the whole estimate in one line.
func (e *Estimate) String() string {
	if e.Free() {
		return "nothing is billed"
	}
	text := e.Monthly() + "; traffic: " + e.Traffic()
	if source := e.Source(); source != "" {
		text += "; before tax, from " + source
	}
	return text
}

// missingPart names the unknown part of an instance's monthly cost, if any.
func missingPart(p providers.Price) string {
	switch {
	case p.Instance == nil && p.Address == nil:
		return cmp.Or(p.MachineType, "instances") + " and addresses"
	case p.Instance == nil:
		return cmp.Or(p.MachineType, "instances")
	case p.Address == nil:
		return "addresses"
	default:
		return ""
	}
}

func trafficText(p providers.Price) string {
	switch {
	case p.TrafficPerTB == nil:
		return unknown
	case p.Currency == "":
		return notBilled
	}
	text := money(*p.TrafficPerTB) + " " + p.Currency + " per TB"
	if p.IncludedTB > 0 {
		// Three decimals are gigabytes.
		text += " beyond " + strconv.FormatFloat(math.Round(p.IncludedTB*1000)/1000, 'f', -1, 64) + " TB per instance"
	}
	return text
}

// money formats an amount. It never rounds a price down to nothing.
func money(amount float64) string {
	if amount > 0 {
		amount = max(amount, 0.01)
	}
	return strconv.FormatFloat(amount, 'f', 2, 64)
}

func orZero(amount *float64) float64 {
	if amount == nil {
		return 0
	}
	return *amount
}

func on(text, provider string) string {
	if provider == "" {
		return text
	}
	return text + " on " + provider
}

func appendOnce(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}
