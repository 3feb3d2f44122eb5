package sitestats

import (
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// historyLength is how far back a history reaches.
	historyLength = 24 * time.Hour
	// totalStep is the step of a token's history, which then takes 4.5 KiB. The total is the sum of those.
	totalStep = 5 * time.Minute
	// detailStep is the step of a site's or a proxy's history. There are thousands of those, of 0.8 KiB each.
	detailStep = 30 * time.Minute
)

// series is the history of one row. Its steps are numbered from the Unix epoch, so that the series of several
// processes can be added up.
type series struct {
	stepSeconds int64 // 0 if the row keeps no history
	first       int64 // the step of buckets[0]
	buckets     []bucket
}

type bucket struct {
	requests, failed uint32
	bytes            int64
}

func newSeries(step time.Duration) series { return series{stepSeconds: int64(step / time.Second)} }

// maxBuckets includes the step that is still being counted.
func (s *series) maxBuckets() int64 { return int64(historyLength/time.Second)/s.stepSeconds + 1 }

// at returns the bucket of a Unix time. It drops those that are more than historyLength away, which can also be
// later ones if the clock has been set back.
func (s *series) at(unix int64) *bucket {
	step := unix / s.stepSeconds
	if i := step - s.first; i >= 0 && i < int64(len(s.buckets)) {
		return &s.buckets[i]
	}

	first, last := step, step
	for i, b := range s.buckets {
		kept := s.first + int64(i)
		if b != (bucket{}) && max(last, kept)-min(first, kept) < s.maxBuckets() {
			first = min(first, kept)
			last = max(last, kept)
		}
	}
	// This runs once a step. Unlike append, it leaves no spare capacity in each of thousands of rows.
	buckets := make([]bucket, last-first+1)
	for i, b := range s.buckets {
		if kept := s.first + int64(i); kept >= first && kept <= last {
			buckets[kept-first] = b
		}
	}
	s.first = first
	s.buckets = buckets
	return &s.buckets[step-first]
}

func (s *series) add(sample *Sample, unix int64) {
	if s.stepSeconds == 0 {
		return
	}
	b := s.at(unix)
	b.bytes += sample.Sent + sample.Received
	if sample.Outcome != NoOutcome {
		b.requests++
	}
	if sample.Outcome > OK {
		b.failed++
	}
}

// takeBackOK removes the latest request that was counted as OK.
func (s *series) takeBackOK() {
	for i, b := range slices.Backward(s.buckets) {
		if b.requests > b.failed {
			s.buckets[i].requests--
			return
		}
	}
}

// historyOf adds up the series of rows, which all have the given step.
func historyOf(rows []*row, step time.Duration, now time.Time) v1.TrafficHistory {
	sum := newSeries(step)
	points := make([]v1.TrafficPoint, sum.maxBuckets())
	first := now.Unix()/sum.stepSeconds - sum.maxBuckets() + 1
	for _, r := range rows {
		for i, b := range r.history.buckets {
			index := r.history.first + int64(i) - first
			if index < 0 || index >= int64(len(points)) {
				continue
			}
			points[index].Requests += int64(b.requests)
			points[index].Failures += int64(b.failed)
			points[index].Bytes += b.bytes
		}
	}
	history := v1.TrafficHistory{StepSeconds: int(sum.stepSeconds), Points: []v1.TrafficPoint{}}
	for i, p := range points {
		if p != (v1.TrafficPoint{}) {
			p.At = time.Unix((first+int64(i))*sum.stepSeconds, 0).UTC()
			history.Points = append(history.Points, p)
		}
	}
	return history
}

// savedBucket is the start of a step in Unix seconds, and its requests, failures and bytes. Names would make up
// most of the file.
type savedBucket [4]int64

func (s *series) save() (saved []savedBucket) {
	for i, b := range s.buckets {
		if b != (bucket{}) {
			start := (s.first + int64(i)) * s.stepSeconds
			saved = append(saved, savedBucket{start, int64(b.requests), int64(b.failed), b.bytes})
		}
	}
	return saved
}

func (s *series) restore(saved []savedBucket, now time.Time) {
	if s.stepSeconds == 0 {
		return
	}
	for _, from := range saved {
		start := min(from[0], now.Unix())
		if age := now.Unix()/s.stepSeconds - start/s.stepSeconds; age >= s.maxBuckets() || start < 0 {
			continue
		}
		b := s.at(start)
		b.requests += uint32(from[1]) //nolint:gosec // it was saved from a uint32
		b.failed += uint32(from[2])   //nolint:gosec // likewise
		b.bytes += from[3]
	}
}
