package siterule

import (
	"math"
	"net/http"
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

// readRate returns nil if the rate is inherited. zeroMeans completes an error.
func readRate(v document.Value, zeroMeans string) (*float64, error) {
	if v.IsNull() {
		return nil, nil //nolint:nilnil // as for the entry's other fields
	}
	text, err := v.Text()
	rate, ok := ParseRate(text)
	if err != nil || !ok {
		return nil, v.Invalid("is not a rate; " + RateForms)
	}
	isInRange := rate >= minRate && rate <= maxRate
	if rate != 0 && !isInRange {
		return nil, v.Invalid("is out of range; use 0.001 (3.6/h) to 1000000 requests a second, or 0 " + zeroMeans)
	}
	return &rate, nil
}

// lowersRate reports whether e allows fewer requests than the rate that it would inherit.
func (e entry) lowersRate(inherited float64) bool {
	if e.rate == nil || *e.rate == 0 {
		return false
	}
	return inherited == 0 || *e.rate < inherited
}

// IsAsset reports whether a browser has marked a request as one for an image, a script, a style or a font of a page.
func IsAsset(req *http.Request) bool {
	switch req.Header.Get("Sec-Fetch-Dest") {
	case "image", "script", "style", "font":
		return req.Method == http.MethodGet
	default:
		return false
	}
}
