package sitestats

import (
	"cmp"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Order chooses the rows that come first in a report.
type Order int

// The orders.
const (
	ByFailures Order = iota // paused sites, then the highest share of recent failures, their number, and refusalRank
	ByRequests
	ByBytes
)

// Compare sorts the rows of reports that have been added up, as a Table sorts its own.
func (o Order) Compare(a, b v1.Traffic) int {
	return o.CompareSites(v1.SiteTraffic{Traffic: a}, v1.SiteTraffic{Traffic: b})
}

// CompareSites is Compare for sites, which can be paused.
func (o Order) CompareSites(a, b v1.SiteTraffic) int {
	return o.compare(sortKeyOfTraffic(a), sortKeyOfTraffic(b))
}

// sortKey has the figures that decide the place of a site, an exit or a token. It is much cheaper than a v1.Traffic,
// which a Table therefore makes only for the rows within a query's limit.
type sortKey struct {
	name                           string
	requests, bytes                float64
	recentRequests, recentFailures float64
	isPaused, hasRecentRefusal     bool
}

func sortKeyOfRows(name string, rows []*row, isPaused bool, now time.Duration) sortKey {
	k := sortKey{name: name, isPaused: isPaused}
	for _, row := range rows {
		k.requests += float64(row.requests())
		k.bytes += float64(row.sent + row.received)
		k.hasRecentRefusal = k.hasRecentRefusal || row.hasRecentRefusal(now)
		for _, p := range row.points {
			k.recentRequests += float64(p.Requests)
			k.recentFailures += float64(p.Failed)
		}
	}
	return k
}

func sortKeyOfTraffic(t v1.SiteTraffic) sortKey {
	k := sortKey{
		name:             t.Name,
		requests:         float64(t.Requests),
		bytes:            float64(t.SentBytes + t.ReceivedBytes),
		isPaused:         !t.PausedUntil.IsZero(),
		hasRecentRefusal: len(t.LastRefusals) > 0,
	}
	for _, n := range t.RecentRequests {
		k.recentRequests += float64(n)
	}
	for _, n := range t.RecentFailures {
		k.recentFailures += float64(n)
	}
	return k
}

func (o Order) compare(a, b sortKey) int {
	rankA := o.rank(a)
	rankB := o.rank(b)
	return cmp.Or(slices.Compare(rankB[:], rankA[:]), strings.Compare(a.name, b.name))
}

// rank has its most significant figure first. The highest rank comes first in a report.
type rank [6]float64

func (o Order) rank(k sortKey) rank {
	switch o {
	case ByRequests:
		return rank{k.requests, k.bytes}
	case ByBytes:
		return rank{k.bytes, k.requests}
	default:
		var paused float64
		if k.isPaused {
			paused = 1
		}
		return rank{
			paused,
			failureRank(k.recentFailures, k.recentRequests),
			k.recentFailures,
			refusalRank(k.hasRecentRefusal, k.recentRequests),
			k.recentRequests,
			k.requests,
		}
	}
}

// failureRank is the share of requests that failed, as if two more had succeeded. A broad crawl meets many dead hosts
// once each, and they would otherwise all outrank a site at which most of a thousand requests fail.
func failureRank(failed, requests float64) float64 { return failed / (requests + 2) }

// refusalRank is 1 for a row whose recent requests were all refused, and otherwise 0. Without a request to its name,
// a site that is wholly refused would come last, and a list of the first sites would never say why it is not crawled.
func refusalRank(hasRecentRefusal bool, recentRequests float64) float64 {
	if hasRecentRefusal && recentRequests == 0 {
		return 1
	}
	return 0
}
