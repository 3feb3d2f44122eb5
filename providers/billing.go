package providers

import "time"

// Billed is an optional interface, found with As, for backends that round an instance's lifetime
// up when they charge for it. Users are warned of a Pool that rotates faster than the increment.
type Billed interface {
	BillingIncrement() time.Duration
}
