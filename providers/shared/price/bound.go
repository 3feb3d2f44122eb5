package price

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const longestMonthDays = 31

// Limits is what keeps the bill of one provider within bounds.
type Limits struct {
	Provider     string
	Type         string
	Prices       Table
	BillingStep  time.Duration // from StepOf
	MaxInstances *int          // nil without a ceiling
	// MachineTypes are those that Pools and proxies name, or that instances have. The defaults always count.
	MachineTypes []string
	// Placements are those that Pools and proxies name, or that instances have.
	Placements []v1.Placement
	// Instances is how many exist. A ceiling deletes none, so it bounds nothing below that.
	Instances int
	// Pools tell how often instances are replaced. Those that do not use the provider are ignored.
	Pools []v1.PoolSpec
}

// UnpricedPlaces returns the regions and zones in use in which the prices do not hold.
func (l Limits) UnpricedPlaces() []string {
	if len(l.Prices.Places) == 0 || l.hasNoExits() {
		return nil
	}
	var places []string
	for _, p := range l.Placements {
		if place := cmp.Or(p.Zone, p.Region); place != "" && !slices.Contains(l.Prices.Places, place) {
			places = appendOnce(places, place)
		}
	}
	slices.Sort(places)
	return places
}

func (l Limits) hasNoExits() bool {
	return l.MaxInstances != nil && max(*l.MaxInstances, l.Instances) == 0
}

// Bound describes the most that a month can cost, or why nothing bounds it. It is empty if nothing is billed. isBounded
// is true if no provider lacks a limit.
//
// Every instance is taken to have the dearest machine type in use, for 31 days. A cloud caps the hours of one instance
// at its monthly price, but not those of its successors. Traffic that comes with an instance is not deducted.
//
// A billing step or a minimum charge makes each new instance cost more than its time, and a ceiling does not limit how
// many come and go. So the text names that surcharge beside the amount, which has it only for the instances that
// rotation.maxAge is known to cause.
func Bound(all []Limits, budgets []v1.Budget) (text string, isBounded bool) {
	var b bound
	for _, l := range all {
		b.add(l, budgets)
	}
	return b.String(), len(b.noCeiling) == 0 && len(b.noBudget) == 0
}

// bound is the sum of the providers so far.
type bound struct {
	isBilled   bool
	sums       map[string]float64 // by currency
	lacksPrice bool
	// Each of these lists providers.
	noCeiling, noBudget []string
	// surcharges has a phrase for each provider that bills an instance for more than its time.
	surcharges []string
	// unpricedPlaces has a clause for each provider whose prices do not hold wherever it is used.
	unpricedPlaces []string
}

func (b *bound) add(l Limits, budgets []v1.Budget) {
	var each Estimate
	each.Add(l.Prices, "", 1)
	if each.Free() {
		return
	}
	b.isBilled = true
	if places := l.UnpricedPlaces(); len(places) > 0 {
		b.unpricedPlaces = append(b.unpricedPlaces,
			fmt.Sprintf("%s has no prices for %s until its locations are set", l.Provider, strings.Join(places, " or ")))
	}
	if l.Provider != v1.ListProvider {
		b.addInstances(l)
	}
	perTB, isPriced := l.Prices.highestTrafficPrice()
	bytes, hasBudget := monthlyBytes(l.Provider, budgets)
	switch {
	case l.hasNoExits(), isPriced && perTB == 0:
	case !hasBudget && l.Provider == v1.ListProvider:
		b.noBudget = append(b.noBudget, l.Provider+" (the proxy list)")
	case !hasBudget:
		b.noBudget = append(b.noBudget, l.Provider)
	default:
		b.addAmount(l.Prices.Currency, bytes*perTB/BytesPerTB, isPriced)
	}
}

func (b *bound) addInstances(l Limits) {
	dearest := 0.0
	isPriced := true
	for _, machineType := range append([]string{""}, l.MachineTypes...) {
		_, high, complete := l.Prices.Monthly(machineType)
		dearest = max(dearest, high)
		isPriced = isPriced && complete
	}
	if isPriced && dearest == 0 {
		return
	}
	if l.MaxInstances == nil {
		b.noCeiling = append(b.noCeiling, l.Provider)
		return
	}
	instances := max(*l.MaxInstances, l.Instances)
	billing := BillingOf(l.Type, l.BillingStep)
	b.addAmount(l.Prices.Currency, float64(instances)*dearest*billing.Months(longestMonthDays*day), isPriced)

	extra, hasSurcharge := surchargeOf(billing, dearest, l.Prices.Currency)
	if !hasSurcharge || instances == 0 {
		return
	}
	phrase := extra.text + " for each new instance on " + l.Provider
	isCostly := func(maxAge time.Duration) bool { return billing.Markup(maxAge, dearest, l.Prices.Currency) > 1 }
	if planned := l.rotations(instances, isCostly); planned > 0 {
		b.addAmount(extra.currency, float64(planned)*extra.amount, isPriced)
		phrase += fmt.Sprintf(" after the first %d", planned)
	}
	b.surcharges = append(b.surcharges, phrase)
}

