package disruption

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// DefaultPercent is the share of proxies that the zero Size allows.
const DefaultPercent = 10

// Size is the size of a budget. At most one field is set.
type Size struct{ Count, Percent int }

// ParseSize parses a count such as "3" or a percentage such as "10%".
func ParseSize(text string) (Size, error) {
	digits, percent := strings.CutSuffix(text, "%")
	n, err := strconv.Atoi(digits)
	switch {
	case err != nil, n < 1, percent && n > 100:
		return Size{}, fmt.Errorf("%q is not valid; use a count of at least 1, or 1%% to 100%%", text)
	case percent:
		return Size{Percent: n}, nil
	default:
		return Size{Count: n}, nil
	}
}

// Of returns the number of slots for total proxies. A percentage rounds down, but not below 1.
func (s Size) Of(total int) int {
	return cmp.Or(s.Count, max(1, total*cmp.Or(s.Percent, DefaultPercent)/100))
}
