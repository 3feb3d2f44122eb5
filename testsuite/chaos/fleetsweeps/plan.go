package fleetsweeps

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	proxies      = 200
	kills        = 10
	terminations = 20 // workflows terminated, in two batches
	lagging      = 8  // active proxies hidden from Visibility; below the deletion cap of one sweep
	polling      = 20 // proxies that poll their instance during the provider outage
	massFailures = 120
)

// Each fault affects its own range of proxies. The remaining proxies are untouched.
var (
	killed       = indexRange{0, kills}
	refusing     = indexRange{10, 4} // one of them while the target is down
	terminated   = indexRange{20, terminations}
	invisible    = indexRange{40, lagging}
	hinted       = indexRange{50, polling}
	massRefusing = indexRange{80, massFailures}
)

// indexRange is a range of proxy indexes.
type indexRange struct{ first, count int }

func (n indexRange) at(i int) int { return n.first + i }

// spec returns the spec of every proxy. It enables replacement of unhealthy instances.
func (s *suite) spec() v1.ProxySpec {
	return v1.ProxySpec{
		Provider: providerName, Port: s.proxyServer.Port,
		HealthCheck: v1.HealthCheck{ReplaceAfter: v1.Duration(replaceAfter.String())},
	}
}

// step is an action that runs at an offset from the start, or once the previous step is done.
type step struct {
	at time.Duration
	do func(context.Context) error
}

const second = time.Second

// steps returns the fault plan. Instance losses are far enough from the provider outage for the
// drift sweep to detect them, but the proxies' recovery may overlap with it.
func (s *suite) steps() []step {
	plan := []step{
		{0, func(ctx context.Context) error { s.hide(true); return s.terminate(ctx, 0) }},
		{2 * second, noError(s.refuse(0))},
		// The first refusing proxy becomes overdue during the target outage and must outlast it.
		{12 * second, noError(s.targetDown)},
		{28 * second, s.until(s.sawTargetDown)},
		{28 * second, s.targetUp},
		{29 * second, s.until(s.sawLag)},
		{29 * second, noError(func() { s.hide(false) })},
		{30 * second, s.startOutage}, // three intervals of the drift sweep
		{30*second + 3*driftInterval, s.until(s.sawProviderOut)},
		{30*second + 3*driftInterval, noError(s.endOutage)},
		{44 * second, func(ctx context.Context) error {
			s.visibility.noOwners.Store(true)
			return s.terminate(ctx, terminations/2)
		}},
		{46 * second, noError(s.refuse(1, 2, 3))},
		{70 * second, s.until(s.sawNoOwners)},
		{70 * second, noError(func() { s.visibility.noOwners.Store(false) })},
		{76 * second, noError(s.startMassFailure)},
		{76*second + replaceAfter + 3*healthInterval, s.until(s.sawBreaker)},
		{76*second + replaceAfter + 3*healthInterval, noError(s.endMassFailure)},
		{98 * second, s.emptyInventory},
		{99 * second, s.emptyVisibility},
	}
	for i := range kills {
		at := time.Duration(i) * 3 * second // 0 to 12 s, up to the target outage
		if i >= kills/2 {
			at = 48*second + time.Duration(i-kills/2)*3*second // 48 to 60 s, while Visibility is empty
		}
		plan = append(plan, step{at, noError(func() { s.cloud.lose(s.records[killed.at(i)].UID) })})
	}
	return plan
}

// noError adapts a function that cannot fail to a step.
func noError(do func()) func(context.Context) error {
	return func(context.Context) error { do(); return nil }
}

// coverageGaps lists the planned faults that did not occur often enough.
func coverageGaps(o observations) (gaps []string) {
	need := func(name string, n, minimum int) {
		if n < minimum {
			gaps = append(gaps, fmt.Sprintf("%s: %d, want at least %d", name, n, minimum))
		}
	}
	need("proxies", len(o.Proxies), proxies)
	need("lost instances", count(o.Log, func(ev event) bool { return ev.Kind == lost }), kills)
	need("terminated workflows", count(o.Proxies, proxyRecord.wasTerminated), terminations)
	need("failed listings", int(o.FailedLists), 3)
	need("proxies that saw the provider outage", count(o.Proxies, o.sawOutage), polling/2)
	need("rounds while the target was down", count(o.Rounds, o.missedTarget), 3)
	need("proxies that were overdue while the target was down", count(o.Refusals, func(r refusal) bool {
		return r.To.IsZero() && !r.From.Add(replaceAfter+o.Bounds.Health).After(o.TargetDown.To)
	}), 1)
	need("proxies that refused and were replaced", count(o.Refusals, o.wasReplaced), refusing.count)
	need("rounds with an open breaker and an overdue proxy", count(o.Rounds, round.blocked), 1)
	need("proxies that refused all at once",
		count(o.Refusals, func(r refusal) bool { return !r.To.IsZero() }), massFailures)
	need("GC sweeps while Visibility lagged", count(o.GCSweeps, func(s gcSweep) bool { return s.Lag }), 1)
	need("GC sweeps with empty Visibility", count(o.GCSweeps, func(s gcSweep) bool { return s.Empty }), 1)
	need("drift sweeps with an empty listing", count(o.DriftSweeps, driftSweep.allMissing), 1)
	need("drift sweeps without a running proxy", count(o.DriftSweeps, driftSweep.noneRunning), 1)
	return gaps
}

func count[T any](all []T, match func(T) bool) (n int) {
	for _, x := range all {
		if match(x) {
			n++
		}
	}
	return n
}

// sawOutage reports whether a proxy recorded an error during the provider outage.
func (o observations) sawOutage(p proxyRecord) bool {
	return count(p.times(v1.ReasonTransientError), func(at time.Time) bool {
		return !at.Before(o.ProviderOutage.From) && !at.After(o.ProviderOutage.To)
	}) > 0
}

// wasReplaced reports whether a permanently refusing instance was replaced.
func (o observations) wasReplaced(r refusal) bool {
	return r.To.IsZero() && count(o.events(r.UID, created), func(ev event) bool { return ev.At.After(r.From) }) > 0
}

// allMissing reports whether the sweep saw an empty provider listing.
func (d driftSweep) allMissing() bool { return d.Listed == 0 && d.Hinted > proxies/2 }

// noneRunning reports whether the sweep saw no running proxy.
func (d driftSweep) noneRunning() bool { return d.Running == 0 }

// missedTarget reports whether a round was undecided because the target was down.
func (o observations) missedTarget(r round) bool {
	return o.TargetDown.contains(r.At) && r.Tally.Undecided > r.Tally.Passed+r.Tally.Failed
}

// blocked reports whether the breaker held back an overdue replacement.
func (r round) blocked() bool { return r.Breaker && r.Overdue > 0 }
