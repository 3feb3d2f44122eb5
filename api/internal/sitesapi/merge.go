package sitesapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

// mergeStatistics adds up the statistics of several gateways, and keeps the first limit rows of each list.
// It leaves Token and Gateways unset.
func mergeStatistics(parts []v1.Statistics, order sitestats.Order, limit int) v1.Statistics {
	merged := v1.Statistics{ProviderBytes: map[string]int64{}}
	var totals, exits, tokens []v1.Traffic
	var sites []v1.SiteTraffic
	var histories []v1.TrafficHistory
	var ejected, entries []v1.ExitState
	var rejections []v1.Rejection
	var unenforced []v1.UnenforcedTraffic
	var budgets []v1.Budget
	var unreachable []v1.Gateway
	for _, part := range parts {
		merged.Since = timing.Earliest(merged.Since, part.Since)
		merged.SiteCount = max(merged.SiteCount, part.SiteCount)
		merged.SitesOverflowedAt = timing.Latest(merged.SitesOverflowedAt, part.SitesOverflowedAt)
		merged.ForgottenRequests += part.ForgottenRequests
		addByKey(merged.ProviderBytes, part.ProviderBytes)
		totals = append(totals, part.Total)
		exits = append(exits, part.Exits...)
		tokens = append(tokens, part.Tokens...)
		sites = append(sites, part.Sites...)
		histories = append(histories, part.History)
		ejected = append(ejected, part.Ejected...)
		entries = append(entries, part.ListEntries...)
		merged.ListEntryCount = max(merged.ListEntryCount, part.ListEntryCount)
		rejections = append(rejections, part.Rejections...)
		unenforced = append(unenforced, part.Unenforced...)
		budgets = append(budgets, part.Budgets...)
		unreachable = append(unreachable, part.UnreachablePeers...)
		merged.Limits = mergeSiteLimits(merged.Limits, part.Limits)
		merged.Signing = mergeSigning(merged.Signing, part.Signing)
	}
	merged.Budgets = mergeBudgets(budgets)
	for _, same := range groupBy(unreachable, func(g v1.Gateway) string { return g.Name }) {
		merged.UnreachablePeers = append(merged.UnreachablePeers, same[0])
	}
	merged.Total = sumTraffic(totals)
	merged.Exits = mergeRows(exits, order, limit)
	merged.Tokens = mergeRows(tokens, order, limit)
	merged.History = mergeHistories(histories)
	for _, same := range groupBy(ejected, exitKey) {
		merged.Ejected = append(merged.Ejected, same[0])
	}
	merged.Ejected = first(merged.Ejected, limit)
	merged.ListEntries = first(mergeExitStates(entries), limit)
	merged.Rejections = first(sitestats.MergeRejections(rejections), limit)
	merged.Unenforced = first(mergeUnenforced(unenforced), limit)

	merged.Sites = []v1.SiteTraffic{}
	for _, same := range groupBy(sites, func(s v1.SiteTraffic) string { return s.Name }) {
		merged.Sites = append(merged.Sites, mergeSite(same, order, limit))
	}
	// The sites beyond the gateways' limits have no names here, so with those the count is a lower bound.
	merged.SiteCount = max(merged.SiteCount, len(merged.Sites))
	slices.SortFunc(merged.Sites, order.CompareSites)
	merged.Sites = first(merged.Sites, limit)
	return merged
}

