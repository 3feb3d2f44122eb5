// Package payload limits the size of activity and workflow results. Temporal warns about
// payloads over 256 KiB and rejects those over 2 MiB.
package payload

import (
	"encoding/json"
	"fmt"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// MaxMessage limits a status message, in bytes.
const MaxMessage = 500

// MaxError limits a backend's error text, in bytes. It is stored in history, memos and
// conditions.
const MaxError = 1024

// MaxDetail limits the text of one list item, in bytes.
const MaxDetail = 200

// Budget is the number of list items and bytes that a result may still hold.
type Budget struct{ Lines, Bytes int }

// NewBudget returns the budget for one activity or workflow result.
func NewBudget() Budget { return Budget{Lines: 500, Bytes: 160 << 10} }

// Take returns the longest prefix of items whose JSON fits in b, and deducts it from b.
func Take[T any](b *Budget, items []T) []T {
	for i, item := range items {
		raw, err := json.Marshal(item)
		b.Lines--
		if err != nil || b.Lines < 0 || len(raw) > b.Bytes {
			// Later items must not overtake the dropped ones.
			b.Lines = 0
			b.Bytes = 0
			return items[:i:i]
		}
		b.Bytes -= len(raw) + 1
	}
	return items
}

const maxOmitted = 50

// SummarizeOmitted returns the first locations that a listing skipped, and a count of the rest.
func SummarizeOmitted(omitted []string) (names []string) {
	for i, location := range omitted {
		if i == maxOmitted {
			return append(names, fmt.Sprintf("and %d more", len(omitted)-i))
		}
		names = append(names, plaintext.Truncate(location, MaxDetail))
	}
	return names
}
