package probe

import "time"

// Health is the health state of a proxy.
type Health string

// Health states are stored in workflow history and must not be renamed.
const (
	HealthUnknown   Health = "" // never probed
	HealthHealthy   Health = "healthy"
	HealthUnhealthy Health = "unhealthy"
)

// Thresholds sets how many consecutive attempts change a proxy's health. The attempts are all in
// one round, so no counters are stored between rounds.
type Thresholds struct {
	Fall  int           // failures after which a healthy proxy is unhealthy
	Rise  int           // passes after which an unhealthy proxy is healthy
	Pause time.Duration // between attempts
}

// DefaultThresholds returns thresholds under which a single attempt never flips a proxy's
// health.
func DefaultThresholds() Thresholds { return Thresholds{Fall: 3, Rise: 2, Pause: 5 * time.Second} }

// RoundResult is the combined result of a proxy's attempts in one round.
type RoundResult struct {
	Health  Health  `json:"health"`            // after the round
	Changed bool    `json:"changed,omitempty"` // Health differs from before the round
	Verdict Verdict `json:"verdict"`           // of the last attempt
	Tries   int     `json:"tries"`
	Failed  int     `json:"failed,omitempty"` // failed attempts; on a healthy proxy they indicate flapping
	// TargetDown is set if the control probe also failed. A round requests no replacement then.
	TargetDown bool `json:"targetDown,omitempty"`
}

// Judge applies the thresholds to a round's attempts, oldest first, and reports whether another
// attempt is needed. The first attempt decides for an unprobed proxy, so that one that never
// worked is not served. An inconclusive attempt ends the round without a change.
func Judge(before Health, attempts []Verdict, t Thresholds) (r RoundResult, retry bool) {
	r = RoundResult{Health: before, Tries: len(attempts)}
	passes, fails := 0, 0 // consecutive
	for _, v := range attempts {
		r.Verdict = v
		switch {
		case v.Passed():
			passes, fails = passes+1, 0
		case v.Failed():
			passes, fails = 0, fails+1
			r.Failed++
		default:
			return r, false
		}
	}
	switch {
	case len(attempts) == 0:
		return r, true
	case passes >= needed(before == HealthUnhealthy, t.Rise):
		r.Health = HealthHealthy
	case fails >= needed(before == HealthHealthy, t.Fall):
		r.Health = HealthUnhealthy
	default:
		return r, true
	}
	r.Changed = r.Health != before
	return r, false
}

// needed returns the number of attempts required. One is enough to confirm the current health.
func needed(changesHealth bool, threshold int) int {
	if changesHealth {
		return max(threshold, 1)
	}
	return 1
}