func mergeSite(parts []v1.SiteTraffic, order sitestats.Order, limit int) v1.SiteTraffic {
	var merged v1.SiteTraffic
	var totals, exits []v1.Traffic
	var states []v1.ExitState
	var files []v1.RobotsFile
	for _, part := range parts {
		totals = append(totals, part.Traffic)
		exits = append(exits, part.Exits...)
		states = append(states, part.ExitStates...)
		merged.PausedUntil = timing.Latest(merged.PausedUntil, part.PausedUntil)
		merged.PausedAfterErrors = merged.PausedAfterErrors || part.PausedAfterErrors // only some may have seen the status
		merged.Slowdown = slower(merged.Slowdown, part.Slowdown)
		merged.Rate += part.Rate
		merged.Share = max(merged.Share, part.Share)
		merged.Denied = merged.Denied || part.Denied
		merged.Signed = merged.Signed || part.Signed
		merged.ExitSelector = cmp.Or(merged.ExitSelector, part.ExitSelector)
		files = append(files, part.Robots...)
		merged.Unenforced = append(merged.Unenforced, part.Unenforced...)
	}

	slices.Sort(merged.Unenforced)
	merged.Unenforced = slices.Compact(merged.Unenforced)
	merged.RateLimit, merged.RateLimitShared = mergeRateLimits(parts)
	merged.RateLimitSource, merged.RateLimitParent = mergeRateSources(parts)
	merged.AssetRateLimit = mergeAssetRates(parts)
	merged.SubdomainRates = mergeSubdomainRates(parts)
	merged.Robots = mergeRobotsFiles(files)
	merged.Traffic = sumTraffic(totals)
	merged.Exits = mergeRows(exits, order, limit)
	merged.ExitStates = mergeExitStates(states)
	return merged
}

// slower returns the slower of two slowdowns, either of which may be nil. A gateway that has only heard of a pause may
// not know the status, so that may come from the other.
func slower(a, b *v1.Slowdown) *v1.Slowdown {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	merged := *a
	if b.SpacingSeconds > a.SpacingSeconds {
		merged = *b
	}
	if merged.ResponseSeconds == 0 {
		merged.Status = cmp.Or(merged.Status, a.Status, b.Status)
	}
	return &merged
}

// mergeExitStates returns each exit once, beginning with those that are not in use.
func mergeExitStates(states []v1.ExitState) []v1.ExitState {
	var used, unused []v1.ExitState
	for _, same := range groupBy(states, exitKey) {
		state := mergeExitState(same)
		if state.Reason == "" {
			used = append(used, state)
		} else {
			unused = append(unused, state)
		}
	}
	return slices.Concat(unused, used)
}

// exitKey prefers the proxy, because an exit without an address has no name, and the gateways may learn an address at
// different times.
func exitKey(s v1.ExitState) string { return cmp.Or(s.Proxy, s.Name) }

// mergeExitState returns the reason that lasts longest, and says so if only some gateways have it.
func mergeExitState(states []v1.ExitState) v1.ExitState {
	merged := states[0]
	for _, state := range states {
		if outlasts(state, merged) {
			merged = state
		}
	}
	agreeing := 0
	for _, state := range states {
		merged.Name = cmp.Or(merged.Name, state.Name)
		merged.Address = cmp.Or(merged.Address, state.Address)
		if state.Reason == merged.Reason {
			agreeing++
		}
	}
	if agreeing < len(states) {
		message := cmp.Or(merged.Message, merged.Reason)
		merged.Message = fmt.Sprintf("%s (on %d of %d gateways)", message, agreeing, len(states))
	}
	return merged
}

// outlasts takes a reason without a known end to last for ever.
func outlasts(a, b v1.ExitState) bool {
	switch {
	case a.Reason == "":
		return false
	case b.Reason == "":
		return true
	case b.Until.IsZero():
		return false
	default:
		return a.Until.IsZero() || a.Until.After(b.Until)
	}
}

func mergeRows(rows []v1.Traffic, order sitestats.Order, limit int) []v1.Traffic {
	merged := []v1.Traffic{}
	for _, same := range groupBy(rows, func(t v1.Traffic) string { return t.Name }) {
		merged = append(merged, sumTraffic(same))
	}
	slices.SortFunc(merged, order.Compare)
	return first(merged, limit)
}

