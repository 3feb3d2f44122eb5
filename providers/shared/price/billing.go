package price

import (
	"cmp"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/traits"
)

const (
	day          = 24 * time.Hour
	averageMonth = 730 * time.Hour
	usd          = "USD"
)

// Billing says how a cloud charges for an instance's time. The zero Billing charges each second of an average month.
type Billing struct {
	Step  time.Duration // each started one is charged in full
	Month time.Duration // the time that costs the monthly price

	// An instance is charged for at least MinimumTime, and costs at least MinimumUSD.
	MinimumTime time.Duration
	MinimumUSD  float64
}

// Months returns the share of the monthly price that an instance costs which exists for so long. It leaves out
// MinimumUSD, which is no share of a price.
func (b Billing) Months(lifetime time.Duration) float64 {
	step := cmp.Or(b.Step, time.Second)
	charged := (max(lifetime, b.MinimumTime) + step - 1).Truncate(step)
	return float64(charged) / float64(cmp.Or(b.Month, averageMonth))
}

// WithMinimum returns what an instance costs whose time is worth an amount. There are no exchange rates here, so an
// amount in another currency than that of the minimum stays as it is.
func (b Billing) WithMinimum(amount float64, currency string) float64 {
	if currency != usd {
		return amount
	}
	return max(amount, b.MinimumUSD)
}

// Prorated returns b without its step and its minimums.
func (b Billing) Prorated() Billing { return Billing{Month: b.Month} }

// Markup returns how many times its listed price an instance costs which exists for so long. It is 1 if nothing is
// rounded up.
func (b Billing) Markup(lifetime time.Duration, monthlyPrice float64, currency string) float64 {
	listed := monthlyPrice * b.Prorated().Months(lifetime)
	if listed == 0 {
		return 1
	}
	return b.WithMinimum(monthlyPrice*b.Months(lifetime), currency) / listed
}

// BillingOf returns the billing of a provider that has a type, and a step from StepOf.
func BillingOf(providerType string, step time.Duration) Billing {
	t := traits.Of(providerType)
	return Billing{
		Step: max(step, 0), Month: t.BillingMonth, MinimumTime: t.MinimumBilledTime, MinimumUSD: t.MinimumChargeUSD,
	}
}

// StepOf returns the time to which p rounds an instance's lifetime up, or zero if p is not providers.Billed.
func StepOf(p providers.Provider) time.Duration {
	if billed, ok := providers.As[providers.Billed](p); ok {
		return billed.BillingIncrement()
	}
	return 0
}
