package siterule

import (
	"math"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/document"
)

// RateForms tells the author of an invalid rate what to write.
const RateForms = "write requests per second as a bare number, such as 0.5, or with a unit, as in 2/s, 10/min or 600/h"

// ParseRate returns the requests a second of a text such as 0.5 or 10/min. The result may be negative.
func ParseRate(text string) (perSecond float64, ok bool) {
	count, unit, hasUnit := strings.Cut(text, "/")
	n, ok := document.ParseFloat(count)
	if !ok || math.IsNaN(n) || math.IsInf(n, 0) {
		return 0, false
	}
	if !hasUnit {
		return n, true
	}
	switch strings.ToLower(strings.TrimSpace(unit)) {
	case "s":
		return n, true
	case "min":
		return n / time.Minute.Seconds(), true
	case "h":
		return n / time.Hour.Seconds(), true
	default:
		return 0, false
	}
}

// The range of a rule's rate. The lowest is a request in about 17 minutes.
const minRate, maxRate = 0.001, 1e6

// readRate returns nil if the entry inherits its rate.
func (e entry) readRate() (*float64, error) {
	if e.Rate.IsNull() {
		return nil, nil //nolint:nilnil // as for the entry's other fields
	}
	text, err := e.Rate.Text()
	rate, ok := ParseRate(text)
	if err != nil || !ok {
		return nil, e.Rate.Invalid("is not a rate; " + RateForms)
	}
	isInRange := rate >= minRate && rate <= maxRate
	if rate != 0 && !isInRange {
		return nil, e.Rate.Invalid("is out of range; use 0.001 (3.6/h) to 1000000 requests a second, or 0 for no limit")
	}
	return &rate, nil
}
