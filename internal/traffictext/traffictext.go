// Package traffictext words a gateway's statistics, so that the page and the CLI agree.
package traffictext

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// The bounds of each list of /v1/sites.
const (
	DefaultLimit = 50
	MaxLimit     = 500
)

// Orders returns the orders of /v1/sites. The first is the default.
func Orders() []string { return []string{"failures", "requests", "bytes"} }

// Recent returns the requests and failures of the last 10 minutes.
func Recent(t v1.Traffic) (requests, failures int64) {
	return sum(t.RecentRequests), sum(t.RecentFailures)
}

func sum(counts []int64) (total int64) {
	for _, n := range counts {
		total += n
	}
	return total
}

// FailureShare returns the share of recent requests that failed, or "" if there were no requests.
// It never rounds to 0% or 100%.
func FailureShare(t v1.Traffic) string {
	switch requests, failures := Recent(t); {
	case requests == 0:
		return ""
	case failures > 0 && failures*100 < requests:
		return "<1%"
	default:
		return strconv.FormatInt(failures*100/requests, 10) + "%"
	}
}

// Causes returns the keys of t.Failures, the most frequent first.
func Causes(t v1.Traffic) []string {
	return slices.SortedFunc(maps.Keys(t.Failures), func(a, b string) int {
		return cmp.Or(cmp.Compare(t.Failures[b], t.Failures[a]), strings.Compare(a, b))
	})
}

// Cause turns a key such as "rateLimited" into words.
func Cause(cause string) string {
	var words strings.Builder
	for _, r := range cause {
		if unicode.IsUpper(r) {
			words.WriteByte(' ')
		}
		words.WriteRune(unicode.ToLower(r))
	}
	return words.String()
}

// FailingExits returns the exits with recent failures, those with the most first.
func FailingExits(exits []v1.Traffic) []v1.Traffic {
	failing := slices.DeleteFunc(slices.Clone(exits), func(t v1.Traffic) bool { return sum(t.RecentFailures) == 0 })
	slices.SortStableFunc(failing, func(a, b v1.Traffic) int {
		return cmp.Compare(sum(b.RecentFailures), sum(a.RecentFailures))
	})
	return failing
}

// Latency formats seconds, and returns "" for 0, which means that there was no response.
func Latency(seconds float64) string {
	switch {
	case seconds <= 0:
		return ""
	case seconds < 0.001:
		return "<1 ms"
	case seconds < 0.9995:
		return fmt.Sprintf("%.0f ms", seconds*1000)
	default:
		return fmt.Sprintf("%.1f s", seconds)
	}
}

// Bytes uses decimal units, and keeps one decimal below 10.
func Bytes(n float64) string {
	units := []string{"B", "kB", "MB", "GB", "TB", "PB"}
	for ; n >= 999.5 && len(units) > 1; n /= 1000 {
		units = units[1:]
	}
	if n >= 10 {
		return fmt.Sprintf("%d %s", int(n+0.5), units[0])
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", n), ".0") + " " + units[0]
}

// Cost returns a text such as "0.12 USD + unknown" or "not billed", or "" if no bytes were moved.
func Cost(t v1.Traffic) string {
	var terms []string
	for _, currency := range slices.Sorted(maps.Keys(t.Cost)) {
		if amount := t.Cost[currency]; amount > 0 && amount < 0.01 {
			terms = append(terms, "<0.01 "+currency)
		} else {
			terms = append(terms, fmt.Sprintf("%.2f %s", amount, currency))
		}
	}
	if t.UnpricedBytes > 0 {
		terms = append(terms, "unknown")
	}
	if len(terms) == 0 && t.SentBytes+t.ReceivedBytes > 0 {
		return "not billed"
	}
	return strings.Join(terms, " + ")
}