// sumTraffic adds up one row of several gateways.
//
// Percentiles cannot be added, so the latencies are the mean of the gateways' own, weighted by their requests.
// That is close when a load balancer gives each gateway a like share of the same traffic.
func sumTraffic(parts []v1.Traffic) v1.Traffic {
	sum := sitestats.NoTraffic("")
	var latencyWeight float64
	causeFailures := int64(-1)
	for _, part := range parts {
		sum.Name = part.Name
		sum.Proxy = cmp.Or(sum.Proxy, part.Proxy)
		sum.Address = cmp.Or(sum.Address, part.Address)
		sum.Requests += part.Requests
		sum.HiddenAt = timing.Latest(sum.HiddenAt, part.HiddenAt)
		sum.UncountedAt = timing.Latest(sum.UncountedAt, part.UncountedAt)
		sum.SentBytes += part.SentBytes
		sum.ReceivedBytes += part.ReceivedBytes
		sum.UnpricedBytes += part.UnpricedBytes
		addByKey(sum.Failures, part.Failures)
		addByKey(sum.Statuses, part.Statuses)
		addByKey(sum.Cost, part.Cost)
		addRefusals(&sum, part)
		sum.RecentLosses = sitestats.SumLosses(sum.RecentLosses, part.RecentLosses)
		addSteps(sum.RecentRequests, part.RecentRequests)
		addSteps(sum.RecentFailures, part.RecentFailures)
		if sum.RecentBytes == nil {
			sum.RecentBytes = slices.Clone(part.RecentBytes)
		} else {
			addSteps(sum.RecentBytes, part.RecentBytes)
		}
		sum.FailingSince = timing.Earliest(sum.FailingSince, part.FailingSince)

		failures := sumOf(part.RecentFailures)
		if part.Cause != "" && failures > causeFailures {
			sum.Cause = part.Cause
			causeFailures = failures
		}
		if part.MedianSeconds > 0 {
			weight := float64(part.Requests)
			sum.MedianSeconds += weight * part.MedianSeconds
			sum.P95Seconds += weight * part.P95Seconds
			latencyWeight += weight
		}
	}
	if latencyWeight > 0 {
		sum.MedianSeconds /= latencyWeight
		sum.P95Seconds /= latencyWeight
	}
	return sum
}

// mergeHistories uses the longest step, in case releases differ.
func mergeHistories(parts []v1.TrafficHistory) v1.TrafficHistory {
	var merged v1.TrafficHistory
	for _, part := range parts {
		merged.StepSeconds = max(merged.StepSeconds, part.StepSeconds)
	}
	if merged.StepSeconds == 0 {
		return merged
	}
	step := time.Duration(merged.StepSeconds) * time.Second
	sums := map[time.Time]v1.TrafficPoint{}
	for _, part := range parts {
		for _, point := range part.Points {
			at := point.At.Truncate(step).UTC()
			sum := sums[at]
			sum.At = at
			sum.Requests += point.Requests
			sum.Failures += point.Failures
			sum.Bytes += point.Bytes
			sums[at] = sum
		}
	}
	merged.Points = slices.AppendSeq([]v1.TrafficPoint{}, maps.Values(sums))
	slices.SortFunc(merged.Points, func(a, b v1.TrafficPoint) int { return a.At.Compare(b.At) })
	return merged
}

// mergeUnpaused takes the largest number of exits, because the gateways share their exits.
func mergeUnpaused(parts []v1.Unpaused) v1.Unpaused {
	var merged v1.Unpaused
	for _, part := range parts {
		merged.Site = part.Site
		merged.PausedUntil = timing.Latest(merged.PausedUntil, part.PausedUntil)
		merged.Exits = max(merged.Exits, part.Exits)
		merged.SpacingSeconds = max(merged.SpacingSeconds, part.SpacingSeconds)
		merged.SlowedExits = max(merged.SlowedExits, part.SlowedExits)
	}
	return merged
}

// groupBy keeps the order in which the keys first appear.
func groupBy[T any](items []T, key func(T) string) [][]T {
	var groups [][]T
	indexes := map[string]int{}
	for _, item := range items {
		index, ok := indexes[key(item)]
		if !ok {
			index = len(groups)
			indexes[key(item)] = index
			groups = append(groups, nil)
		}
		groups[index] = append(groups[index], item)
	}
	return groups
}

func first[T any](items []T, limit int) []T { return items[:min(len(items), limit)] }

func addByKey[N int64 | float64](sum, part map[string]N) {
	for key, n := range part {
		sum[key] += n
	}
}

// addSteps aligns the newest steps. Each gateway begins its steps at its own time, so they differ by less than one.
func addSteps(sum, part []int64) {
	for age := 1; age <= min(len(sum), len(part)); age++ {
		sum[len(sum)-age] += part[len(part)-age]
	}
}

func sumOf(steps []int64) (sum int64) {
	for _, n := range steps {
		sum += n
	}
	return sum
}
