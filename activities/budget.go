package activities

import (
	"encoding/json"
	"fmt"
)

// Budget is the number of list items and bytes that a result may still hold.
type Budget struct{ Lines, Bytes int }

// NewBudget returns the budget for one activity or workflow result.
func ReportBudget() Budget { return Budget{Lines: 500, Bytes: 160 << 10} }

// Take returns the longest prefix of items whose JSON fits in b, and deducts it from b.
func Take[T any](b *Budget, items []T) []T {
	for i, item := range items {
		raw, err := json.Marshal(item)
		if b.Lines--; err != nil || b.Lines < 0 || len(raw) > b.Bytes {
			b.Lines, b.Bytes = 0, 0 // later items must not overtake the dropped ones
			return items[:i:i]
		}
		b.Bytes -= len(raw) + 1
	}
	return items
}

const maxOmitted = 50

// SummarizeOmitted returns the first locations that a listing skipped, and a count of the rest.
func someOf(omitted []string) (names []string) {
	for i, location := range omitted {
		if i == maxOmitted {
			return append(names, fmt.Sprintf("and %d more", len(omitted)-i))
		}
		names = append(names, cutTo(location, proofKept))
	}
	return names
}
