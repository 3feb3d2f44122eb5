package sitestats

import (
	"slices"
	"time"
)

const (
	// Step is the time that one Point covers.
	Step = 30 * time.Second
	// Steps is the number of Points in a row. Together they are the recent traffic.
	Steps = 20
	// MinFailures is the fewest failures that are more than bad luck. Every crawl has some.
	MinFailures = 3
	// A site is failing if at least one in FailingShare of its requests fails.
	FailingShare = 10
	// latencySamples is how many of a row's latest latencies are kept.
	latencySamples = 64
	// causeSamples is how many of a run's latest failures are kept.
	causeSamples = 16
	// recovery is how long a row must go without a failure for a success to end its run of failures.
	recovery = time.Minute
	// rateSteps is the number of Steps over which a rate is averaged.
	rateSteps = 2
)

// Point is the attempts of one Step.
type Point struct{ Requests, Failed uint32 }

// row is the traffic of one key. Times count from the origin of the Table, so a change of the clock does
// not affect them.
type row struct {
	key

	counts         [outcomes]int64
	sent, received int64
	providers      []providerBytes
	statuses       statusCounts
	refusals       []refusalCount
	history        series
	work           Work
	runs           *[maxRuns]runPart // nil unless it is a site that a run has used

	points   [Steps]Point  // a ring, indexed by the number of the step
	bytes    *[Steps]int64 // likewise; nil for the rows of exits, which are many and have no chart
	lastStep int
	notSent  [rateSteps + 1]uint32 // a ring, of the requests in the latest points that got no exit
	// These are in Unix seconds, since they can be much older than the Table. 0 is never.
	hiddenAt, uncountedAt uint32

	// responses and runLength count the entries of latencies and of causes; see countEntry.
	responses, runLength uint8

	failing                   bool
	causes                    [causeSamples]Outcome // a ring, of the latest run of failures
	failingSince, lastFailure time.Duration

	latencies [latencySamples]float32 // a ring, in seconds
}

// countEntry adds one to the count of a ring's entries. Past the ring's size, only the remainder matters, so the count
// fits in a byte. That keeps a row in the allocator's class of 768 bytes.
func countEntry(count, size uint8) uint8 {
	if count+1 == 2*size {
		return size
	}
	return count + 1
}

type providerBytes struct {
	provider string
	bytes    int64
}

func (r *row) add(s *Sample, now time.Duration, unix int64) {
	r.advance(now)
	if s.Hidden {
		r.hiddenAt = uint32(unix) //nolint:gosec // it fits until 2106
	}
	if s.Uncounted {
		r.uncountedAt = uint32(unix) //nolint:gosec // likewise
	}
	if s.Status != 0 {
		r.statuses.add(s.Status, 1)
	}
	if s.Sent > 0 || s.Received > 0 {
		r.addBytes(s)
	}
	if s.Latency > 0 {
		r.addLatency(float32(s.Latency.Seconds()))
	}
	if s.Outcome != NoOutcome {
		if s.Reported {
			r.takeBackOK()
		}
		r.addOutcome(s.Outcome, now)
	}
	r.history.add(s, unix)
}

// takeBackOK removes the latest request that was counted as OK, if one is recent.
func (r *row) takeBackOK() {
	for step := r.lastStep; step >= max(r.lastStep-Steps+1, 0); step-- {
		if point := &r.points[step%Steps]; point.Requests > point.Failed {
			point.Requests--
			r.counts[OK]--
			r.history.takeBackOK()
			return
		}
	}
}

func (r *row) addBytes(s *Sample) {
	r.sent += s.Sent
	r.received += s.Received
	r.addProviderBytes(s.Exit.Provider, s.Sent+s.Received)
	r.addRecentBytes(r.lastStep, s.Sent+s.Received)
}

func (r *row) addRecentBytes(step int, n int64) {
	if r.exit != "" || n == 0 {
		return
	}
	if r.bytes == nil {
		r.bytes = new([Steps]int64)
	}
	r.bytes[step%Steps] += n
}

func (r *row) bytesIn(step int) int64 {
	if r.bytes == nil {
		return 0
	}
	return r.bytes[step%Steps]
}

func (r *row) addProviderBytes(provider string, n int64) {
	i := slices.IndexFunc(r.providers, func(p providerBytes) bool { return p.provider == provider })
	if i < 0 {
		i = len(r.providers)
		r.providers = append(r.providers, providerBytes{provider: provider})
	}
	r.providers[i].bytes += n
}

func (r *row) addLatency(seconds float32) {
	r.latencies[r.responses%latencySamples] = seconds
	r.responses = countEntry(r.responses, latencySamples)
}

func (r *row) addCause(outcome Outcome) {
	r.causes[r.runLength%causeSamples] = outcome
	r.runLength = countEntry(r.runLength, causeSamples)
}

func (r *row) addOutcome(outcome Outcome, now time.Duration) {
	r.counts[outcome]++
	point := &r.points[r.lastStep%Steps]
	point.Requests++
	if outcome == OK {
		r.failing = r.failing && now-r.lastFailure < recovery
		return
	}
	point.Failed++
	if outcome == NotSent {
		*r.notSentIn(r.lastStep)++
	}
	if !r.failing {
		r.failing = true
		r.failingSince = now
		r.runLength = 0
	}
	r.addCause(outcome)
	r.lastFailure = now
}

// advance drops what is no longer recent.
func (r *row) advance(now time.Duration) {
	step := int(now / Step)
	for i := max(r.lastStep+1, step-Steps+1); i <= step; i++ {
		r.points[i%Steps] = Point{}
		*r.notSentIn(i) = 0
		if r.bytes != nil {
			r.bytes[i%Steps] = 0
		}
	}
	r.lastStep = step
	if step-int(r.lastFailure/Step) >= Steps {
		r.failing = false
		r.runLength = 0
	}
}

func (r *row) requests() (n int64) {
	for _, count := range r.counts {
		n += count
	}
	return n
}

func (r *row) notSentIn(step int) *uint32 { return &r.notSent[step%len(r.notSent)] }

// rate returns the requests a second that were sent in the last minute. That minute has only a part of its oldest
// step, whose requests are taken to be evenly spread. The row must have been advanced to now.
func (r *row) rate(now time.Duration) float64 {
	var sum float64
	for age := range rateSteps + 1 {
		step := r.lastStep - age
		sent := float64(r.points[step%Steps].Requests) - float64(*r.notSentIn(step))
		if age == rateSteps {
			sent *= 1 - float64(now%Step)/float64(Step)
		}
		sum += sent
	}
	return sum / (rateSteps * Step).Seconds()
}
