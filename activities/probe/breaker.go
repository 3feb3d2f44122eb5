package probe

// minBreakerFailures keeps a provider's only proxy from opening the breaker.
const minBreakerFailures = 2

// Tally counts the probe results of one provider. It is stored in workflow history.
type Tally struct {
	Passed    int `json:"passed"`
	Failed    int `json:"failed"`
	Undecided int `json:"undecided,omitempty"` // ignored by the breaker
}

// Add counts a result by its final health, so one failed attempt is not a failure.
func (t *Tally) Add(r RoundResult) {
	switch {
	case !r.Verdict.Passed() && !r.Verdict.Failed():
		t.Undecided++
	case r.Health == HealthUnhealthy:
		t.Failed++
	default:
		t.Passed++
	}
}

// Plus returns the sum of two tallies.
func (t Tally) Plus(other Tally) Tally {
	return Tally{
		Passed: t.Passed + other.Passed, Failed: t.Failed + other.Failed, Undecided: t.Undecided + other.Undecided,
	}
}

// BreakerOpen reports whether more than half of the conclusive results failed. That suggests a
// common cause, so replacements are suspended.
func (t Tally) BreakerOpen() bool {
	return t.Failed >= minBreakerFailures && 2*t.Failed > t.Passed+t.Failed
}
