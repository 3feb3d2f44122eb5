package sitestats

import (
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// causeNames are the keys of v1.Traffic.Failures. An outcome that is no failure has none.
var causeNames = [outcomes]string{
	Denied:      "denied",
	RateLimited: "rateLimited",
	SiteError:   "siteError",
	ExitError:   "exitError",
	NotSent:     "notSent",
	Canceled:    "canceled",
}

// Cause returns o's key in v1.Traffic.Failures, or "" if o is no failure.
func (o Outcome) Cause() string { return causeNames[o] }

// NoTraffic returns a row without requests. The API sends its lists and maps as empty ones, not as null.
func NoTraffic(name string) v1.Traffic {
	return v1.Traffic{
		Name:           name,
		Failures:       map[string]int64{},
		Statuses:       map[string]int64{},
		Cost:           map[string]float64{},
		RecentRequests: make([]int64, Steps),
		RecentFailures: make([]int64, Steps),
	}
}

// summarize sets t to the sum of rows, and notes that its cost is still to be added.
func (r *reporter) summarize(t *v1.Traffic, name string, rows []*row) {
	*t = NoTraffic(name)
	var latencies []float32
	for _, row := range rows {
		row.addCountsTo(t)
		if row.exit == name && row.proxy != "" {
			t.Proxy = row.proxy // the last row is the one that was used last
		}
		latencies = append(latencies, row.latencies[:min(row.responses, latencySamples)]...)
		if row.failing {
			t.FailingSince = timing.Earliest(t.FailingSince, r.origin.Add(row.failingSince).UTC())
		}
	}
	t.Cause = causeNames[mostFrequentCause(rows)]
	t.Refusals, t.LastRefusals = r.sumRefusals(rows)
	slices.Sort(latencies)
	t.MedianSeconds = percentile(latencies, 50).Seconds()
	t.P95Seconds = percentile(latencies, 95).Seconds()
	r.toPrice[t] = sumProviderBytes(rows)
}

func (r *row) addCountsTo(t *v1.Traffic) {
	t.Requests += r.requests()
	t.SentBytes += r.sent
	t.ReceivedBytes += r.received
	for _, count := range r.statuses {
		t.Statuses[count.name()] += count.n
	}
	for outcome, n := range r.counts {
		if cause := causeNames[outcome]; cause != "" && n > 0 {
			t.Failures[cause] += n
		}
	}
	for i := range Steps {
		p := r.points[(r.lastStep+1+i)%Steps]
		t.RecentRequests[i] += int64(p.Requests)
		t.RecentFailures[i] += int64(p.Failed)
	}
	if r.hiddenAt > 0 {
		t.HiddenAt = timing.Latest(t.HiddenAt, time.Unix(int64(r.hiddenAt), 0).UTC())
	}
	if r.uncountedAt > 0 {
		t.UncountedAt = timing.Latest(t.UncountedAt, time.Unix(int64(r.uncountedAt), 0).UTC())
	}
}

// recentBytes returns the RecentBytes of a v1.Traffic.
func recentBytes(rows []*row) []int64 {
	steps := make([]int64, Steps)
	for _, r := range rows {
		for i := range steps {
			steps[i] += r.bytesIn(r.lastStep + 1 + i)
		}
	}
	return steps
}

// mostFrequentCause looks at the latest failures. It returns NoOutcome if none is recent.
//
// A browser cancels requests on purpose. That must not hide a real cause, so it yields to MinFailures others.
func mostFrequentCause(rows []*row) Outcome {
	var counts [outcomes]int
	most := NoOutcome
	others := 0
	for _, row := range rows {
		for _, cause := range unroll(row.causes[:], int(row.runLength)) {
			counts[cause]++
			if cause == Canceled {
				continue
			}
			others++
			if counts[cause] > counts[most] {
				most = cause
			}
		}
	}
	if others < MinFailures && counts[Canceled] > counts[most] {
		return Canceled
	}
	return most
}

// sumProviderBytes returns the bytes in both directions by provider, and those of list entries under "".
func sumProviderBytes(rows []*row) map[string]int64 {
	sum := map[string]int64{}
	for _, row := range rows {
		for _, p := range row.providers {
			sum[p.provider] += p.bytes
		}
	}
	return sum
}

// percentile uses the nearest rank.
func percentile(sorted []float32, percent int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	seconds := sorted[(len(sorted)*percent+99)/100-1]
	return time.Duration(float64(seconds) * float64(time.Second)).Round(time.Microsecond)
}