// surcharge is the most that one instance can cost beyond the price of its time.
type surcharge struct {
	amount   float64
	currency string
	text     string // such as "an hour" or "0.01 USD"
}

func surchargeOf(billing Billing, monthlyPrice float64, currency string) (_ surcharge, found bool) {
	unusedTime := max(billing.Step, billing.MinimumTime)
	priceOfTime := monthlyPrice * billing.Prorated().Months(unusedTime)
	timeCostsMore := currency == usd && priceOfTime > billing.MinimumUSD
	switch {
	case billing.MinimumUSD > 0 && !timeCostsMore:
		return surcharge{billing.MinimumUSD, usd, money(billing.MinimumUSD) + " " + usd}, true
	case unusedTime > time.Second:
		return surcharge{priceOfTime, currency, stepText(unusedTime)}, true
	default:
		return surcharge{}, false
	}
}

// rotations returns how many instances the Pools with a costly maxAge create on the provider in a month, if it has room
// for so many at once. The Pools that rotate fastest get the room first. All members of a Pool count on each of its
// providers, because the others may fail.
func (l Limits) rotations(room int, isCostly func(maxAge time.Duration) bool) (instances int) {
	maxAgeOf := func(pool v1.PoolSpec) time.Duration { return pool.Rotation.MaxAge.Or(0) }
	fastestFirst := func(a, b v1.PoolSpec) int { return cmp.Compare(maxAgeOf(a), maxAgeOf(b)) }
	for _, pool := range slices.SortedFunc(slices.Values(l.Pools), fastestFirst) {
		maxAge := maxAgeOf(pool)
		if maxAge <= 0 || !isCostly(maxAge) {
			continue
		}
		members := min(l.mostMembersOf(pool), room)
		room -= members
		lifetimes := (longestMonthDays*day + maxAge - 1) / maxAge
		instances += members * int(lifetimes)
	}
	return instances
}

// mostMembersOf returns how many members a Pool may have on the provider.
func (l Limits) mostMembersOf(pool v1.PoolSpec) (members int) {
	for _, entry := range pool.Entries() {
		if pool.Template.MemberSpec(entry).Provider == l.Provider {
			members += cmp.Or(entry.Max, pool.Size())
		}
	}
	return min(members, pool.Size())
}

// stepText names a billing step in the largest unit that does not round it.
func stepText(step time.Duration) string {
	switch {
	case step == time.Hour:
		return "an hour"
	case step == time.Minute:
		return "a minute"
	case step%time.Hour == 0:
		return fmt.Sprintf("%d hours", step/time.Hour)
	case step%time.Minute == 0:
		return fmt.Sprintf("%d minutes", step/time.Minute)
	default:
		return fmt.Sprintf("%g seconds", step.Seconds())
	}
}

func (b *bound) addAmount(currency string, amount float64, isComplete bool) {
	b.lacksPrice = b.lacksPrice || !isComplete
	if amount == 0 {
		return
	}
	if b.sums == nil {
		b.sums = map[string]float64{}
	}
	b.sums[currency] += amount
}

// monthlyBytes returns what the tightest budget of a provider lets through in a month.
func monthlyBytes(provider string, budgets []v1.Budget) (bytes float64, found bool) {
	for _, b := range budgets {
		allowed := float64(b.Bytes)
		if b.Per == "day" {
			allowed *= longestMonthDays
		}
		if b.Provider == provider && (!found || allowed < bytes) {
			bytes = allowed
			found = true
		}
	}
	return bytes, found
}

func (b *bound) String() string {
	if !b.isBilled {
		return ""
	}
	noBudget := "no budget names " + strings.Join(b.noBudget, " or ")
	if len(b.noCeiling) > 0 {
		text := "no bound, because there is no maxInstances for " + strings.Join(b.noCeiling, " or ")
		if len(b.noBudget) > 0 {
			text += ", and " + noBudget
		}
		return text
	}
	if len(b.noBudget) > 0 && len(b.sums) == 0 && !b.lacksPrice {
		return "no bound, because " + noBudget
	}
	text := b.total()
	if len(b.surcharges) > 0 {
		text += ", plus " + strings.Join(b.surcharges, " and ")
	}
	if len(b.unpricedPlaces) > 0 {
		text = "unknown, because " + strings.Join(b.unpricedPlaces, ", and ")
	}
	if len(b.noBudget) > 0 {
		text += "; traffic has no bound, because " + noBudget
	}
	return text
}

func (b *bound) total() string {
	var terms []string
	for _, currency := range slices.Sorted(maps.Keys(b.sums)) {
		terms = append(terms, money(b.sums[currency])+" "+currency)
	}
	if b.lacksPrice && len(terms) == 0 {
		return "an unknown amount, because prices are missing"
	}
	if b.lacksPrice {
		terms = append(terms, unknown)
	}
	if len(terms) == 0 {
		return "nothing"
	}
	return "at most " + strings.Join(terms, " + ") + " a month"
}
