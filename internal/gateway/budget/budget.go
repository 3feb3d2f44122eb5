// Package budget counts the bytes that pass between the gateway and its upstreams, and says which of the limits in
// gateway.budgets are spent.
package budget

import "github.com/egressfleet/egressfleet/internal/policy/usage"

// Period is the time after which a budget starts again.
type Period string

// The periods. Both begin at midnight in UTC.
const (
	PerDay   Period = "day"
	PerMonth Period = "month"
)

// Budget is one entry of gateway.budgets.
type Budget struct {
	usage.Subject
	Bytes    int64
	Per      Period
	ResetDay int // of the month, from 1 to 28
}
