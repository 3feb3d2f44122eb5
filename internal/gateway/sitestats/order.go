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
	ByFailures Order = iota // paused sites, then the highest share of recent failures, then busy rows before idle ones
	ByRequests
	ByBytes
)

// Compare sorts the exits or tokens of reports that have been added up, as a Table sorts its own.
func (o Order) Compare(a, b v1.Traffic) int {
	return o.compare(sortKeyOfTraffic(a), sortKeyOfTraffic(b))
}

// CompareSites is Compare for sites.
func (o Order) CompareSites(a, b v1.SiteTraffic) int {
	return o.compare(sortKeyOfSite(a), sortKeyOfSite(b))
}

// sortKey has the figures that decide the place of a site, an exit or a token. It is much cheaper than a v1.Traffic,
// which a Table therefore makes only for the rows within a query's limit.
type sortKey struct {
	name                                        string
	requests, bytes                             float64
	recentRequests, recentFailures, recentBytes float64
	isPaused, isSlowed                          bool
	isNotable                                   bool // it is a site with a NotableShare
	hasRecentRefusal                            bool
	hasUnwantedRefusal                          bool // that is recent
}

func (k *sortKey) addRecentRefusal(rule v1.Rule) {
	k.hasRecentRefusal = true
	if rule != v1.RuleDeny && rule != v1.RuleSites { // which the operator has asked for
		k.hasUnwantedRefusal = true
	}
}

func sortKeyOfRows(name string, rows []*row, now time.Duration) sortKey {
	k := sortKey{name: name}
	for _, row := range rows {
		k.requests += float64(row.requests())
		k.bytes += float64(row.sent + row.received)
		for _, c := range row.refusals {
			if c.isRecent(now) {
				k.addRecentRefusal(c.rule)
			}
		}
		for step, p := range row.points {
			k.recentRequests += float64(p.Requests)
			k.recentFailures += float64(p.Failed)
			k.recentBytes += float64(row.bytesIn(step))
		}
	}
	return k
}

func sortKeyOfSite(s v1.SiteTraffic) sortKey {
	k := sortKeyOfTraffic(s.Traffic)
	k.isPaused = !s.PausedUntil.IsZero()
	k.isSlowed = s.Slowdown != nil
	k.isNotable = s.Share >= NotableShare
	return k
}

func sortKeyOfTraffic(t v1.Traffic) sortKey {
	k := sortKey{
		name:           t.Name,
		requests:       float64(t.Requests),
		bytes:          float64(t.SentBytes + t.ReceivedBytes),
		recentRequests: sum(t.RecentRequests),
		recentFailures: sum(t.RecentFailures),
		recentBytes:    sum(t.RecentBytes),
	}
	for rule := range t.LastRefusals {
		k.addRecentRefusal(rule)
	}
	return k
}

func sum(steps []int64) (total float64) {
	for _, n := range steps {
		total += float64(n)
	}
	return total
}

func (o Order) compare(a, b sortKey) int {
	rankA := o.rank(a)
	rankB := o.rank(b)
	return cmp.Or(slices.Compare(rankB[:], rankA[:]), strings.Compare(a.name, b.name))
}

// rank has its most significant figure first. The highest rank comes first in a report.
type rank [9]float64

func (o Order) rank(k sortKey) rank {
	switch o {
	case ByRequests:
		return rank{k.requests, k.bytes}
	case ByBytes:
		return rank{k.bytes, k.requests}
	default:
		return k.rankByFailures()
	}
}

func (k *sortKey) rankByFailures() rank {
	// Without a request to its name, a site that is wholly refused would come last, and a list of the first sites
	// would never say why it is not crawled.
	isShutOut := k.hasUnwantedRefusal && k.recentRequests == 0
	// Likewise, the dead sites of one crawl must not push the main site of another off the list.
	isFailing := k.recentFailures > 0 && k.recentFailures*FailingShare >= k.recentRequests
	hasTrouble := k.isPaused || k.isSlowed || isFailing || isShutOut
	return rank{
		oneIf(k.isNotable && hasTrouble),
		oneIf(k.isPaused),
		failureRank(k.recentFailures, k.recentRequests),
		k.recentFailures,
		oneIf(isShutOut),
		k.recentRequests,
		oneIf(k.recentBytes > 0), // a long tunnel or download
		oneIf(k.hasRecentRefusal),
		k.requests,
	}
}

// failureRank is the share of requests that failed, as if two more had succeeded. A broad crawl meets many dead hosts
// once each, and they would otherwise all outrank a site at which most of a thousand requests fail.
func failureRank(failed, requests float64) float64 { return failed / (requests + 2) }

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
