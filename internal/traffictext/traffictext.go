// Package traffictext words a gateway's statistics, so that the page and the CLI agree.
package traffictext

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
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

// NotVisible stands for a figure that the gateway cannot know.
const NotVisible = "not visible"

// RecentTime is what the recent figures of a v1.Traffic cover.
const RecentTime = 10 * time.Minute

// HidesFailures reports whether some of t's recent traffic was in tunnels, where it may have failed unseen.
func HidesFailures(t v1.Traffic, now time.Time) bool {
	return now.Sub(t.HiddenAt) < RecentTime
}

// FailureShare returns the share of recent requests that failed, or "" if there were no requests. It never rounds to
// 0% or 100%. If failures may be hidden, the share is a lower bound such as "≥3%", or NotVisible in place of 0%.
func FailureShare(t v1.Traffic, now time.Time) string {
	requests, failures := Recent(t)
	mayBeMore := HidesFailures(t, now) && (failures < requests || requests == 0)
	isBelowOnePercent := failures > 0 && failures*100 < requests
	switch {
	case mayBeMore && failures == 0:
		return NotVisible
	case requests == 0:
		return ""
	case mayBeMore && isBelowOnePercent:
		return ">0%"
	case isBelowOnePercent:
		return "<1%"
	case mayBeMore:
		return "≥" + strconv.FormatInt(failures*100/requests, 10) + "%"
	default:
		return strconv.FormatInt(failures*100/requests, 10) + "%"
	}
}

// Failed is FailureShare as a phrase, such as "3% failed".
func Failed(t v1.Traffic, now time.Time) string {
	switch share := FailureShare(t, now); share {
	case "":
		return ""
	case NotVisible:
		return "failures " + NotVisible + " in tunnels"
	default:
		return share + " failed"
	}
}

// AtLeast returns "at least " if t may have had more requests than were counted, and otherwise "".
func AtLeast(t v1.Traffic) string {
	if t.UncountedAt.IsZero() {
		return ""
	}
	return "at least "
}

// RecentRequests returns a text such as "12 requests" or "at least 1 request", or "" if there were none.
func RecentRequests(t v1.Traffic, now time.Time) string {
	requests, _ := Recent(t)
	switch {
	case now.Sub(t.UncountedAt) < RecentTime:
		return "at least " + explain.Plural(int(max(requests, 1)), "request")
	case requests == 0:
		return ""
	default:
		return explain.Plural(int(requests), "request")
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
