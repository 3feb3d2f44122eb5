package budget

import (
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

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

// identity is what no two budgets have in common.
type identity struct {
	usage.Subject
	per Period
}

func (b Budget) identity() identity { return identity{b.Subject, b.Per} }

// period returns the bounds of the period that includes now.
func (b Budget) period(now time.Time) (start, end time.Time) {
	year, month, day := now.UTC().Date()
	if b.Per == PerDay {
		start = time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
		return start, start.AddDate(0, 0, 1)
	}
	resetDay := max(b.ResetDay, 1)
	if day < resetDay {
		month--
	}
	start = time.Date(year, month, resetDay, 0, 0, 0, 0, time.UTC)
	return start, start.AddDate(0, 1, 0)
}

// phrase names b in a sentence, such as "the budget of 20GB a day for token shop".
func (b Budget) phrase() string {
	return fmt.Sprintf("the budget of %s a %s for %s", formatSize(b.Bytes), b.Per, nameOf(b.Subject))
}
