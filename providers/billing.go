package providers

import "time"

// Billed is an optional interface, found with As, for backends that round an instance's lifetime
// up when they charge for it. The cost of a run and the worst case count each started increment, and
// users are warned of a Pool that rotates faster than that.
type Billed interface {
	BillingIncrement() time.Duration
}
